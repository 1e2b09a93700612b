import Cache
import Formats
import Journal
import NodeCore
import RedisServer
import Replication

extension Runtime: RedisBackend {
    func submit(
        _ kind: OperationKind, command: UnsafeRawBufferPointer, from connection: ConnectionID, to space: GroupID
    ) -> Submission {
        guard self.hasServed else { return .loading }
        self.begin()
        self.scheduleTurn()
        do {
            try self.core.submit(kind == .read ? .read : .write, command: command, from: connection, to: space)
            return .accepted
        } catch {
            return Self.submission(error)
        }
    }

    /// Hands a reply to its client, in words where no state machine gave any.
    func deliver(_ bytes: UnsafeRawBufferPointer, _ reply: Reply) {
        let text: StaticString
        switch reply.outcome {
        case .notice(let group):
            if let notice = Notice(bytes) { self.redis.notice(notice, of: reply.client, in: group) }
            return
        case _ where reply.client >= Self.firstQuestion: return self.answer(reply.client, bytes, reply.outcome)
        case .answered: return self.redis.deliver(bytes, to: reply.client)
        case .copies(let count):
            var reply = (buffer: ReplyBuffer(), client: reply.client)
            reply.buffer.integer(Int64(count))
            return reply.buffer.bytes.withUnsafeBytes { self.redis.deliver($0, to: reply.client) }
        case .notWritten: text = "-NOQUORUM nothing was written: no leader could be reached in time\r\n"
        case .unknown:
            text = "-UNKNOWN the write may or may not take effect: its outcome did not arrive in time\r\n"
        case .noTime:
            text =
                "-MISCONF the key may have expired, which no disk can take down: those of a majority of the nodes are full or refuse\r\n"
        case .notRead:
            text = "-NOQUORUM nothing was written: no majority of the nodes answered this read in time\r\n"
        }
        text.withUTF8Buffer { self.redis.deliver(UnsafeRawBufferPointer($0), to: reply.client) }
    }

    func closed(_ connection: ConnectionID) {
        self.begin()
        self.core.closed(connection)
    }

    func wait(replicas: Int, timeoutMilliseconds: UInt64, from connection: ConnectionID, in space: GroupID) {
        self.begin()
        self.scheduleTurn()
        do {
            try self.core.wait(
                replicas: replicas, timeoutMilliseconds: timeoutMilliseconds, from: connection, in: space)
        } catch {
            var reply = ReplyBuffer()
            reply.error("BUSY too many requests of this connection wait: try again")
            return reply.bytes.withUnsafeBytes { self.redis.deliver($0, to: connection) }
        }
    }

    private func cache(of space: GroupID) -> CacheMachine? { self.core.machine(of: space) as? CacheMachine }

    /// What a space's commands take is counted, once the node serves: its start applies the log of before.
    func measure(_ space: GroupID) {
        if self.hasServed { self.cache(of: space)?.statistics = self.redis.statistics }
    }

    func awaits(_ keys: Set<DatabaseKey>, in space: GroupID) { self.cache(of: space)?.awaited = keys }

    func value(of setting: CacheSetting, in space: GroupID) -> [UInt8] {
        self.cache(of: space)?.value(of: setting) ?? []
    }

    func pausedScript(in space: GroupID) -> PausedScript? { self.cache(of: space).flatMap(PausedScript.init) }

    var listener: Listener { Listener(node: self.configuration.node, run: self.identity.run) }

    func turn() { self.scheduleTurn() }

    func administer(_ arguments: [[UInt8]], from connection: ConnectionID) {
        self.begin()
        let words = arguments.map { String(decoding: $0, as: UTF8.self) }
        if words.first?.uppercased() == "SPACE" {
            return self.administerSpaces(Array(words.dropFirst()), from: connection)
        }
        if words.first?.uppercased() == "QUARANTINE" {
            return self.administerQuarantine(Array(words.dropFirst()), from: connection)
        }
        if words.first?.uppercased() == "NODE" {
            return self.administerNodes(Array(words.dropFirst()), from: connection)
        }
        if words.first?.uppercased() == "FILES" {
            return self.administerFiles(Array(words.dropFirst()), from: connection)
        }
        var reply = ReplyBuffer()
        self.administer(words, into: &reply)
        reply.bytes.withUnsafeBytes { self.redis.deliver($0, to: connection) }
        self.scheduleTurn()
    }

    private static func submission(_ refusal: Refusal) -> Submission {
        switch refusal {
        case .busy, .malformed: .busy
        case .unknownGroup: .noSpace
        case .disksFull: .disksFull
        case .logFull: .logFull
        case .tooFewCopies: .tooFewCopies
        case .outOfMemory: .outOfMemory
        case .tooLarge: .tooLarge
        case .diverged: .diverged
        }
    }

    func describe() -> RedisNodeDescription {
        let group = self.core.groupStatus.first { $0.id == .default }!
        let leader = group.leader.flatMap { self.redisAddress(of: $0) }
        let cache = self.core.machine(of: .default) as! CacheMachine
        let used = self.core.usedMemory(with: .default)
        return RedisNodeDescription(
            node: self.configuration.node, isLeader: group.role == .leader, leaderHost: leader?.host ?? "",
            leaderPort: leader?.port ?? 0, term: group.term, commitIndex: group.commit, appliedIndex: group.applied,
            run: self.identity.run, cluster: "\(self.identity.cluster)", incarnation: "\(self.identity.incarnation)",
            databases: cache.databaseSizes, scripts: cache.scriptCount, usedMemory: used,
            peakMemory: max(used, self.core.peakMemory),
            maxMemory: self.configuration.maxMemory, isDiskWell: self.core.disk.isWell, scrub: self.scrubLines,
            peers: self.core.peerStatus.map { peer in
                let address = self.redisAddress(of: peer.node)
                return (peer.node.rawValue, address?.host ?? "", address?.port ?? 0, peer.isUp, peer.matchIndex)
            })
    }

    func redisAddress(of node: NodeID) -> (host: String, port: Int)? {
        node.rawValue == self.configuration.node
            ? self.configuration.redisAdvertised : self.redisAddresses[node]
    }
}
