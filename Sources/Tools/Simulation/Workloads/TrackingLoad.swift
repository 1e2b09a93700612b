import Cache
import NodeCore
import Replication

/// The workload `tracking`: in each space of `PlacedLoad`, a client at every node remembers the counters that it has read, until it
/// is told to forget them. Each increment publishes its result, so a node knows how far it has heard even without a copy.
final class TrackingLoad: WorldPart, SimulatedLoad {
    /// With what its node keeps for it, in the types of a real node.
    final class Client {
        let core: NodeCore
        let group: GroupID
        var table = TrackingTable()
        var invalidations = InvalidationQueue()
        /// The key of each request under way; nil for an increment.
        var owed: [[UInt8]?] = []
        var cache: [[UInt8]: Int64] = [:]
        /// The last result of each counter that its node has heard.
        var heard: [[UInt8]: Int64] = [:]
        /// A value that it still had when the second increment after it was heard: the first was never told.
        var outdated: Int64?

        init(_ core: NodeCore, _ group: GroupID) {
            self.core = core
            self.group = group
            self.trackChanges()
        }

        /// Before that increment's invalidation.
        func hear(_ result: Int64?, of key: [UInt8]) {
            self.heard[key] = result
            if let result, let kept = self.cache[key], kept < result - 1, self.invalidations.isEmpty {
                self.outdated = kept
            }
        }

        func trackChanges() { (self.core.machine(of: self.group) as? CacheMachine)?.tracksChanges = true }
    }

    private static let clients: Range<ClientID> = 1 << 58..<1 << 59
    private static let keys = (0..<4).map { Array("tracked:\($0)".utf8) }
    /// Small, so that keys are also invalidated to make room.
    private static let maxTrackedKeys = 3
    private static let increment = Array("redis.call('publish', KEYS[1], redis.call('incr', KEYS[1]))".utf8)

    private var connections: [ClientID: Client] = [:]
    private var invalidatedKeys = 0
    let hearsAdmissions = true

    private static func id(at node: SimulatedNode, of group: GroupID) -> ClientID {
        PlacedLoad.client(at: node, of: group) - PlacedLoad.clients.lowerBound + Self.clients.lowerBound
    }

    private func client(at node: SimulatedNode, of group: GroupID) -> Client? {
        self.connections[Self.id(at: node, of: group)].flatMap { $0.core === node.core ? $0 : nil }
    }

    private func invalidate(_ invalidation: Invalidation, for client: Client) {
        switch invalidation {
        case .everything:
            client.table = TrackingTable()
            client.invalidations.add(.everything)
        case .keys(let keys):
            for key in keys where !client.table.remove(key).isEmpty { client.invalidations.add(.keys([key])) }
        }
        self.deliverInvalidations(to: client)
    }

    private func deliverInvalidations(to client: Client) {
        while let invalidation = client.invalidations.next() {
            guard case .keys(let keys) = invalidation else {
                client.cache = [:]
                continue
            }
            self.invalidatedKeys += keys.count { client.cache.removeValue(forKey: $0) != nil }
        }
    }

    /// Of GET's reply; an absent counter is 0.
    private static func counter(in reply: some Collection<UInt8>) -> Int64? {
        if reply.first == UInt8(ascii: "_") { return 0 }
        guard reply.first == UInt8(ascii: "$") else { return nil }
        return Array(reply.drop { $0 != UInt8(ascii: "\n") }.dropFirst().dropLast(2)).withUnsafeBytes(integer)
    }

    func begin() { self.after(.milliseconds(300)) { self.act() } }

    private func act() {
        guard self.phase == .faults else { return }
        self.after(.milliseconds(1) + self.random.below(.milliseconds(4))) { self.act() }
        let node = self.anyNode(&self.random)
        let group = PlacedLoad.groups[Int(self.random.below(3))]
        let key = Self.keys[Int(self.random.below(UInt64(Self.keys.count)))]
        let isRead = !self.random.chance(1, in: 6)
        guard node.takesRequests, let core = node.core, core.space(of: group) != nil else { return }
        let id = Self.id(at: node, of: group)
        let client = self.client(at: node, of: group) ?? Client(core, group)
        self.connections[id] = client
        guard client.owed.count < 8, !isRead || client.cache[key] == nil else { return }
        self.begin(node)
        self.scheduleTurn(node)
        let command =
            isRead
            ? CommandCoding.encode(.get, [key])
            : CommandCoding.encode(.eval, [Self.increment, Array("1".utf8), key])
        client.invalidations.noteAsked()
        if isRead { client.table.add(key, for: id) }
        if client.table.count > Self.maxTrackedKeys, let oldest = client.table.oldest {
            self.invalidate(.keys([oldest]), for: client)
        }
        do {
            try command.withUnsafeBytes {
                _ = try core.submit(isRead ? .read : .write, command: $0, from: id, to: group)
            }
            client.owed.append(isRead ? key : nil)
        } catch {
            client.invalidations.noteRefused()
            self.deliverInvalidations(to: client)
        }
    }

    /// - Returns: whether the reply was for this load.
    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) -> Bool {
        if case .notice(let group) = reply.outcome {
            let client = self.client(at: node, of: group)
            switch bytes.withUnsafeBytes({ Notice($0) }) {
            case .invalidated(let invalidation)?: if let client { self.invalidate(invalidation, for: client) }
            case .message(.channel, let key, let result)?: client?.hear(result.withUnsafeBytes(integer), of: key)
            default: return false
            }
            return true
        }
        guard Self.clients.contains(reply.client) else { return false }
        guard let client = self.connections[reply.client], !client.owed.isEmpty else { return true }
        if let key = client.owed.removeFirst(), reply.outcome == .answered {
            client.cache[key] = Self.counter(in: bytes)
        }
        client.invalidations.noteAnswered()
        self.deliverInvalidations(to: client)
        return true
    }

    /// After a turn's replies, when a real node tells its services of the events.
    func endTurn(_ events: [NodeEvent], _ node: SimulatedNode) throws {
        for case .stateReplaced(let group, _) in events {
            guard let client = self.client(at: node, of: group) else { continue }
            client.trackChanges()
            // A counter may have gone back.
            client.heard = [:]
            client.outdated = nil
            client.table = TrackingTable()
            if self.options.bug != .keepsTrackedValues { self.invalidate(.everything, for: client) }
        }
        for group in PlacedLoad.groups {
            if let kept = self.client(at: node, of: group)?.outdated {
                throw Violation(
                    .noStaleValues, "node \(node.number)'s client kept \(kept) through a change in \(group)")
            }
            guard let client = self.client(at: node, of: group), client.invalidations.isEmpty else { continue }
            for key in Self.keys {
                guard let kept = client.cache[key], let heard = client.heard[key], kept < heard else { continue }
                throw Violation(.noStaleValues, "node \(node.number)'s client keeps \(kept) after \(heard) in \(group)")
            }
        }
    }

    /// At the end, all that any client still remembers is what the space has.
    func checkEnd() throws {
        for group in PlacedLoad.groups {
            guard let holder = self.world.holders(of: group).first?.core else { continue }
            for key in Self.keys {
                let reply = CommandCoding.encode(.get, [key]).withUnsafeBytes { holder.localRead($0, in: group) }
                for node in self.present {
                    guard let client = self.client(at: node, of: group), client.invalidations.isEmpty,
                        let kept = client.cache[key], let value = Self.counter(in: reply), kept != value
                    else { continue }
                    throw Violation(
                        .noStaleValues, "node \(node.number)'s client ends with \(kept) for \(value) in \(group)")
                }
            }
        }
    }

    func add(to report: inout SimulationReport) { report.invalidatedKeys = self.invalidatedKeys }
}
