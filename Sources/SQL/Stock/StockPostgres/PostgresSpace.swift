import Locking
import Logging
import Node
import Platform
import PostgresFailover
import PostgresRelay
import Replication

/// One space at one node, as its threads share it.
final class PostgresSpace: Sendable {
    struct Shared {
        // From the core loop.
        var record = FailoverRecord()
        var view = ClusterOutlook()
        var isStopping = false
        var isEnded = false
        var isDropped = false

        /// While this node is the primary.
        var gate: CommitGate?
        /// The agent has stopped the server for good.
        var hasLeft = false
        var isConfiguring = false
        /// An `UpgradeCheck` has the staging directory.
        var isChecking = false
        /// Nil unless a clone is under way.
        var clonedBytes: Int?
        /// Of the `PlannedHandover` that this node is preparing.
        var plannedSuccessor: Int?
        var scrubs = (asked: 0, done: 0)
        /// A finding that the agent has not taken yet.
        var verdict: PageScrubber.Verdict?
        var damage = (found: 0, repaired: 0)
        /// Of this node's copy, at the agent's last look.
        var tableBytes = 0
        var slots = SlotKeeper.Survey()
        /// Consumers' replication connections.
        var streams = 0
        var isRestoring = false
        /// Nil unless a `YieldingDump` has given way since the last complete dump. No statement has waited for these.
        var quietTables: Set<DumpTable>?
        /// A client has read from this node's standby since it was last fenced.
        var hasStandbyClients = false

        // For `Triage`.
        var room = Room.ample
        var probes = 0
        /// The one that is under way.
        var probe: (began: Instant, lastSuccess: Instant)?
        var isHung = false
        /// As a standby.
        var flushed: LSN = 0
        /// What the `HealthProbe` tests. Nil while no server takes logins.
        var probed: HealthProbe.Subject?
        /// The run of the server that hangs, although its disk answers.
        var hungRun: Int?

        // For the `DiskSampler`, and from it.
        var serverProcess: Int32?
        var isProbingDisk = false
        var diskWait = DiskWait()

        /// Whether that node is the primary, and a standby can take over.
        func canHandOver(from node: Int) -> Bool {
            self.record.primary == node && self.record.phase == .serving
                && (self.record.successor != nil || !self.record.successors(in: self.view.surroundings).isEmpty)
                && self.view.surroundings.available.count > 1
        }

        /// The node's log finds the disk unhealthy, and not just because the copy has lately kept it busy.
        var needsSoundDisk: Bool {
            !self.view.isDiskWell && self.diskWait.saturatedAt.map { .now - $0 >= Triage.hangTimeout } ?? true
        }
    }

    let group: GroupID
    let name: String
    let node: NodeLink
    let directory: CopyDirectory
    let logger: Logger
    let shared = Locked(Shared())
    let feed = WALFeed()
    let roles = RoleKeeper()
    let slots = SlotKeeper()
    let handovers = HandoverWatch()
    /// Wakes the agent.
    let attention = Signal()

    init(_ group: GroupID, name: String, _ node: NodeLink) {
        self.group = group
        self.name = name
        self.node = node
        self.directory = CopyDirectory(of: group, in: node.directory, gauge: node.context.gauge)
        var logger = node.context.logger
        logger[metadataKey: "space"] = "\(name)"
        self.logger = logger
    }

    var isEnded: Bool { self.shared.quietly { $0.isEnded } }
    func hasLost(_ node: Int) -> Bool { self.shared.quietly { $0.view.lost.contains(node) } }

    func gate(of term: Int) -> CommitGate? { self.shared.quietly { $0.gate?.term == term ? $0.gate : nil } }

    // MARK: The group

    /// Returns whether it took effect, or nil if that is unknown. After an answer, `record` includes the command.
    @discardableResult
    func propose(_ command: FailoverCommand) -> Bool? {
        let (bytes, answer) = (FailoverMachine.encode(command), Locked<SpaceAnswer?>(nil))
        self.node.onCoreLoop { service in
            service.host.gateway.write(bytes, to: self.group) { outcome in
                service.refresh(self)
                answer.change { $0 = outcome }
            }
        }
        return self.reply(answer).map { $0 == [1] }
    }

    /// Starts a read through the group's leader. The result waits for it, and tells whether the term still held.
    func confirm(_ term: Int, _ keepWaiting: @escaping KeepWaiting = { true }) -> () -> Bool {
        let answer = Locked<SpaceAnswer?>(nil)
        self.node.onCoreLoop { $0.host.gateway.read([], in: self.group) { outcome in answer.change { $0 = outcome } } }
        return { self.reply(answer, keepWaiting) == FailoverMachine.reply(forTerm: term) }
    }

    private func reply(_ answer: Locked<SpaceAnswer?>, _ keepWaiting: KeepWaiting = { true }) -> [UInt8]? {
        repeat {
            guard let outcome = answer.wait(atMost: .milliseconds(100), for: { $0 }) else { continue }
            return outcome.bytes
        } while !self.isEnded && keepWaiting()
        return nil
    }

    // MARK: The servers

    /// To the primary. If that is this node, the caller has to use the gate itself.
    func connect(_ purpose: TunnelRequest.Purpose, _ record: FailoverRecord, as user: RoutedUser? = nil) throws -> Wire
    {
        let isLocal = record.primary == self.node.me && purpose != .archive && purpose != .changes
        guard !isLocal else { return try self.directory.connect() }
        var request = self.request(purpose, record)
        request.user = user
        return try self.dial(record.primary, request, record)
    }

    func request(_ purpose: TunnelRequest.Purpose, _ record: FailoverRecord) -> TunnelRequest {
        TunnelRequest(space: self.group.rawValue, term: record.term, node: self.node.me, purpose: purpose)
    }

    func dial(_ node: Int, _ request: TunnelRequest, _ record: FailoverRecord) throws -> Wire {
        let peer = record.nodes[node] ?? CopyReport()
        return try self.node.port.dial((peer.host, peer.port), request) { self.isIn(record.term) }
    }

    /// Whether this node's server follows that term's primary, and takes logins.
    func isStandby(in term: Int) -> Bool {
        self.shared.quietly {
            $0.record.term == term && $0.record.phase == .serving && $0.record.primary != self.node.me
                && $0.record.isInService(self.node.me) && $0.probed != nil
        }
    }

    /// For a client's session, which must pass no request once the term has ended: the server may then be promoted.
    func connectToStandby(in term: Int) throws -> Wire {
        guard self.isStandby(in: term) else { throw Failure("this node has no standby in service") }
        self.shared.quietly { $0.hasStandbyClients = true }
        return try self.directory.connect()
    }
}

extension SpaceAnswer {
    /// Nil unless the group has replied.
    var bytes: [UInt8]? { if case .reply(let bytes) = self { bytes } else { nil } }
}
