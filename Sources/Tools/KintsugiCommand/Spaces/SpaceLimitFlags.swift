import AdminAPI
import ArgumentParser
import Replication

/// The flags of `space create` and `space alter` that limit a space. Those for memory are named after Redis's settings.
struct SpaceLimitFlags: ParsableArguments {
    @Option(help: ArgumentHelp("The space's quota (500mb, 2gb), or 0 for none.", valueName: "bytes"))
    var maxmemory: String?
    @Option(help: ArgumentHelp("Which keys a full cache evicts: \(EvictionPolicy.names).", valueName: "policy"))
    var maxmemoryPolicy: String?
    @Option(
        help: ArgumentHelp(
            "The most that a bucket or a database may take on a node's disk (20gb), or 0 for no limit.",
            valueName: "bytes"))
    var maxDisk: String?

    func validate() throws {
        if let maxmemory, Quantity.bytes(maxmemory) == nil {
            throw ValidationError("--maxmemory is a size such as 500mb, or 0 for no quota, not '\(maxmemory)'.")
        }
        if let maxDisk, Quantity.bytes(maxDisk) == nil {
            throw ValidationError("--max-disk is a size such as 20gb, or 0 for no limit, not '\(maxDisk)'.")
        }
        if let maxmemoryPolicy, EvictionPolicy(rawValue: maxmemoryPolicy) == nil {
            throw ValidationError("--maxmemory-policy is one of \(EvictionPolicy.names), not '\(maxmemoryPolicy)'.")
        }
    }

    var quota: Int? { self.maxmemory.flatMap(Quantity.bytes) }
    var diskQuota: Int? { self.maxDisk.flatMap(Quantity.bytes) }

    var unitWarnings: [String] {
        [("--maxmemory", self.maxmemory), ("--max-disk", self.maxDisk)].compactMap { flag, text in
            text.flatMap { Quantity.warning(aboutSize: $0, flag) }
        }
    }

    func warning(about space: SpaceInfo) -> String? {
        if let diskQuota, diskQuota > 0, let used = space.disk_bytes, used > diskQuota {
            return "\(space.name) takes \(used) bytes on disk, which is above its max-disk: "
                + "writes that add data fail until its data fits."
        }
        guard let quota, quota > 0, let used = space.maxmemory_used, used > quota else { return nil }
        let evicts = space.evicts
        return "\(space.name) holds \(used) bytes, which is above its quota: "
            + (evicts ? "it evicts the excess." : "writes that add data fail until it fits.")
    }
}
