import Cache
import Catalog
import Formats
import NodeCore
import Replication

/// Spaces that come and go while faults happen, in a third of the runs. Each holds a number that is counted on through all
/// nodes; it is checked where the space lives to see the end.
final class SpaceLoad: WorldPart, SimulatedLoad {
    struct Space {
        let name: String
        var asked = 0
        var acknowledged = 0
    }

    enum Question {
        case change
        case increment(GroupID)
    }

    private var made = 0
    private var spaces: [GroupID: Space] = [:]
    private var open: [ClientID: Question] = [:]
    private var lastClient = SpaceLoad.firstClient
    /// By name: those whose terms the catalog gave out from the beginning.
    private(set) var appointed: Set<String> = []
    /// Groups that a disk has dropped. One that takes its place applies the whole catalog anew.
    private var dropped: [MemberID: Set<GroupID>] = [:]

    /// Beyond those of the other clients.
    static let firstClient: ClientID = 1 << 62
    private static let key = Array("number".utf8)

    func begin() { self.after(.milliseconds(300)) { self.act() } }

    private func act() {
        guard self.phase == .faults else { return }
        let node = self.anyNode(&self.random)
        let draw = self.random.below(24)
        let pause = self.random.below(.milliseconds(60))
        self.after(.milliseconds(5) + pause) { self.act() }
        guard node.takesRequests, let core = node.core else { return }
        let known = core.spaces.filter { $0.group.id != .default }
        // A node whose vote was taken for a while would be left out for good; real ones keep theirs until they are removed.
        if known.count < 4, draw < 4 || known.isEmpty {
            guard core.nodes.count == self.voting.count else { return }
            self.made += 1
            var wish = SpaceTable.Wish(name: "space-\(self.made)", kind: .cache, members: core.nodes)
            // Beside groups that vote.
            if self.made % 2 == 0 { wish.strategy = self.options.strategy }
            if wish.strategy.isAppointed { self.appointed.insert(wish.name) }
            self.ask(.change, CatalogCommand.create(wish).encoded(), .system, node)
        } else if draw == 23, let last = known.last {
            self.ask(.change, CatalogCommand.drop(name: last.name).encoded(), .system, node)
        } else if !known.isEmpty {
            let space = known[Int(draw) % known.count]
            let command = CommandCoding.encode(.incr, [Self.key])
            self.spaces[space.group.id, default: Space(name: space.name)].asked += 1
            self.ask(.increment(space.group.id), command, space.group.id, node)
        }
        if self.options.bug == .retiresByInference, draw == 5 {
            // What node 1 would conclude of another that has no part in its spaces.
            let member = self.nodes[1].member
            self.ask(.change, CatalogCommand.retire(member).encoded(), .system, node)
        }
    }

    private func ask(_ question: Question, _ command: [UInt8], _ group: GroupID, _ node: SimulatedNode) {
        self.begin(node)
        self.lastClient += 1
        let client = self.lastClient
        self.open[client] = question
        do {
            try command.withUnsafeBytes { _ = try node.core!.submit(.write, command: $0, from: client, to: group) }
        } catch {
            // Nothing was taken.
            if case .increment(let group) = question { self.spaces[group]!.asked -= 1 }
        }
        self.scheduleTurn(node)
    }

    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) -> Bool {
        if case .notice = reply.outcome { return false }
        guard reply.client >= Self.firstClient else { return false }
        node.core!.desk.closed(reply.client)
        guard case .increment(let group)? = self.open.removeValue(forKey: reply.client) else { return true }
        // A wrong state's answer counts as none.
        if reply.outcome == .answered, node.wrongStates[group] == nil { self.spaces[group]!.acknowledged += 1 }
        if reply.outcome == .notWritten { self.spaces[group]!.asked -= 1 }
        return true
    }

    /// The node's journal says durably that the group is gone. Before that a power cut may take the drop back.
    func noteDropped(_ group: GroupID, _ node: SimulatedNode) { self.dropped[node.member, default: []].insert(group) }

    /// A dropped group stays so for its node: also where the catalog begins again from before.
    func checkOpened(_ group: GroupID, _ node: SimulatedNode) throws {
        guard self.dropped[node.member]?.contains(group) ?? false, !node.isDamaged else { return }
        throw Violation(.droppedStaysDropped, "node \(node.number) opens group \(group), which it has dropped")
    }

    func checkEnd() throws {
        guard let core = self.present[0].core else { return }
        for (group, space) in self.spaces.sorted(by: { $0.key < $1.key }) {
            guard let cache = core.machine(of: group) as? CacheMachine else { continue }
            var call = Call(index: 0, time: cache.time, clock: cache.time)
            _ = CommandCoding.encode(.get, [Self.key]).withUnsafeBytes { cache.read($0, &call) }
            var value = 0
            if call.reply.first == UInt8(ascii: "$") {
                let digits = call.reply.split(separator: 0x0a)[1].dropLast()
                value = Int(String(decoding: digits, as: UTF8.self)) ?? -1
            }
            let lost = self.checks.tails.cutOff(group).reduce(0) {
                $0 + CommandList.commands(of: $1.payload, $1.kind).count
            }
            guard value + lost >= space.acknowledged || self.world.counts.disksLost > 0 && self.mayLoseTails else {
                throw Violation(
                    .noAcknowledgedWriteLost, "\(space.name) stands at \(value) after \(space.acknowledged) increments")
            }
            guard value <= space.asked else {
                throw Violation(.exactlyOnce, "\(space.name) stands at \(value), and was asked \(space.asked) times")
            }
        }
    }
}
