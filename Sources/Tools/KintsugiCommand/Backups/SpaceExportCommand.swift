import AdminAPI
import ArgumentParser
import Backup
import Bench
import Cache
import Client
import Glibc
import Terminal

extension SpaceCommand {
    struct Export: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "export",
            abstract: "Back up a cache to a file, consistently and without blocking writers.",
            discussion: """
                The file is in Redis's RDB format, version 10: `kintsugi space import` restores it, and Redis 7, \
                Valkey and their tools read it. If a hash field expires it has version 12, which Valkey does not read. It appears once it is complete and checked. Every write acknowledged before the export \
                is in it.
                  kintsugi space export sessions sessions.backup --dir /tmp/k
                  kintsugi space export default $(date +%F).rdb --connect 10.0.0.1:7001
                `redis-cli --rdb FILE` (7.0 or newer) gives the same for `default`, with -n NUMBER for another cache. For \
                databases there is `kintsugi database export`.
                """)

        @Argument(help: "The space.") var name: String
        @Argument(help: "The output file, which must not exist.") var file: String
        @Flag(help: "Leave out the shards that have no leader.") var partial = false
        @OptionGroup var target: Target

        func run() throws {
            guard access(self.file, F_OK) != 0 else {
                throw CommandFailure(code: 1, message: "\(self.file) already exists.")
            }
            let space = try SpaceCommand.cache(named: self.name, self.target)
            let part = self.file + ".part"
            defer { unlink(part) }
            try self.copy(CacheAddresses(self.target, first: space.leader), space, to: part)
            let contents = try CacheFile(part).contents()
            guard rename(part, self.file) == 0 else { throw Self.failure(self.file) }
            SpaceCommand.report(self.name, self.file, contents, self.target) { "\($0), as of \($1)" }
        }

        /// From the first node that gives all of it.
        private func copy(_ addresses: CacheAddresses, _ space: SpaceInfo, to part: String) throws {
            let skipped = self.partial ? space.leaderless : []
            guard skipped.count < space.parts.count else {
                throw CommandFailure(code: 1, message: "No part of \(self.name) has a leader.")
            }
            if !skipped.isEmpty { note("Warning: the keys of \(skipped.joined(separator: ", ")) are left out.") }
            var reasons: [String] = []
            umask(0o077)
            unlink(part)
            for (node, address) in addresses.all {
                guard let out = fopen(part, "w") else { throw Self.failure(part) }
                defer { fclose(out) }
                var progress = Progress("exported")
                defer { progress.end() }
                var bytes = 0
                do throws(any Error) {
                    func write(_ piece: ArraySlice<UInt8>) throws {
                        guard piece.withUnsafeBytes({ fwrite($0.baseAddress, $0.count, 1, out) }) == 1 else {
                            throw Self.failure(part)
                        }
                        bytes += piece.count
                        progress.show(bytes)
                    }
                    if space.shards == nil {
                        try addresses.connect(to: address, number: space.number ?? 0).copyOut(write)
                    } else {
                        try addresses.copyShards(
                            of: SpaceCommand.cache(named: self.name, self.target), without: skipped, write)
                    }
                    guard fflush(out) == 0, fsync(fileno(out)) == 0 else { throw Self.failure(part) }
                    return
                } catch let error as ClientError {
                    let refusal = AdminError(reply: error.description)
                    if refusal.kind == .denied { throw CommandFailure(refusal) }
                    let reason = (space.shards == nil ? "node \(node): " : "") + error.description
                    if !reasons.contains(reason) { reasons.append(reason) }
                }
            }
            let hasOthers = !self.partial && (1..<space.parts.count).contains(space.leaderless.count)
            let advice = hasOthers ? " --partial saves the shards that have a leader." : ""
            throw CommandFailure(
                code: 69, message: "No node gave all of \(self.name). \(reasons.joined(separator: "; ")).\(advice)")
        }

        private static func failure(_ file: String) -> CommandFailure {
            CommandFailure(code: 1, message: "\(file) cannot be written: \(String(cString: strerror(errno))).")
        }
    }

    /// The space of this name, if it is a cache.
    static func cache(named name: String, _ target: Target) throws -> SpaceInfo {
        guard let space = try Self.space(named: name, target) else {
            let reason =
                try Self.group(named: name, target) == nil ? "There is no space" : "Name the cache of the shard"
            throw CommandFailure(code: 1, message: "\(reason) '\(name)': see `kintsugi space list`.")
        }
        try Self.mustBeCache(space)
        return space
    }

    static func mustBeCache(_ space: SpaceInfo) throws(CommandFailure) {
        switch space.kind {
        case .cache: return
        case .postgres:
            throw CommandFailure(
                code: 1,
                message:
                    "\(space.name) is in PostgreSQL: use `kintsugi backup`, or pg_dump. It imports from a postgresql:// URL."
            )
        case .database:
            throw CommandFailure(
                code: 1, message: "\(space.name) is a database: see `kintsugi database --help` for its files.")
        default:
            throw CommandFailure(
                code: 1, message: "\(space.name) holds files: use `kintsugi backup`, or any S3 client.")
        }
    }

    private struct Report: Encodable {
        var space: String
        var file: String
        var keys: Int
        var bytes: Int
        /// Seconds since 1970.
        var as_of: Int?
        /// Only of a partial export.
        var missing_shards: [String]?
    }

    static func report(
        _ name: String, _ file: String, _ contents: CacheFile.Contents, _ target: Target,
        _ sentence: (String, String) -> String
    ) {
        guard !target.json else {
            return print(
                encoded(
                    Report(
                        space: name, file: file, keys: contents.keys, bytes: contents.bytes, as_of: contents.time,
                        missing_shards: contents.missingShards.isEmpty ? nil : contents.missingShards)))
        }
        let amount = "\(grouped(contents.keys)) \(contents.keys == 1 ? "key" : "keys"), \(size(contents.bytes))"
        print("\(name): \(sentence(amount, contents.time.map(localDate) ?? "an unknown time"))")
    }
}

extension CacheAddresses {
    /// - Parameter leader: has all nodes write the snapshot at once that it is asked for.
    init(_ target: Target, first leader: Int? = nil) throws {
        var view = try target.view()
        _ = view.statuses()
        let all = view.answering.map { (node: $0.id, address: $0.address) }
        guard !all.isEmpty else { throw view.silence }
        self.init(all.filter { $0.node == leader } + all.filter { $0.node != leader }, access: view.access)
    }
}
