import Cache
import Catalog
import NodeCore
import Replication

/// Commands that crash some or all replicas, the notes that they leave, and an operator for what cannot be proved.
///
/// A core cannot be stopped in the middle of a turn. So its note is taken at the trap, and the turn's effects are dropped.
final class SimulatedTraps {
    private struct Command: Hashable {
        var group: GroupID
        var key: CommandKey
    }

    /// What the operator does when every replica has halted for lack of memory.
    private enum Remedy: CaseIterable {
        case addMemory
        case addMemoryAndRetry
        /// Each replica dies once more before the operator adds memory.
        case retryInVain
        case skip
    }

    private struct Poison {
        /// The nodes that trap on it.
        var victims: Set<Int>
        var cause = CrashNote.Cause.bug
        /// Nil for a bug.
        var remedy: Remedy?
        /// When the operator last added memory, or asked for a retry.
        var treatedAt: Nanoseconds?
        /// Its first run succeeds. It writes a key that no check reads, so that its loss can be accepted.
        var isLatent = false
        /// Some replica got past it, so a client may have seen its effect.
        var hasRun = false
        var isLossAccepted = false
        var isSkipped = false
    }

    static let replyToSkipped: [UInt8] = CacheMachine(shardCount: 1, hashKey: HashKey(ClusterID(high: 0, low: 0)))
        .replyToSkipped
    private static let latentCommand = CommandCoding.encode(.incr, [Array("latent".utf8)])
    private static let client = NodeChanges.firstClient + 1 << 40
    private static let maxPoisons = 3
    /// How long the operator waits for a retry. That is enough for a replica's first one.
    private static let patience = 2 * RetryPause.shortest

    private unowned let world: World
    private var random: Random
    private var poisons: [Command: Poison] = [:]
    private var seen: Set<Command> = []
    /// What the next new command becomes; with `skipsDefault`, the next of another space.
    private var armed: (poison: Poison, skipsDefault: Bool)?
    private var release = 1
    private var processes: [Int: TrappingProcess] = [:]
    private var notes: [MemberID: [CrashNote]] = [:]
    private var replays: [MemberID: SimulatedReplayFile] = [:]
    private(set) var report = TrapReport()

    init(_ world: World) {
        self.world = world
        self.random = Random(seed: world.options.seed ^ 0x7472_6170)
        self.watch()
    }

    // MARK: Faults

    func injectTrap(_ draw: inout Random) {
        let nodes = Array(self.world.nodes.indices).shuffled(using: &draw)
        let count = draw.chance(1, in: 2) ? nodes.count : 1 + Int(draw.below(UInt64(nodes.count)))
        let hasSpaces = self.world.database != nil || self.world.files != nil || self.world.placed != nil
        self.armed = (Poison(victims: Set(nodes.prefix(count))), hasSpaces)
    }

    /// An allocation fails, or the kernel kills the process without a note.
    func injectLackOfMemory(_ draw: inout Random) {
        self.injectTrap(&draw)
        self.armed?.poison.cause = draw.chance(2, in: 3) ? .killed : .failedAllocation
        self.armed?.poison.remedy = Remedy.allCases.randomElement(using: &draw)
    }

    private var mayLackMemory: Bool { self.world.options.faults[.lackOfMemory] > 0 }

    /// Replicas die several times before they halt, and then pause before they try again.
    var timeForRetries: Nanoseconds { self.mayLackMemory ? Self.patience * UInt64(Self.maxPoisons + 1) : 0 }

    /// One node stands still, and so keeps its state, or is killed like the others. They have to replay the command.
    func injectLatentTrap(_ draw: inout Random) {
        let origin = self.world.nodes[Int(draw.below(UInt64(self.world.nodes.count)))]
        guard self.poisons.count < Self.maxPoisons, self.submit(Self.latentCommand, to: .default, at: origin) else {
            return
        }
        let keepsState = draw.chance(1, in: 2)
        self.world.after(.milliseconds(40)) { [self] world in
            guard world.phase == .faults else { return }
            for (command, poison) in self.poisons where poison.isLatent {
                self.poisons[command]?.victims = Set(world.nodes.indices)
            }
            if keepsState { world.pause(origin, for: .seconds(5)) }
            for node in world.nodes where !keepsState || node !== origin { self.restart(node) }
        }
    }

    private func restart(_ node: SimulatedNode) {
        guard node.isRunning else { return }
        self.world.kill(node, &self.random)
        self.world.after(self.random.below(.milliseconds(200)), .start(node.index, life: node.life))
    }

    private func submit(_ command: [UInt8], to group: GroupID, at node: SimulatedNode) -> Bool {
        guard let core = node.core, !node.isPaused else { return false }
        self.world.begin(node)
        self.world.scheduleTurn(node)
        defer { core.desk.closed(Self.client) }
        return command.withUnsafeBytes { (try? core.submit(.write, command: $0, from: Self.client, to: group)) != nil }
    }

    // MARK: Processes

    func history(of node: SimulatedNode, after previous: RunMark?) -> CrashHistory {
        let blank = CrashNote(build: "\(self.release)", run: node.run, time: node.wall(at: self.world.now))
        let replay = self.mayLackMemory ? self.beginReplay(at: node, blank) : nil
        let process = TrappingProcess(blank, replay: replay) { [unowned self, index = node.index] in
            self.traps($0, in: $1, at: index)
        }
        self.processes[node.index] = process
        var notes = self.notes[node.member] ?? []
        if self.world.options.bug == .provesAfterKill, let previous, notes.last?.run != previous {
            notes.append(CrashNote(build: blank.build, run: previous, time: blank.time))
            notes[notes.count - 1].reaches[.default] = Reach(LogPoint(), rosterVersion: 0)
        }
        return CrashHistory(
            of: node.member.node, notes: notes, build: blank.build, previousRun: previous, replay: replay,
            makeRecorder: process.recorder)
    }

    /// As `CrashNotes.beginReplay`.
    private func beginReplay(at node: SimulatedNode, _ blank: CrashNote) -> SimulatedReplayFile {
        let earlier = self.replays[node.member]
        if let note = earlier?.note, self.notes[node.member]?.last?.run != note.run {
            self.notes[node.member, default: []].append(note)
        }
        let replay = SimulatedReplayFile(blank, wasInterrupted: earlier?.exists == true)
        self.replays[node.member] = replay
        return replay
    }

    private func traps(_ work: MachineWork, in group: GroupID, at node: Int) -> CrashNote.Cause? {
        guard let command = work.command.map({ Command(group: group, key: $0) }) else { return nil }
        if self.seen.insert(command).inserted, self.world.phase == .faults, self.poisons.count < Self.maxPoisons {
            if work.bytes.elementsEqual(Self.latentCommand) {
                self.poisons[command] = Poison(victims: [], isLatent: true)
            } else if let armed, group != .default || !armed.skipsDefault {
                self.poisons[command] = armed.poison
                self.armed = nil
            }
        }
        if let poison = self.poisons[command], poison.victims.contains(node) { return poison.cause }
        self.poisons[command]?.hasRun = true
        return nil
    }

    /// Whether the node has trapped in this turn. Its supervisor then starts it again.
    func endsTurn(of node: SimulatedNode) -> Bool {
        guard var note = self.processes[node.index]?.note else { return false }
        note.time = node.wall(at: self.world.now)
        if note.cause == .killed {
            self.report.kills += 1
        } else {
            self.notes[node.member, default: []].append(note)
        }
        self.report.traps += 1
        self.world.note(.trapped, node, note.command?.group.rawValue ?? 0)
        self.restart(node)
        return true
    }

    /// Notes are not synced.
    func lostPower(_ node: SimulatedNode) {
        if self.random.chance(1, in: 2) { _ = self.notes[node.member]?.popLast() }
    }

    // MARK: The operator

    private func watch() {
        self.world.after(.milliseconds(300)) { [unowned self] world in
            self.watch()
            let awake = world.present.filter { $0.isRunning && !$0.isPaused }
            guard let node = awake.first, let containment = node.core?.containment else { return }
            // A node that is down will be back in a moment.
            guard world.present.allSatisfy({ $0.isPaused || $0.isRunning && node.core!.isUp($0.member.node) }) else {
                return
            }
            if let subject = containment.openCases.first(where: containment.needsOperator) {
                self.decide(subject, at: node)
            }
        }
    }

    /// Accepts a loss where the checks can bear it, and otherwise installs a release without the bug.
    private func decide(_ subject: CrashLedger.Case, at node: SimulatedNode) {
        let command = Command(group: subject.command.group, key: subject.command.key)
        if let remedy = self.poisons[command]?.remedy { return self.apply(remedy, to: subject, at: node) }
        guard let poison = self.poisons[command], !poison.victims.isEmpty else { return }
        let mayLose =
            poison.isLatent
            ? self.world.archive == nil : !poison.hasRun && poison.victims.count == self.world.nodes.count
        if mayLose, poison.isLossAccepted || self.random.chance(2, in: 3) {
            guard self.acceptLoss(of: subject, at: node) else { return }
            if poison.isLatent { self.world.invariants.exemptStates(from: subject.command.index, until: command.key) }
        } else {
            self.report.upgrades += 1
            self.release += 1
            self.poisons[command]?.victims = []
            for node in self.world.nodes { self.restart(node) }
        }
    }

    private func acceptLoss(of subject: CrashLedger.Case, at node: SimulatedNode) -> Bool {
        guard self.tell(.lossAccepted, about: subject, at: node) else { return false }
        self.report.lossesAccepted += 1
        self.poisons[Command(group: subject.command.group, key: subject.command.key)]?.isLossAccepted = true
        return true
    }

    private func apply(_ remedy: Remedy, to subject: CrashLedger.Case, at node: SimulatedNode) {
        let command = Command(group: subject.command.group, key: subject.command.key)
        guard let poison = self.poisons[command] else { return }
        let expectsRetry = poison.victims.isEmpty || !subject.retrying.isEmpty
        if expectsRetry, let treatedAt = poison.treatedAt, self.world.now - treatedAt < Self.patience { return }
        switch remedy {
        case .skip where !poison.hasRun && poison.victims.count == self.world.nodes.count:
            _ = self.acceptLoss(of: subject, at: node)
            return
        case .addMemory, .skip:
            self.poisons[command]?.victims = []
            self.report.awaitedRetries += 1
        case .addMemoryAndRetry, .retryInVain:
            guard self.tell(.retry(subject.halted.map(\.node)), about: subject, at: node) else { return }
            if remedy == .addMemoryAndRetry { self.poisons[command]?.victims = [] }
            self.report.askedRetries += 1
        }
        self.poisons[command]?.remedy = .addMemoryAndRetry
        self.poisons[command]?.treatedAt = self.world.now
    }

    private func tell(_ change: CrashLedger.Change, about subject: CrashLedger.Case, at node: SimulatedNode) -> Bool {
        self.submit(CatalogCommand.halt(subject.command, change).encoded(), to: .system, at: node)
    }

    // MARK: Checks

    func halted(hasMissedSkip: Bool) {
        if hasMissedSkip { self.report.missedSkips += 1 } else { self.report.halts += 1 }
    }

    func checkSkip(of key: CommandKey, in group: GroupID) throws {
        let command = Command(group: group, key: key)
        guard let poison = self.poisons[command], !poison.hasRun || poison.isLossAccepted else {
            throw Violation(.skipsOnlyUnseen, "\(key) of group \(group) is skipped, and a replica had got past it")
        }
        if !poison.isSkipped { self.report.skips += 1 }
        self.poisons[command]?.isSkipped = true
    }

    /// No replica is halted by any node's catalog, and each lists the skipped commands in its quarantine.
    var isSettled: Bool {
        self.world.present.allSatisfy { node in
            guard let core = node.core else { return false }
            let skipped = self.poisons.count { $0.value.isSkipped && !core.table.hasDropped($0.key.group) }
            return core.containment?.openCases.isEmpty == true
                && core.tails.listedTails.count(where: \.isSkippedCommand) >= skipped
        }
    }
}

package struct TrapReport: Sendable, Equatable {
    package var traps = 0
    package var halts = 0
    package var skips = 0
    package var missedSkips = 0
    package var lossesAccepted = 0
    package var upgrades = 0
    /// Those of `traps` that left no note.
    package var kills = 0
    /// The operator has added memory, and left it to the replicas to find out.
    package var awaitedRetries = 0
    package var askedRetries = 0
}
