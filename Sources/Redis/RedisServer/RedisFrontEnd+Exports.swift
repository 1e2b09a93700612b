import Cache
import Glibc
import Journal
import Logging
import NIOCore
import Node
import NodeCore
import Platform
import Replication

/// `SYNC`: a whole cache as one file of Redis's.
///
/// 1. What was acknowledged before is in the state that a read finds. The snapshot is no older.
/// 2. Snapshots are taken anyway, by copy-on-write beside the writes: the core loop has nothing more to do.
/// 3. A thread reads the snapshot's file, and makes Redis's of it as the client takes it.
extension RedisFrontEnd {
    /// A node sends at most four exports at once, and refuses a further one with `BUSY`. Each has a thread that reads
    /// as fast as its client takes the file.
    private static let maxCopies = 4
    private static let copyBytes = 256 << 10

    func copy(_ space: GroupID, to copy: RedisCopy) {
        guard self.copies.count < Self.maxCopies else {
            return copy.refuse("BUSY \(Self.maxCopies) copies are under way at this node: try again")
        }
        guard self.node.hasCopy(of: space) else {
            return copy.refuse("ERR this node keeps no copy of the space: `kintsugi space list` names those that do")
        }
        if let token = copy.moment { return self.awaitCheckpoint(of: space, pinnedFor: token, since: .now(), copy) }
        self.node.gateway.read([], in: space) { answer in
            guard case .reply = answer, let index = self.node.appliedIndex(of: space) else {
                return copy.refuse("NOQUORUM this node cannot tell what was written last")
            }
            self.awaitSnapshot(of: space, holding: index, since: .now(), copy)
        }
    }

    private func awaitSnapshot(
        of space: GroupID, holding index: LogIndex, since: NIODeadline, _ copy: RedisCopy
    ) {
        guard copy.isWanted else { return }
        switch self.node.snapshot(of: space, holding: index) {
        case .ready(let mark):
            return self.send(space, copy) { self.node.linkSnapshot(of: space, at: mark.index, as: $0, completion: $1) }
        case .gone: return copy.refuse("ERR the space is dropped, or has moved to other nodes")
        case .hindered where NIODeadline.now() - since > .seconds(10):
            return copy.refuse("MISCONF this node's disk takes no snapshot, or the replicas differ: ask another node")
        case .underWay, .hindered: break
        }
        self.lookAgain(for: copy, since: since) { self.awaitSnapshot(of: space, holding: index, since: since, copy) }
    }

    private func awaitCheckpoint(of space: GroupID, pinnedFor token: UInt64, since: NIODeadline, _ copy: RedisCopy) {
        guard copy.isWanted else { return }
        switch self.node.takeCheckpoint(of: space, pinnedFor: token) {
        case .ready(let path): self.send(space, copy) { _, start in start(path) }
        case nil: copy.refuse("ERR this node has no checkpoint of that moment")
        case .underWay:
            self.lookAgain(for: copy, since: since) {
                self.awaitCheckpoint(of: space, pinnedFor: token, since: since, copy)
            }
        }
    }

    private func lookAgain(for copy: RedisCopy, since: NIODeadline, _ look: @escaping () -> Void) {
        copy.keepAlive()
        let bound = NIOLoopBound(look, eventLoop: self.context.loop)
        // A small snapshot takes milliseconds, and a backup may ask for a thousand.
        self.context.loop.scheduleTask(in: .milliseconds(NIODeadline.now() - since < .milliseconds(200) ? 5 : 100)) {
            bound.value()
        }
    }

    /// - Parameter link: provides a name of the snapshot's file that this copy may delete.
    private func send(
        _ space: GroupID, _ copy: RedisCopy, link: (_ name: String, @escaping @Sendable (String?) -> Void) -> Void
    ) {
        self.lastCopy += 1
        let number = self.lastCopy
        let thread = JoinableThread()
        self.copies[number] = thread
        let bound = NIOLoopBound(self, eventLoop: self.context.loop)
        let (loop, logger) = (self.context.loop, self.context.logger)
        let origin = self.node.number(of: space).map { (name: self.node.name(of: space), number: Int($0)) }
        let expectsExpiringFields = self.groups(of: space).contains {
            $0 != space && self.cache(of: $0)?.hasExpiringFields == true
        }
        link("copy-\(number)") { path in
            thread.start(name: "copy") {
                do {
                    // A newer one may have taken its place just now.
                    guard let path else { throw FileError(call: "link", path: "snapshot", code: ENOENT) }
                    defer { unlink(path) }
                    var writer = RedisFileWriter(space: origin)
                    // Only a cache's first shard has a number.
                    writer.omitsFunctions = origin == nil
                    writer.expectsExpiringFields = expectsExpiringFields
                    try Self.send(path, through: &writer, to: copy)
                    copy.end(isWhole: true)
                } catch {
                    // Its client may have ended it.
                    if copy.isWanted {
                        logger.warning("a copy of a space ends early", metadata: ["reason": "\(error)"])
                    }
                    copy.end(isWhole: false)
                }
                loop.execute { bound.value.copies.removeValue(forKey: number)?.join() }
            }
        }
    }

    private static func send(_ path: String, through writer: inout RedisFileWriter, to copy: RedisCopy) throws {
        var sessions = SessionTable.Blocks()
        var bytes: [UInt8] = []
        try copy.begin()
        try SnapshotFile.read(path) { block in
            guard !sessions.areSessions(block) else { return }
            bytes += try block.withUnsafeBytes { try writer.take($0) }
            guard bytes.count >= Self.copyBytes else { return }
            try copy.write(bytes)
            bytes.removeAll(keepingCapacity: true)
        }
        try copy.write(bytes + writer.end())
    }
}
