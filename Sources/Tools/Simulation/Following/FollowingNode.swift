import Files
import Replication

/// A replica that applies the log only as far as its answers need.
final class FollowingNode {
    private static let hashKey = HashKey(ClusterID(high: 1, low: 2))

    private(set) var machine: FilesMachine
    var isCutOff = false
    private var applied = 0

    init(origin: UInt64) { self.machine = FilesMachine(hashKey: Self.hashKey, feedOrigin: origin) }

    /// - Returns: the reply to the last entry that it applied.
    @discardableResult
    func catchUp(with log: [FollowingWorld.Entry]) -> [UInt8] {
        var reply: [UInt8] = []
        for entry in log[self.applied...] {
            var call = Call(time: WallTime(nanoseconds: entry.time))
            call.version = Feature.mountFeed.version
            if let command = entry.command { _ = command.withUnsafeBytes { self.machine.apply($0, &call) } }
            self.machine.advance(&call)
            reply = call.reply
        }
        self.applied = log.count
        return reply
    }

    func ask(_ query: FilesQuery) throws -> FilesReply {
        var call = Call()
        _ = query.encoded.withUnsafeBytes { self.machine.read($0, &call) }
        return try FilesReply(call.reply)
    }

    func restart(origin: UInt64) throws {
        let machine = FilesMachine(hashKey: Self.hashKey, feedOrigin: origin)
        try self.machine.wholeCheckpoint.withUnsafeBytes { try machine.restore($0, isLast: true) }
        self.machine = machine
    }
}
