import Cache
import Catalog
import Formats
import NodeCore
import Replication

/// Spaces on some of the nodes, which are to have more copies and fewer again and again. A client at each node, with a copy or
/// without, appends numbers to a value, asks for its length, and publishes.
final class PlacedLoad: WorldPart, SimulatedLoad {
    struct Request {
        enum Kind { case append, length, publish }
        var kind: Kind
        var number: UInt32
        /// The longest that anybody had been told the value is, when it was asked.
        var least: Int
    }

    /// Of one process, to one space.
    struct Connection {
        var owed: [Request] = []
        var lastLength = 0
        /// It has written, so its node is told what is published.
        var listens = false
        var lastHeard: UInt32?
        var heard: Set<UInt32> = []
        var isServedSinceHealing = false
    }

    struct Value {
        var longest = 0
        /// The length that each was answered with.
        var acknowledged: [UInt32: Int] = [:]
        var refused: Set<UInt32> = []
        /// The message that came after each, wherever both were heard.
        var next: [UInt32: UInt32] = [:]
    }

    private var lastNumber: UInt32 = 0
    /// The catalog lacks a space at this index of its log, and at all before.
    private(set) var lastIndexWithout: LogIndex = 0
    private(set) var spaces: [GroupID: Value] = [:]
    var connections: [ClientID: Connection] = [:]

    /// They are the first that are made.
    static let groups = (2...4).map { GroupID(space: $0, shard: 0) }
    static let clients: Range<ClientID> = (1 << 60)..<(1 << 61)

    /// If the groups are shards, each key is in its group's slots.
    static func key(of group: GroupID) -> [UInt8] { Array(["b", "c", "a"][Self.groups.firstIndex(of: group)!].utf8) }

    static func client(at node: SimulatedNode, of group: GroupID) -> ClientID {
        Self.clients.lowerBound + ClientID(node.life) << 16 + ClientID(node.index) << 8 + group.rawValue >> 32
    }

    private static func numbers(in bytes: some Sequence<UInt8>) -> [UInt32] {
        Array(bytes).withUnsafeBytes { Array($0.bindMemory(to: UInt32.self)) }
    }

    /// Bound: a space of fewer than three copies bears no damage, and one of three that of one node. Half of the runs have each.
    var maxDamaged: Int { self.options.variation.damagesPlacedSpaces ? 1 : 0 }

    func begin() { if self.world.database == nil { self.after(.milliseconds(200)) { self.act() } } }

    private func act() {
        guard self.phase != .done else { return }
        self.after(.milliseconds(1) + self.random.below(.milliseconds(10))) { self.act() }
        var draw = Random(seed: self.random.next())
        let node = self.anyNode(&draw)
        let group = Self.groups[Int(draw.below(3))]
        guard node.takesRequests, let core = node.core else { return }
        self.begin(node)
        self.scheduleTurn(node)
        let space = core.spaces.first { $0.group.id == group }
        let connection = self.connections[Self.client(at: node, of: group)] ?? Connection()
        guard self.phase == .faults else {
            if !connection.isServedSinceHealing, connection.owed.isEmpty { self.ask(.append, of: group, at: node) }
            return
        }
        // Balancing needs spaces that stay as they are for a while.
        if space == nil || draw.chance(1, in: self.world.zones != nil ? 250 : 25) {
            return self.wishCopies(of: space, core, &draw)
        }
        if self.world.shards?.placesDefault == true, draw.chance(1, in: 50) {
            return self.wishCopies(of: core.spaces[0], core, &draw)
        }
        if let shards = self.world.shards, draw.chance(1, in: 5) { shards.askAcrossShards(at: node, &draw) }
        for _ in 0...draw.below(4) where connection.owed.count < 8 {
            self.ask([.append, .append, .length, .publish][Int(draw.below(4))], of: group, at: node)
        }
    }

    func drawCopies(_ draw: inout Random) -> UInt8 {
        let least = self.maxDamaged > 0 ? 3 : self.options.strategy.isAppointed ? 2 : 1
        return UInt8(least) + UInt8(draw.below(UInt64(max(1, self.options.nodes + 1 - least))))
    }

    /// - Parameter space: nil: the next one is made.
    func wishCopies(of space: Space?, _ core: NodeCore, _ draw: inout Random) {
        let copies = self.drawCopies(&draw)
        let command: CatalogCommand
        if let space {
            command = core.control.planner.command(
                for: SpaceTable.Change(name: core.space(of: space.parent)!.name, copies: copies))
        } else {
            guard core.control.planner.mayPlaceSpaces, core.nodes == self.voting.map(\.member) else { return }
            var wish = SpaceTable.Wish(name: "placed-\(core.spaces.count)", kind: .cache, members: core.nodes)
            (wish.isPlaced, wish.copies, wish.strategy, wish.maxLag) = (
                true, copies, self.options.strategy, World.maxLag
            )
            // As if the other nodes had joined later.
            if self.world.zones != nil { wish.members = Array(wish.members.prefix(Int(copies))) }
            if self.world.shards != nil { wish.shards = UInt16(Self.groups.count) }
            command = .create(wish)
            let applied = core.inspect(.system)?.applied ?? 0
            if applied > self.lastIndexWithout { self.lastIndexWithout = applied }
        }
        // The catalog says what became of it.
        core.offer(command, from: Self.clients.lowerBound)
    }

    private func ask(_ kind: Request.Kind, of group: GroupID, at node: SimulatedNode) {
        self.lastNumber += 1
        let number = self.lastNumber
        let bytes = withUnsafeBytes(of: number) { Array($0) }
        let command =
            switch kind {
            case .append: CommandCoding.encode(.append, [Self.key(of: group), bytes])
            case .length: CommandCoding.encode(.strlen, [Self.key(of: group)])
            case .publish: CommandCoding.encode(.spublish, [Self.key(of: group), bytes])
            }
        let client = Self.client(at: node, of: group)
        do {
            if let shards = self.world.shards {
                try shards.routed(at: node).submit(kind == .length ? .read : .write, command, for: .placed(client))
            } else {
                try command.withUnsafeBytes {
                    _ = try node.core!.submit(kind == .length ? .read : .write, command: $0, from: client, to: group)
                }
            }
            let request = Request(
                kind: kind, number: number, least: self.spaces[group]?.longest ?? 0)
            self.connections[client, default: .init()].owed.append(request)
        } catch {
            self.spaces[group, default: .init()].refused.insert(number)
        }
    }

    // MARK: What clients are told

    /// - Returns: whether the reply was for this load.
    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) throws -> Bool {
        if case .notice(let group) = reply.outcome {
            if case .message(_, _, let text)? = bytes.withUnsafeBytes({ Notice($0) }) {
                try self.hear(Self.numbers(in: text)[0], in: group, node)
            }
            return true
        }
        guard Self.clients.contains(reply.client) else { return false }
        try self.answered(reply.client, reply.outcome, bytes, node)
        return true
    }

    func answered(_ client: ClientID, _ outcome: Reply.Outcome, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode)
        throws
    {
        guard var connection = self.connections[client] else { return }
        defer { self.connections[client] = connection }
        let group = GroupID(space: UInt32(client & 0xff), shard: 0)
        guard !connection.owed.isEmpty else {
            throw Violation(.repliesInOrder, "node \(node.number) answers what nobody has asked of \(group)")
        }
        let request = connection.owed.removeFirst()
        if outcome == .notWritten { self.spaces[group, default: .init()].refused.insert(request.number) }
        guard outcome == .answered else { return }
        if node.core!.inspect(group) == nil { self.world.counts.answeredWithoutCopy += 1 }
        if request.kind != .length { connection.listens = true }
        if self.phase != .faults { connection.isServedSinceHealing = true }
        guard request.kind != .publish else { return }
        let length = Int(Clients.number(bytes.dropFirst().dropLast(2)) ?? 0)
        let least = max(request.least, connection.lastLength) + (request.kind == .append ? 4 : 0)
        guard length >= least || self.mayLoseTails else {
            throw Violation(
                .linearizability, "node \(node.number) says that \(group) has \(length) bytes, after \(least)")
        }
        connection.lastLength = length
        let longest = max(length, self.spaces[group]?.longest ?? 0)
        self.spaces[group, default: .init()].longest = longest
        if request.kind == .append { self.spaces[group]!.acknowledged[request.number] = length }
    }

    /// All hear one order, with nothing left out unless they are told so, and nothing twice.
    private func hear(_ number: UInt32, in group: GroupID, _ node: SimulatedNode) throws {
        let client = Self.client(at: node, of: group)
        guard !self.mayLoseTails, self.connections[client]?.listens ?? false else { return }
        let last = self.connections[client]!.lastHeard
        self.connections[client]!.lastHeard = number
        let elsewhere = last.flatMap {
            self.spaces[group, default: .init()].next.updateValue(number, forKey: $0)
        }
        guard self.connections[client]!.heard.insert(number).inserted, elsewhere ?? number == number else {
            throw Violation(.messagesInOrder, "node \(node.number) hears \(number) after \(last ?? 0) in \(group)")
        }
    }

    /// Before a turn's replies: the node ends its listeners' connections in it.
    func noteSkips(_ events: [NodeEvent], _ node: SimulatedNode) {
        for case .stateReplaced(let group, hasSkipped: true) in events {
            let client = Self.client(at: node, of: group)
            self.connections[client]?.lastHeard = nil
            self.connections[client]?.listens = false
        }
    }

    var lack: String? { self.isSettled ? nil : "copies where they belong" }

    /// Each space is on as many nodes as it is to be, abreast, and on no others; and every node has served it.
    private var isSettled: Bool {
        guard let spaces = self.present[0].core?.spaces else { return true }
        return spaces.allSatisfy { space in
            guard let placement = space.placement else { return true }
            let id = space.group.id
            let holders = self.world.holders(of: id)
            let views = holders.map { $0.core!.inspect(id)! }
            return placement.wanted.count == min(Int(space.copies), self.voting.count)
                && holders.map(\.member.node) == (placement.wanted + placement.resting).sorted()
                && holders.allSatisfy {
                    placement.isAside($0.member.node) || placement.members.voters.contains($0.member)
                }
                && views.allSatisfy { $0.last == views[0].last && $0.applied == $0.last && $0.hasState }
                && self.present.allSatisfy {
                    // These have clients of their own.
                    if id == .default || space.kind == .database { return true }
                    let connection = self.connections[Self.client(at: $0, of: id)]
                    return connection?.isServedSinceHealing == true && connection?.owed.isEmpty == true
                }
        }
    }

    func checkEnd() throws {
        try self.world.zones?.checkSpread()
        for group in Self.groups {
            let cores = self.present.compactMap(\.core).filter { $0.inspect(group) != nil }
            guard let space = self.spaces[group], let core = cores.first else { continue }
            guard cores.allSatisfy({ $0.stateDigest(group) == core.stateDigest(group) }) else {
                throw Violation(.equalStates, "group \(group) differs at the end")
            }
            let reply = CommandCoding.encode(.get, [Self.key(of: group)]).withUnsafeBytes {
                core.localRead($0, in: group)
            }
            var ends: [UInt32: Int] = [:]
            for (at, number) in Self.numbers(in: reply.drop { $0 != 0x0a }.dropFirst().dropLast(2)).enumerated() {
                guard ends.updateValue(4 * at + 4, forKey: number) == nil, !space.refused.contains(number) else {
                    throw Violation(.exactlyOnce, "\(group) has \(number) twice, or though it was refused")
                }
            }
            let cutOff = self.checks.tails.cutOff(group).flatMap { CommandList.commands(of: $0.payload, $0.kind) }
            let kept = Set(cutOff.flatMap { Self.numbers(in: $0.bytes.suffix(4)) })
            // What a primary alone had may have gone with its disk, its node, or the restoration of an older copy.
            let isExcused =
                self.mayLoseTails
                && self.world.counts.disksLost + self.world.counts.holesFound + self.world.counts.nodeChanges
                    + self.world.counts.disksRestored
                    > 0
            for (number, length) in space.acknowledged.sorted(by: <) where ends[number] != length {
                guard ends[number] == nil, kept.contains(number) || isExcused else {
                    throw Violation(
                        .noAcknowledgedWriteLost, "\(group) has not \(number) at \(length), as a client was told")
                }
            }
        }
    }
}
