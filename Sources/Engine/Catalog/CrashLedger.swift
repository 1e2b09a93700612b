package import Replication

/// The nodes' crashes, and the commands that replicas have halted before (docs/decisions/0065-contained-crashes.md).
package struct CrashLedger: Equatable, Sendable {
    package struct Crash: Equatable, Sendable {
        package var node: NodeID
        package var run: RunMark
        package var time: WallTime
        package var request: Fingerprint?
        package var clientRequest: Fingerprint?
        /// That says something about the node, and nothing about the request. From version 10 on.
        package var lackedMemory = false

        package init(of node: NodeID, _ note: CrashNote) {
            self.node = node
            self.run = note.run
            self.time = note.time
            self.lackedMemory = note.cause != .bug
            // A ban would not help the node, which has to run its log's commands whichever node takes them.
            if self.lackedMemory, note.command != nil { return }
            self.request = note.request
            self.clientRequest = note.clientRequest
        }

        /// For a catalog before version 10, which would ban the request on all nodes.
        package var withoutLackOfMemory: Crash {
            guard self.lackedMemory else { return self }
            var crash = self
            crash.lackedMemory = false
            crash.forgetRequest()
            return crash
        }

        /// The only node that a ban for this crash holds on. Nil if it holds on all.
        package var banningNode: NodeID? { self.lackedMemory ? self.node : nil }

        /// Memory may soon be back, so a ban for its lack is short.
        package var endOfBan: WallTime {
            let length = self.lackedMemory ? CrashLedger.banLengthForMemory : CrashLedger.banLength
            return WallTime(nanoseconds: saturating(self.time.nanoseconds, length))
        }

        fileprivate func repeats(_ other: Crash) -> Bool {
            self.request != nil && self.request == other.request && self.banningNode == other.banningNode
        }

        fileprivate mutating func forgetRequest() {
            self.request = nil
            self.clientRequest = nil
        }

        /// It is over, since the node reports it after its restart.
        func incident(_ summary: [String], reportedAt time: WallTime) -> LegacyRecord {
            var account = LegacyRecord.Account(
                observer: self.node, episode: self.time.nanoseconds, detected: self.time, window: 0)
            account.repair = excess(time.nanoseconds, over: self.time.nanoseconds)
            account.closed = account.repair
            for action in summary { account.note(action: "node \(self.node) \(action)") }
            return LegacyRecord(
                kind: .node, cause: .crashed, node: self.node, run: self.run.run, isPlanned: false, accounts: [account])
        }
    }

    package struct Command: Hashable, Sendable {
        package var group: GroupID
        package var key: CommandKey
        package var point: LogPoint

        package init(_ key: CommandKey, in group: GroupID, at point: LogPoint) {
            self.group = group
            self.key = key
            self.point = point
        }

        package var index: LogIndex { self.point.entry.index }
        /// In the quarantine, once it is skipped.
        package var fileName: String { "\(self.group.rawValue)-\(self.index)-0-\(self.point.offset).tail" }
    }

    /// A replica has halted. It promises not to run the command while this stands.
    package struct Testimony: Equatable, Sendable {
        package var node: NodeID
        /// If it has never got past the command: the `Reach.rosterVersion` of its proof.
        package var proof: UInt64?
        /// It has halted for lack of memory. From version 10 on.
        package var lacksMemory: Bool

        package init(of node: NodeID, proof: UInt64?, lacksMemory: Bool = false) {
            self.node = node
            self.proof = proof
            self.lacksMemory = lacksMemory
        }
    }

    /// Why the group's leader may have the command skipped.
    package enum Permission: UInt8, Sendable {
        /// No replica has got past it, so no client has seen its effect.
        case proved = 1
        case lossAccepted = 2
    }

    package struct Case: Equatable, Sendable {
        package var command: Command
        /// The oldest testimony first.
        package var halted: [Testimony] = []
        /// The nodes that an operator has asked to try the command again. Only the first does, since it may crash. The next
        /// one's turn comes when that is back, and has halted again.
        package var retrying: [NodeID] = []
        package var permission: Permission?
        /// The group's log has the entry that skips it.
        package var isSkipped = false

        package var maySkip: Bool { self.permission != nil || self.isSkipped }
        package var nodesLackingMemory: [NodeID] { self.halted.filter(\.lacksMemory).map(\.node) }
        package func testimony(of node: NodeID) -> Testimony? { self.halted.first { $0.node == node } }
    }

    package enum Change: Equatable, Sendable {
        case halted(Testimony)
        /// The node wants to try the command again.
        case withdrawn(NodeID)
        /// The node's state is past the command.
        case resumed(NodeID)
        case lossAccepted
        case skipped
        /// An operator asks these nodes to try the command again.
        case retry([NodeID])

        /// The programs of earlier versions cannot read it, and so ignore it.
        var feature: Feature {
            switch self {
            case .halted(let testimony): testimony.lacksMemory ? .memoryCrashes : .crashContainment
            case .withdrawn, .resumed, .lossAccepted, .skipped: .crashContainment
            case .retry: .memoryCrashes
            }
        }
    }

    /// The nodes that keep a copy of a group. The version grows whenever one leaves.
    package typealias Holders = (nodes: [NodeID], version: UInt64)

    package static let banLength = Nanoseconds.seconds(3600)
    package static let banLengthForMemory = Nanoseconds.seconds(600)
    /// The catalog keeps this many crashes. The oldest are forgotten.
    static let maxCrashes = 256
    /// The catalog keeps this many halted or skipped commands. The oldest are forgotten.
    static let maxCases = 1000

    /// Both oldest first.
    package private(set) var crashes: [Crash] = []
    package private(set) var cases: [Case] = []

    package init() {}

    init(crashes: [Crash], cases: [Case]) {
        self.crashes = crashes
        self.cases = cases
    }

    package subscript(command: Command) -> Case? { self.cases.first { $0.command == command } }

    /// Also true of one that is too old to be kept.
    package func has(_ crash: Crash) -> Bool {
        self.crashes.contains { $0.node == crash.node && $0.run == crash.run }
            || self.crashes.count == Self.maxCrashes && crash.time <= self.crashes[0].time
    }

    /// For each request that is banned at this time, the last crash on it.
    package func repeatedCrashes(at now: WallTime) -> [Crash] {
        func isRecent(_ crash: Crash, at time: WallTime) -> Bool {
            excess(time.nanoseconds, over: crash.time.nanoseconds) < Self.banLength
        }
        return self.crashes.filter { crash in
            guard crash.request != nil, now < crash.endOfBan else { return false }
            let alike = self.crashes.filter { $0.repeats(crash) && isRecent($0, at: crash.time) }
            return alike.count >= 2 && alike.last == crash
        }
    }

    /// The request of a crash, and the clients' requests that it was made for.
    package func requests(behind crash: Crash) -> [Fingerprint] {
        guard let request = crash.request else { return [] }
        return [request] + self.crashes.filter(crash.repeats).compactMap(\.clientRequest)
    }

    // MARK: Changes

    /// False if it is no news.
    package mutating func add(_ crash: Crash) -> Bool {
        guard !self.has(crash) else { return false }
        self.crashes.insert(crash, at: self.crashes.firstIndex { $0.time > crash.time } ?? self.crashes.count)
        if self.crashes.count > Self.maxCrashes { self.crashes.removeFirst() }
        return true
    }

    /// It takes two new crashes to ban one of these requests again.
    package mutating func liftBans(on requests: [Fingerprint]) {
        for at in self.crashes.indices where self.crashes[at].request.map(requests.contains) == true {
            self.crashes[at].forgetRequest()
        }
    }

    package mutating func apply(_ change: Change, to command: Command, heldBy holders: Holders) {
        var subject = self[command] ?? Case(command: command)
        guard !subject.isSkipped else { return }
        switch change {
        case .halted(let testimony):
            let hasTried = subject.testimony(of: testimony.node) == nil
            if hasTried { subject.retrying.removeAll { $0 == testimony.node } }
            subject.halted = subject.halted.filter { $0.node != testimony.node } + [testimony]
            let isProved = holders.nodes.allSatisfy { subject.testimony(of: $0)?.proof == holders.version }
            if isProved, subject.permission == nil { subject.permission = .proved }
        case .withdrawn(let node): if !subject.maySkip { subject.halted.removeAll { $0.node == node } }
        case .resumed(let node):
            subject.halted.removeAll { $0.node == node }
            subject.retrying.removeAll { $0 == node }
        case .retry(let nodes): subject.retrying = nodes.filter { subject.testimony(of: $0) != nil }
        case .lossAccepted: subject.permission = subject.permission ?? .lossAccepted
        case .skipped: (subject.isSkipped, subject.halted) = (true, [])
        }
        subject.halted.removeAll { !holders.nodes.contains($0.node) }
        subject.retrying = subject.maySkip ? [] : subject.retrying.filter(holders.nodes.contains)
        self.cases.removeAll { $0.command == command }
        if subject.isSkipped || !subject.halted.isEmpty { self.cases.append(subject) }
        if self.cases.count > Self.maxCases { self.cases.remove(at: self.cases.firstIndex(where: \.isSkipped) ?? 0) }
    }
}

extension CatalogMachine {
    package func holders(of group: GroupID) -> CrashLedger.Holders {
        self.spaces[group]?.placement.map { ($0.holders, $0.version) }
            ?? (self.register.nodes.map(\.node), self.register.version)
    }

    /// For each ban that holds on some node: the last crash behind it, and that crash's incident.
    package func banningCrashes(at now: WallTime) -> [(crash: CrashLedger.Crash, incident: UInt64)] {
        self.crashes.repeatedCrashes(at: now).map { ($0, self.incident(of: $0)) }
    }

    package func bans(on node: NodeID, at now: WallTime) -> [Ban] {
        var bans: [Ban] = []
        for (crash, incident) in self.banningCrashes(at: now) where crash.banningNode ?? node == node {
            let cause =
                crash.lackedMemory
                ? "node \(node) has run out of memory twice on this request, and refuses it for ten minutes"
                : "this request has crashed a node twice, and is refused for an hour"
            bans += self.crashes.requests(behind: crash).map {
                Ban(on: $0, until: crash.endOfBan, reason: "\(cause): see incident \(incident)")
            }
        }
        return bans
    }
}
