import Cache
import NodeCore
import Replication
import Sharding

/// A process's one connection to the cache of the workload `sharded`, through the router of a real node.
final class RoutedConnection: ShardRouterDelegate {
    enum Question {
        /// The next of this client of `PlacedLoad`.
        case placed(ClientID)
        /// MGET of all keys, with the lengths that were known when it was asked.
        case values(least: [Int])
        case crossing
    }

    /// Writes to the wrong shard, as a node with a wrong map would.
    static let strayClient = PlacedLoad.clients.lowerBound + 1

    let core: NodeCore
    fileprivate lazy var router = ShardRouter(delegate: self)
    fileprivate var owed: [Question] = []
    fileprivate var answers: [(question: Question?, outcome: Reply.Outcome, bytes: [UInt8])] = []

    fileprivate init(_ core: NodeCore) { self.core = core }

    func submit(_ kind: RequestKind, _ command: [UInt8], for question: Question) throws {
        guard let space = self.core.space(of: PlacedLoad.groups[0]) else { throw Refusal.unknownGroup }
        let map = ShardMap(parts: self.core.table.parts(of: space))
        self.owed.append(question)
        do {
            _ = try command.withUnsafeBytes { try self.router.submit(kind, $0, from: 1, to: map, mayWait: true) }
        } catch {
            self.owed.removeLast()
            throw error
        }
    }

    func forward(
        _ kind: RequestKind, _ command: UnsafeRawBufferPointer, from client: ClientID, to shard: GroupID, mayWait: Bool
    )
        throws(Refusal) -> Admission
    {
        try self.core.submit(kind, command: command, from: client, to: shard, mayWait: mayWait)
    }

    func listedShards(of map: ShardMap, for client: ClientID) -> [Int] { Array(map.shards.indices) }

    func answer(_ client: ClientID, _ outcome: Reply.Outcome, _ bytes: UnsafeRawBufferPointer) {
        switch outcome {
        case .admitted: break
        case .refused: self.answers.append((self.owed.popLast(), outcome, []))
        default: self.answers.append((self.owed.isEmpty ? nil : self.owed.removeFirst(), outcome, Array(bytes)))
        }
    }
}

/// The workload `sharded`: the spaces of `PlacedLoad` are the shards of one cache.
final class ShardLoad: WorldPart, SimulatedLoad {
    /// By node.
    private var connections: [Int: RoutedConnection] = [:]
    let hearsAdmissions = true

    private var placed: PlacedLoad { self.world.placed! }
    var placesDefault: Bool { self.options.variation.placesDefaultSpace }

    func routed(at node: SimulatedNode) -> RoutedConnection {
        if let known = self.connections[node.index], known.core === node.core { return known }
        let connection = RoutedConnection(node.core!)
        self.connections[node.index] = connection
        return connection
    }

    func askAcrossShards(at node: SimulatedNode, _ draw: inout Random) {
        let (connection, keys) = (self.routed(at: node), PlacedLoad.groups.map(PlacedLoad.key))
        guard connection.owed.count < 32 else { return }
        switch draw.below(4) {
        case 0: try? connection.submit(.write, CommandCoding.encode(.rename, [keys[0], keys[1]]), for: .crossing)
        case 1:
            CommandCoding.encode(.append, [keys[0], keys[0]]).withUnsafeBytes {
                _ = try? node.core!.submit(
                    .write, command: $0, from: RoutedConnection.strayClient, to: PlacedLoad.groups[1])
            }
        default:
            let least = PlacedLoad.groups.map { self.placed.spaces[$0]?.longest ?? 0 }
            try? connection.submit(.read, CommandCoding.encode(.mget, keys), for: .values(least: least))
        }
    }

    /// - Returns: whether the reply was for this load.
    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) throws -> Bool {
        if case .notice = reply.outcome { return false }
        if reply.client == RoutedConnection.strayClient, reply.outcome == .answered,
            !bytes.starts(with: "-NOTHERE".utf8)
        {
            throw Violation(.oneShardASlot, "a shard takes node \(node.number)'s write to a slot of another")
        }
        guard ShardRouter.client(behind: reply.client) != nil else { return false }
        let connection = self.routed(at: node)
        bytes.withUnsafeBytes { connection.router.receive(reply.outcome, $0, for: reply.client) }
        for answer in connection.answers { try self.check(answer.question, answer.outcome, answer.bytes[...], node) }
        connection.answers = []
        return true
    }

    private func check(
        _ question: RoutedConnection.Question?, _ outcome: Reply.Outcome, _ bytes: ArraySlice<UInt8>,
        _ node: SimulatedNode
    ) throws {
        switch (question, outcome) {
        case (.placed(let client)?, .refused): self.placed.connections[client]?.owed.removeLast()
        case (.placed(let client)?, _): try self.placed.answered(client, outcome, bytes, node)
        case (.crossing?, .answered) where bytes.starts(with: "-CROSSSLOT".utf8): break
        case (.values(let least)?, .answered) where bytes.starts(with: "*3\r\n".utf8):
            var rest = bytes.dropFirst(4)
            for least in least {
                let head = rest.prefix { $0 != 0x0d }
                let length = Int(Clients.number(head.dropFirst()) ?? 0)
                rest = rest.dropFirst(head.count + 2 + (length > 0 ? length + 2 : 0))
                guard length >= least || self.mayLoseTails else {
                    throw Violation(.linearizability, "MGET at node \(node.number) has \(length) bytes, after \(least)")
                }
            }
        case (.values?, _) where outcome != .answered || bytes.starts(with: "-BUSY".utf8): break
        default:
            throw Violation(.repliesInOrder, "node \(node.number) gives a reply that fits no request to the shards")
        }
    }
}
