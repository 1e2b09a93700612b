import Cache
import Catalog
import Formats
import NodeCore
import Replication

/// Spaces that come and go while faults happen, in a third of the runs. Each holds a number that is counted on through all
/// nodes; it is checked where the space lives to see the end.
struct SpaceLoad {
    struct Space {
        let name: String
        var asked = 0
        var acknowledged = 0
    }

    enum Question {
        case change
        case increment(GroupID)
    }

    var random: Random
    var made = 0
    var spaces: [GroupID: Space] = [:]
    var open: [ClientID: Question] = [:]
    var lastClient = Self.firstClient
    /// By name: those whose terms the catalog gave out from the beginning.
    var appointed: Set<String> = []
    /// Groups that a disk has dropped. One that takes its place applies the whole catalog anew.
    var dropped: [MemberID: Set<GroupID>] = [:]

    /// Beyond those of the other clients.
    static let firstClient: ClientID = 1 << 62
    static let key = Array("number".utf8)

    init(seed: UInt64) { self.random = Random(seed: seed ^ 0x7370_6163_6573) }
}

extension World {
    func beginSpaces() {
        guard !self.options.workload.placesSpaces, self.database == nil, self.files == nil, self.evicting == nil else {
            return
        }
        guard self.options.seed % 3 == 0 || self.options.bug?.concernsSpaces == true else { return }
        self.spaces = SpaceLoad(seed: self.options.seed)
        self.after(.milliseconds(300)) { try $0.spacesAct() }
    }

    private func spacesAct() throws {
        guard self.phase == .faults, var load = self.spaces else { return }
        let node = self.present[Int(load.random.below(UInt64(self.present.count)))]
        let draw = load.random.below(24)
        let pause = load.random.below(.milliseconds(60))
        self.spaces = load
        self.after(.milliseconds(5) + pause) { try $0.spacesAct() }
        guard node.isRunning, !node.isPaused, !node.isStopping, let core = node.core else { return }
        let known = core.spaces.filter { $0.group.id != .default }
        // A node whose vote was taken for a while would be left out for good; real ones keep theirs until they are removed.
        if known.count < 4, draw < 4 || known.isEmpty {
            guard core.nodes.count == self.voting.count else { return }
            self.spaces!.made += 1
            var wish = SpaceTable.Wish(name: "space-\(self.spaces!.made)", kind: .cache, members: core.nodes)
            // Beside groups that vote.
            if self.spaces!.made % 2 == 0 { wish.strategy = self.options.strategy }
            if wish.strategy.isAppointed { self.spaces!.appointed.insert(wish.name) }
            self.ask(.change, CatalogCommand.create(wish).encoded(), .system, node)
        } else if draw == 23, let last = known.last {
            self.ask(.change, CatalogCommand.drop(name: last.name).encoded(), .system, node)
        } else if !known.isEmpty {
            let space = known[Int(draw) % known.count]
            let command = CommandCoding.encode(.incr, [SpaceLoad.key])
            self.spaces!.spaces[space.group.id, default: SpaceLoad.Space(name: space.name)].asked += 1
            self.ask(.increment(space.group.id), command, space.group.id, node)
        }
        if self.options.bug == .retiresByInference, draw == 5 {
            // What node 1 would conclude of another that has no part in its spaces.
            let member = self.nodes[1].member
            self.ask(.change, CatalogCommand.retire(member).encoded(), .system, node)
        }
    }

    private func ask(_ question: SpaceLoad.Question, _ command: [UInt8], _ group: GroupID, _ node: SimulatedNode) {
        self.begin(node)
        self.spaces!.lastClient += 1
        let client = self.spaces!.lastClient
        self.spaces!.open[client] = question
        do {
            try command.withUnsafeBytes { _ = try node.core!.submit(.write, command: $0, from: client, to: group) }
        } catch {
            // Nothing was taken.
            if case .increment(let group) = question { self.spaces!.spaces[group]!.asked -= 1 }
        }
        self.scheduleTurn(node)
    }

    func spaceAnswered(_ client: ClientID, _ outcome: Reply.Outcome, _ node: SimulatedNode) {
        node.core!.desk.closed(client)
        guard case .increment(let group)? = self.spaces?.open.removeValue(forKey: client) else { return }
        // A wrong state's answer counts as none.
        if outcome == .answered, node.wrongStates[group] == nil { self.spaces!.spaces[group]!.acknowledged += 1 }
        if outcome == .notWritten { self.spaces!.spaces[group]!.asked -= 1 }
    }

    /// The node's journal says durably that the group is gone. Before that a power cut may take the drop back.
    func noteDropped(_ group: GroupID, _ node: SimulatedNode) {
        self.spaces?.dropped[node.member, default: []].insert(group)
    }

    /// A dropped group stays so for its node: also where the catalog begins again from before.
    func checkOpened(_ group: GroupID, _ node: SimulatedNode) throws {
        guard self.spaces?.dropped[node.member]?.contains(group) ?? false, !node.isDamaged else { return }
        throw Violation(.droppedStaysDropped, "node \(node.number) opens group \(group), which it has dropped")
    }

    /// The groups that all nodes are to have in the end: nil while a node has others.
    var groupsOfAll: [GroupID]? {
        guard self.placed == nil else { return self.firstGroupsOfAll }
        let groups = self.present.map { $0.core?.groupStatus.map(\.id) ?? [] }
        guard let spaces = self.present[0].core?.spaces, groups.allSatisfy({ $0 == groups[0] }),
            groups[0].count == spaces.count + 1
        else { return nil }
        return groups[0]
    }

    func checkSpaces() throws {
        guard let load = self.spaces, let core = self.present[0].core else { return }
        for (group, space) in load.spaces.sorted(by: { $0.key < $1.key }) {
            guard let cache = core.machine(of: group) as? CacheMachine else { continue }
            var call = Call(index: 0, time: cache.time, clock: cache.time)
            _ = CommandCoding.encode(.get, [SpaceLoad.key]).withUnsafeBytes { cache.read($0, &call) }
            var value = 0
            if call.reply.first == UInt8(ascii: "$") {
                let digits = call.reply.split(separator: 0x0a)[1].dropLast()
                value = Int(String(decoding: digits, as: UTF8.self)) ?? -1
            }
            let lost = self.cutOff(group).reduce(0) { $0 + CommandList.commands(of: $1.payload, $1.kind).count }
            guard value + lost >= space.acknowledged || self.counts.disksLost > 0 && self.mayLoseTails else {
                throw Violation(
                    .noAcknowledgedWriteLost, "\(space.name) stands at \(value) after \(space.acknowledged) increments")
            }
            guard value <= space.asked else {
                throw Violation(.exactlyOnce, "\(space.name) stands at \(value), and was asked \(space.asked) times")
            }
        }
    }
}
