import Files
import Replication
import Testing

/// Nodes that write, name, collect and copy chunks in any order: each follows the log at its own pace, messages come late or
/// never, runs end, outcomes stay unknown, a disk is lost, nodes come and go; and snapshots are taken and dropped.
private struct ChunkWorld {
    enum Plant: CaseIterable {
        case none
        /// The entry goes out before the contents are anywhere.
        case namesFirst
        /// What has had no name for a while goes.
        case collectsByAge
        /// What has no name goes.
        case collectsWhatHasNoName
        /// Who is to go takes its disk away as soon as that is said.
        case leavesAtOnce
        /// Entries do not say which placement their chunks were written for.
        case ignoresPlacement
        /// What no object of now has any more goes, though a snapshot names it.
        case forgetsSnapshots
    }

    struct Node {
        var machine = FilesMachine.fresh()
        var applied = 0
        /// Each chunk with the contents it was brought with, and when.
        var disk: [ChunkName: (contents: UInt64, since: Int)] = [:]
        var run: UInt64 = 0
        var writer: UInt32 = 0
        var numbers = ChunkNumbers()
        /// Grows with each disk.
        var disks: UInt64 = 1
    }

    struct Upload {
        var node: Int
        var chunk: Chunk
        var placement: Placement
        var copies: Set<MemberID> = []
    }

    var random: Random
    let plant: Plant
    var step = 0
    var nodes = (0..<5).map { _ in Node() }
    /// The log, and what its entries come to.
    var log: [FilesCommand] = []
    let truth = FilesMachine.fresh()
    var uploads: [Upload] = []
    var messages: [(upload: Upload, to: MemberID)] = []
    /// Entries whose writers have given them up; they may still come.
    var floating: [FilesCommand] = []
    /// The cluster's nodes, and what the log of its own members says of them.
    var wanted = [0, 1, 2]
    var version: UInt64 = 1
    /// What each key has to have: now, and in each snapshot.
    var living: [UInt8: Chunk] = [:]
    var snapshots: [(label: String, objects: [UInt8: Chunk])] = []

    init(seed: UInt64, _ plant: Plant) {
        self.random = Random(seed: seed)
        self.plant = plant
        self.place()
        for node in self.wanted { self.restart(node) }
    }

    func member(_ node: Int) -> MemberID {
        MemberID(node: NodeID(UInt32(node + 1)), incarnation: Incarnation(high: 0, low: self.nodes[node].disks))
    }

    mutating func pick(_ count: Int) -> Int { Int(self.random.below(UInt64(count))) }

    @discardableResult
    mutating func commit(_ command: FilesCommand) -> FilesReply {
        self.log.append(command)
        let reply = self.truth.enter(command)
        switch (command, reply) {
        case (.write(.chunks(let chunks, _), to: .object(let key, _), _, _), .written): self.living[key[0]] = chunks[0]
        case (.remove(let keys, _), _): for key in keys { self.living[key[0]] = nil }
        case (.snapshot(let label), .snapshots): self.snapshots.append((label, self.living))
        case (.dropSnapshot(let label), .snapshots): self.snapshots.removeAll { $0.label == label }
        default: break
        }
        return reply
    }

    mutating func apply(_ node: Int, upTo end: Int) {
        while self.nodes[node].applied < end {
            self.nodes[node].machine.enter(self.log[self.nodes[node].applied])
            self.nodes[node].applied += 1
        }
    }

    func naming(_ upload: Upload, _ key: Int) -> FilesCommand {
        let placement = self.plant == .ignoresPlacement ? self.placement.version : upload.placement.version
        return .write(
            .chunks([upload.chunk], placement: placement), to: .object(key: [UInt8(97 + key)], .none), .none,
            metadata: [])
    }

    mutating func restart(_ node: Int) {
        self.nodes[node].run += 1
        let run = self.nodes[node].run
        guard case .claimed(let writer) = self.commit(.claim(self.member(node), run: run, address: "")) else { return }
        self.nodes[node].writer = writer
        self.nodes[node].numbers = ChunkNumbers()
        self.uploads.removeAll { $0.node == node }
    }

    mutating func place() { self.commit(.place(self.wanted.map(self.member), version: self.version)) }

    /// Sends the chunk to all that are to have it as its writer knows.
    mutating func bring(_ chunk: Chunk, by node: Int, _ placement: Placement) {
        let upload = Upload(node: node, chunk: chunk, placement: placement)
        self.uploads.append(upload)
        self.messages += placement.members.map { (upload, $0) }
    }

    mutating func moveOn() {
        self.step += 1
        let node = self.pick(5)
        switch self.pick(14) {
        case 0, 1:
            guard self.wanted.contains(node), let number = self.nodes[node].numbers.next() else { return }
            let name = ChunkName(writer: self.nodes[node].writer, number: number)
            // The check stands for the contents.
            let chunk = Chunk(name: name, length: 1, check: Hash128(low: self.random.next(), high: 0))
            self.bring(chunk, by: node, Self.page(self.nodes[node].machine).placement)
        case 2...5:
            guard !self.messages.isEmpty else { return }
            let (upload, member) = self.messages.remove(at: self.pick(self.messages.count))
            guard self.pick(8) > 0, self.member(Int(member.node.rawValue) - 1) == member else { return }
            self.deliver(upload, to: member)
            if let at = self.uploads.firstIndex(where: {
                $0.chunk == upload.chunk && $0.placement.version == upload.placement.version
            }) {
                self.uploads[at].copies.insert(member)
            }
        case 6, 7:
            let ready = self.uploads.indices.filter {
                self.plant == .namesFirst
                    || self.uploads[$0].placement.isEnough(
                        self.uploads[$0].copies, for: ChunkName(writer: 1, number: 0))
            }
            guard !ready.isEmpty else { return }
            let upload = self.uploads.remove(at: ready[self.pick(ready.count)])
            let entry = self.naming(upload, self.pick(6))
            if self.pick(4) == 0 {
                self.floating.append(entry)
            } else if self.commit(entry) == .refused(.moved) {
                return self.bring(upload.chunk, by: upload.node, self.placement)
            }
            self.nodes[upload.node].numbers.settle(upload.chunk.name.number)
        case 8:
            if !self.floating.isEmpty { self.commit(self.floating.remove(at: self.pick(self.floating.count))) }
            let me = self.nodes[node]
            self.commit(.settle(node: UInt32(node + 1), writer: me.writer, below: me.numbers.settled))
            if self.pick(3) == 0 { self.commit(.remove([[UInt8(97 + self.pick(6))]], .none)) }
        case 9:
            self.apply(node, upTo: self.nodes[node].applied + self.pick(self.log.count - self.nodes[node].applied + 1))
        case 10: self.upkeep(of: node)
        case 11:
            if self.pick(4) == 0, self.wanted.contains(node) { self.restart(node) }
            if self.pick(6) == 0 { self.loseDisk(of: node) }
        case 12:
            if self.snapshots.count < 1 + self.pick(4) {
                self.commit(.snapshot(label: "\(self.step)"))
            } else {
                self.commit(.dropSnapshot(label: self.snapshots[self.pick(self.snapshots.count)].label))
            }
        default:
            if self.pick(6) == 0 { self.move() }
        }
    }

    /// A disk that came in the place of another one has nothing of its messages.
    mutating func deliver(_ upload: Upload, to member: MemberID) {
        let node = Int(member.node.rawValue) - 1
        guard self.member(node) == member, self.nodes[node].disk[upload.chunk.name] == nil else { return }
        self.nodes[node].disk[upload.chunk.name] = (upload.chunk.check.low, self.step)
    }

    /// Other nodes are the cluster's, be it that none stays.
    mutating func move() {
        let before = self.wanted
        var nodes = Array(0..<5)
        while nodes.count > 2 + self.pick(3) { nodes.remove(at: self.pick(nodes.count)) }
        self.wanted = nodes
        self.version += 1
        self.place()
        for node in nodes where !before.contains(node) { self.restart(node) }
        if self.plant == .leavesAtOnce { for node in before where !nodes.contains(node) { self.replaceDisk(of: node) } }
    }

    mutating func replaceDisk(of node: Int) {
        self.nodes[node].disk = [:]
        self.nodes[node].disks += 1
    }

    /// What `ChunkStore+Upkeep` does.
    mutating func upkeep(of node: Int) {
        // Who is needed no more has its disk put to other use.
        guard self.placement.members.contains(self.member(node)) else { return self.replaceDisk(of: node) }
        var after: UInt64 = 0
        var isWhole = true
        while case .chunks(let page) = self.nodes[node].machine.ask(.chunks(after: after, limit: 3)) {
            let held = self.nodes[node].disk.keys.sorted().filter {
                $0.rawValue > page.after && $0.rawValue <= page.through
            }
            var (garbage, missing) = page.compare(with: held)
            let named = Set(page.named.map(\.name))
            switch self.plant {
            case .collectsByAge:
                garbage = held.filter { !named.contains($0) && self.nodes[node].disk[$0]!.since < self.step - 60 }
            case .collectsWhatHasNoName: garbage = held.filter { !named.contains($0) }
            case .forgetsSnapshots:
                let living = Set(Self.objects(of: self.nodes[node].machine, in: 0).values.map(\.name))
                garbage += held.filter { named.contains($0) && !living.contains($0) }
            case .none, .namesFirst, .leavesAtOnce, .ignoresPlacement: break
            }
            for name in garbage { self.nodes[node].disk[name] = nil }
            for chunk in missing {
                let copy = self.nodes.lazy.compactMap { $0.disk[chunk.name] }.first { $0.contents == chunk.check.low }
                if let copy { self.nodes[node].disk[chunk.name] = (copy.contents, self.step) } else { isWhole = false }
            }
            if page.isLast { break }
            after = page.through
        }
        let placement = Self.page(self.nodes[node].machine).placement
        if isWhole { self.commit(.whole(self.member(node), version: placement.version)) }
    }

    /// One disk at a time: the next one only when others have what it had.
    mutating func loseDisk(of node: Int) {
        guard self.wanted.count > 2, self.wanted.contains(node), self.placement.next.isEmpty else { return }
        self.replaceDisk(of: node)
        self.version += 1
        self.place()
        self.restart(node)
    }

    private func hasRight(_ chunk: Chunk, _ member: MemberID) -> Bool {
        let node = Int(member.node.rawValue) - 1
        return self.member(node) == member && self.nodes[node].disk[chunk.name]?.contents == chunk.check.low
    }

    static func page(_ machine: FilesMachine) -> ChunkPage {
        guard case .chunks(let page) = machine.ask(.chunks(after: 0, limit: 4096)) else { fatalError("no chunks") }
        return page
    }
    var placement: Placement { Self.page(self.truth).placement }
    /// What objects of now have, and those of snapshots.
    var named: Set<Chunk> { Set(self.living.values).union(self.snapshots.flatMap { $0.objects.values }) }
    /// Whatever is named can be read.
    var isSafe: Bool {
        let members = self.placement.members
        return self.named.allSatisfy { chunk in members.contains { self.hasRight(chunk, $0) } }
    }

    static func objects(of machine: FilesMachine, in snapshot: UInt64) -> [UInt8: Chunk] {
        var objects: [UInt8: Chunk] = [:]
        for key in UInt8(97)..<103 {
            guard
                case .object(_, _, _, let pieces) = machine.ask(
                    .object(key: [key], snapshot: snapshot, .all, limit: 1)),
                case .chunk(let chunk, _, _) = pieces.first
            else { continue }
            objects[key] = chunk
        }
        return objects
    }

    /// Whether a node's state has all trees as they were.
    func isRight(_ machine: FilesMachine) -> Bool {
        let snapshots = machine.snapshots
        return Self.objects(of: machine, in: 0) == self.living && snapshots.map(\.label) == self.snapshots.map(\.label)
            && zip(snapshots, self.snapshots).allSatisfy { Self.objects(of: machine, in: $0.number) == $1.objects }
    }

    /// All is delivered, every run is the last one, and everyone looks after what it has.
    mutating func heal() {
        for entry in self.floating { self.commit(entry) }
        while self.commit(.release) == .releasing(true) {}
        for (upload, member) in self.messages { self.deliver(upload, to: member) }
        for node in self.wanted { self.restart(node) }
        // The first time may end a change, and with it the writers that went.
        for _ in 0..<2 {
            for node in self.wanted {
                self.apply(node, upTo: self.log.count)
                self.upkeep(of: node)
            }
        }
    }

    /// - Returns: what is wrong.
    static func run(seed: UInt64, _ plant: Plant = .none) -> String? {
        var world = ChunkWorld(seed: seed, plant)
        for _ in 0..<600 {
            world.moveOn()
            if !world.isSafe { return "step \(world.step): a chunk that is named is nowhere" }
            if !world.isRight(world.truth) { return "step \(world.step): a snapshot is not what it was" }
        }
        world.heal()
        guard world.placement.next.isEmpty, world.placement.holders == world.wanted.map(world.member) else {
            return "the chunks are not where they are to be"
        }
        let named = world.named
        guard named.allSatisfy({ chunk in world.placement.holders.allSatisfy { world.hasRight(chunk, $0) } }) else {
            return "a copy is missing in the end"
        }
        guard world.wanted.allSatisfy({ world.isRight(world.nodes[$0].machine) }) else {
            return "a node has a snapshot that is not what it was"
        }
        guard world.wanted.allSatisfy({ Set(world.nodes[$0].disk.keys) == Set(named.map(\.name)) }) else {
            return "something is left that nobody names"
        }
        return nil
    }
}

@Suite struct ChunkSchedulesTests {
    @Test(arguments: 1...20 as ClosedRange<UInt64>)
    func whatIsNamedIsThereAndNothingElse(seed: UInt64) {
        #expect(ChunkWorld.run(seed: seed) == nil)
    }

    @Test(arguments: ChunkWorld.Plant.allCases.dropFirst())
    fileprivate func plantedBugsAreSeen(plant: ChunkWorld.Plant) {
        #expect((1...200 as ClosedRange<UInt64>).contains { ChunkWorld.run(seed: $0, plant) != nil })
    }

    @Test func numbersSettleInAnyOrder() {
        var numbers = ChunkNumbers()
        let given = (0..<4).map { _ in numbers.next()! }
        #expect(given == [0, 1, 2, 3])
        numbers.settle(2)
        #expect(numbers.settled == 0)
        numbers.settle(0)
        #expect(numbers.settled == 1)
        numbers.settle(1)
        #expect(numbers.settled == 3)
        #expect(numbers.next() == 4)
    }
}
