import Cache
import NodeCore
import Replication

/// The workload `tracking`: in each space of `PlacedLoad`, a client at every node remembers the counters that it has read, until it
/// is told to forget them. Each increment publishes its result, so a node knows how far it has heard even without a copy.
final class TrackingLoad {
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

    static let clients: Range<ClientID> = 1 << 58..<1 << 59
    static let keys = (0..<4).map { Array("tracked:\($0)".utf8) }
    /// Small, so that keys are also invalidated to make room.
    static let maxTrackedKeys = 3
    static let increment = Array("redis.call('publish', KEYS[1], redis.call('incr', KEYS[1]))".utf8)

    var random: Random
    var connections: [ClientID: Client] = [:]
    var invalidatedKeys = 0

    init(seed: UInt64) { self.random = Random(seed: seed ^ 0x7472_6163_6b69_6e67) }

    static func id(at node: SimulatedNode, of group: GroupID) -> ClientID {
        PlacedLoad.client(at: node, of: group) - PlacedLoad.clients.lowerBound + Self.clients.lowerBound
    }

    func client(at node: SimulatedNode, of group: GroupID) -> Client? {
        self.connections[Self.id(at: node, of: group)].flatMap { $0.core === node.core ? $0 : nil }
    }

    func invalidate(_ invalidation: Invalidation, for client: Client) {
        switch invalidation {
        case .everything:
            client.table = TrackingTable()
            client.invalidations.add(.everything)
        case .keys(let keys):
            for key in keys where !client.table.remove(key).isEmpty { client.invalidations.add(.keys([key])) }
        }
        self.deliverInvalidations(to: client)
    }

    func deliverInvalidations(to client: Client) {
        while let invalidation = client.invalidations.next() {
            guard case .keys(let keys) = invalidation else {
                client.cache = [:]
                continue
            }
            self.invalidatedKeys += keys.count { client.cache.removeValue(forKey: $0) != nil }
        }
    }

    /// Of GET's reply; an absent counter is 0.
    static func counter(in reply: some Collection<UInt8>) -> Int64? {
        if reply.first == UInt8(ascii: "_") { return 0 }
        guard reply.first == UInt8(ascii: "$") else { return nil }
        return Array(reply.drop { $0 != UInt8(ascii: "\n") }.dropFirst().dropLast(2)).withUnsafeBytes(integer)
    }
}

extension World {
    func beginTracking() {
        guard self.options.workload == .tracking else { return }
        self.tracking = TrackingLoad(seed: self.options.seed)
        self.after(.milliseconds(300)) { $0.trackingAct() }
    }

    private func trackingAct() {
        guard self.phase == .faults, let load = self.tracking else { return }
        self.after(.milliseconds(1) + load.random.below(.milliseconds(4))) { $0.trackingAct() }
        let node = self.anyNode(&load.random)
        let group = PlacedLoad.groups[Int(load.random.below(3))]
        let key = TrackingLoad.keys[Int(load.random.below(UInt64(TrackingLoad.keys.count)))]
        let isRead = !load.random.chance(1, in: 6)
        guard node.isRunning, !node.isPaused, !node.isStopping, let core = node.core, core.space(of: group) != nil
        else {
            return
        }
        let id = TrackingLoad.id(at: node, of: group)
        let client = load.client(at: node, of: group) ?? TrackingLoad.Client(core, group)
        load.connections[id] = client
        guard client.owed.count < 8, !isRead || client.cache[key] == nil else { return }
        self.begin(node)
        self.scheduleTurn(node)
        let command =
            isRead
            ? CommandCoding.encode(.get, [key])
            : CommandCoding.encode(.eval, [TrackingLoad.increment, Array("1".utf8), key])
        client.invalidations.noteAsked()
        if isRead { client.table.add(key, for: id) }
        if client.table.count > TrackingLoad.maxTrackedKeys, let oldest = client.table.oldest {
            load.invalidate(.keys([oldest]), for: client)
        }
        do {
            try command.withUnsafeBytes {
                _ = try core.submit(isRead ? .read : .write, command: $0, from: id, to: group)
            }
            client.owed.append(isRead ? key : nil)
        } catch {
            client.invalidations.noteRefused()
            load.deliverInvalidations(to: client)
        }
    }

    /// - Returns: whether the reply was for this load.
    func takeForTracking(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) -> Bool {
        guard let load = self.tracking else { return false }
        if case .notice(let group) = reply.outcome {
            let client = load.client(at: node, of: group)
            switch bytes.withUnsafeBytes({ Notice($0) }) {
            case .invalidated(let invalidation)?: if let client { load.invalidate(invalidation, for: client) }
            case .message(.channel, let key, let result)?: client?.hear(result.withUnsafeBytes(integer), of: key)
            default: return false
            }
            return true
        }
        guard TrackingLoad.clients.contains(reply.client) else { return false }
        guard let client = load.connections[reply.client], !client.owed.isEmpty else { return true }
        if let key = client.owed.removeFirst(), reply.outcome == .answered {
            client.cache[key] = TrackingLoad.counter(in: bytes)
        }
        client.invalidations.noteAnswered()
        load.deliverInvalidations(to: client)
        return true
    }

    /// After a turn's replies, when a real node tells its services of the events.
    func endTrackingTurn(_ events: [NodeEvent], _ node: SimulatedNode) throws {
        guard let load = self.tracking else { return }
        for case .stateReplaced(let group, _) in events {
            guard let client = load.client(at: node, of: group) else { continue }
            client.trackChanges()
            // A counter may have gone back.
            client.heard = [:]
            client.outdated = nil
            client.table = TrackingTable()
            if self.options.bug != .keepsTrackedValues { load.invalidate(.everything, for: client) }
        }
        for group in PlacedLoad.groups {
            if let kept = load.client(at: node, of: group)?.outdated {
                throw Violation(
                    .noStaleValues, "node \(node.number)'s client kept \(kept) through a change in \(group)")
            }
            guard let client = load.client(at: node, of: group), client.invalidations.isEmpty else { continue }
            for key in TrackingLoad.keys {
                guard let kept = client.cache[key], let heard = client.heard[key], kept < heard else { continue }
                throw Violation(.noStaleValues, "node \(node.number)'s client keeps \(kept) after \(heard) in \(group)")
            }
        }
    }

    /// At the end, all that any client still remembers is what the space has.
    func checkTrackedValues() throws {
        guard let load = self.tracking else { return }
        for group in PlacedLoad.groups {
            guard let holder = self.holders(of: group).first?.core else { continue }
            for key in TrackingLoad.keys {
                let reply = CommandCoding.encode(.get, [key]).withUnsafeBytes { holder.localRead($0, in: group) }
                for node in self.present {
                    guard let client = load.client(at: node, of: group), client.invalidations.isEmpty,
                        let kept = client.cache[key], let value = TrackingLoad.counter(in: reply), kept != value
                    else { continue }
                    throw Violation(
                        .noStaleValues, "node \(node.number)'s client ends with \(kept) for \(value) in \(group)")
                }
            }
        }
    }
}
