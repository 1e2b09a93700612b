import Locking
import Platform
import PostgresFailover
import PostgresRelay
import Replication
import Synchronization

/// Holds the primary's replies until the quorum has all the WAL that they could depend on, and the group has confirmed the term
/// (rules 5 and 6). It lasts for one term, and its `GateLoop` moves the bytes.
final class CommitGate: Sendable {
    /// How much of the flushed WAL `hold` waits for.
    enum Extent {
        /// As a reply does.
        case visible
        /// All but the lag that `primary-backup` allows.
        case flushed
        /// All, as the archive does.
        case irrevocable
    }

    private struct State {
        var primacy: Primacy
        var invisible = InvisibleWAL(at: 0)
        var isReadingWAL = false
        var isOpen = true
        var sessions = 0
        /// For which a reply has waited in vain.
        var unmet: LSN?
        /// Of each standby: counts its connections, as only the latest speaks for it.
        var streams: [Int: Int] = [:]
        var refusedUntil: [Int: Instant] = [:]
        var flushed: [Int: LSN] = [:]
        /// Counts their changes, and the standbys' notices that they wait for their disks.
        var progress = 0
        var silence = Stagnation<Int>()
        /// For how long there has been no progress, as of the loop's last look.
        var silenceLength: Nanoseconds = 0
        /// Of the record that `primacy` follows.
        var revision = 0
    }

    /// A reply waits for 10 s while no standby makes progress. Then its session ends with `08007`, because the outcome
    /// is unknown. A change stream waits in two steps (see `hold`), and so for up to 20 s.
    static let timeout = Nanoseconds.seconds(10)
    static let closed = Failure("this node is no longer the primary")
    static let stalled = Failure("too few standbys answer")
    /// When the open transactions have had their time, a handover goes on once no session has left for so long. The clients'
    /// nodes end late transactions themselves, so this passes only if one of those nodes is stalled, or older than 0.10.0.
    private static let moveTimeout = Nanoseconds.seconds(2)
    /// Long enough for the checkpoint that deletes a straggler's WAL.
    private static let stragglerPause = Nanoseconds.seconds(30)
    /// Less WAL is not worth reading.
    private static let minBacklog: LSN = 256 << 10

    let term: Int
    let requestHolds = RequestHolds()
    private let space: PostgresSpace
    private let inbox: Inbox<GateLoop.Message>
    private let state: Locked<State>
    private let isRefusingGrowth = Atomic(false)
    private let hasCancelledStatements = Atomic(false)

    /// It must be closed, or its thread stays.
    init(_ primacy: Primacy, _ space: PostgresSpace, _ session: AdminSession) throws {
        self.term = primacy.term
        self.space = space
        self.inbox = try Inbox()
        self.state = Locked(State(primacy: primacy))
        do {
            let loop = try GateLoop(self, space, self.inbox, session)
            let thread = JoinableThread()
            thread.start(name: "pg-gate") { loop.run() }
            thread.detach()
        } catch {
            _ = self.inbox.close()
            throw error
        }
    }

    var isOpen: Bool { self.state.quietly { $0.isOpen } }

    /// From a reply's timeout until the quorum has what it waited for.
    var isStalled: Bool {
        self.state.quietly { state in
            if let lsn = state.unmet, state.primacy.release(lsn) { state.unmet = nil }
            return state.unmet != nil
        }
    }

    func close() {
        self.state.change { $0.isOpen = false }
        self.space.shared.change { if $0.gate === self { $0.gate = nil } }
        self.space.attention.raise()
        self.inbox.post(.look)
    }

    /// Gives the open transactions their time to end, and the sessions theirs to move. Then it closes.
    func drain() {
        self.inbox.post(.look)
        let record = self.space.record
        let moveTimeout = record.successor == nil ? 0 : Self.moveTimeout
        var deadline = Instant.now + record.sessionPolicy.handoverWait + moveTimeout
        var fewest = self.state.quietly { $0.sessions }
        while fewest > 0, case let now = Instant.now, now < deadline {
            guard let left = self.state.wait(atMost: deadline - now, for: { $0.sessions < fewest ? $0.sessions : nil })
            else { break }
            fewest = left
            deadline = max(deadline, .now + moveTimeout)
        }
        self.close()
    }

    func next(_ record: FailoverRecord, in surroundings: Surroundings) -> FailoverCommand? {
        var isNews = false
        defer { if isNews { self.inbox.post(.look) } }
        return self.state.change { state in
            // A quorum that was to come may be given up without a change of the record.
            isNews = state.revision != record.revision || state.primacy.isChanging
            state.revision = record.revision
            return state.primacy.next(record, in: surroundings, now: .now)
        }
    }

    var acknowledged: WALPosition? { self.state.quietly { $0.primacy.acknowledged } }
    var exposed: WALPosition? { self.state.quietly { $0.primacy.exposed } }

    func lags(behind end: LSN) -> [Int: CopyReport.Lag] { self.state.quietly { $0.primacy.lags(behind: end) } }

    /// Disconnects them for a while, which frees the WAL that they hold.
    func dropStragglers(beyond lag: LSN) -> [Int] {
        self.state.quietly { state in
            let nodes = state.primacy.stragglers(beyond: lag)
            for node in nodes { state.refusedUntil[node] = .now + Self.stragglerPause }
            return nodes
        }
    }

    /// See `GrowthGuard`.
    func setGrowth(isRefused: Bool, hasCancelled: Bool) {
        self.isRefusingGrowth.store(isRefused, ordering: .relaxed)
        self.hasCancelledStatements.store(hasCancelled, ordering: .relaxed)
    }

    var refusesGrowth: Bool { self.isRefusingGrowth.load(ordering: .relaxed) }
    var hasCancelled: Bool { self.hasCancelledStatements.load(ordering: .relaxed) }

    // MARK: Sessions

    /// One client's use of this primary, from before its login. A handover waits until all have been left.
    final class Seat {
        let gate: CommitGate
        let filter: SessionFilter
        private var isTaken = true

        init(at gate: CommitGate) {
            self.gate = gate
            self.filter = SessionFilter(gate, gate.space)
            gate.state.quietly { $0.sessions += 1 }
        }

        deinit { self.leave() }

        /// Relays a session whose startup packet has passed, and holds its replies. Its closures must not block.
        func run(_ session: Relay) { self.gate.runInLoop(GatedRelay(session, filter: self.filter)) }

        func leave() { if exchange(&self.isTaken, with: false) { self.gate.state.change { $0.sessions -= 1 } } }
    }

    /// Relays on the caller's thread, for a session whose `onReply` calls `hold`.
    func run(blocking session: Relay) {
        let seat = Seat(at: self)
        defer { seat.leave() }
        let filter = seat.filter
        var filtered = session
        filtered.onRequest = { bytes in
            filter.awaitPassage()
            // The session may put in statements of its own, which a full disk must not stop.
            try filter.clientSent(&bytes)
            try session.onRequest(&bytes)
        }
        filtered.onReply = { bytes in
            try filter.serverSent(&bytes)
            try session.onReply(&bytes)
        }
        filtered.run()
    }

    private func runInLoop(_ relay: GatedRelay) {
        guard self.inbox.post(.adopt(relay)) else { return }
        relay.sleep { self.inbox.post(.resume(relay)) }
    }

    // MARK: Replies

    /// Returns when all that PostgreSQL has said so far may be passed on.
    func hold(for extent: Extent = .flushed) throws {
        let waiter = GateLoop.Waiter(nil)
        guard self.inbox.post(.hold(waiter)) else { throw Self.closed }
        var outcome: Result<LSN, Failure>?
        // The loop answers each: it has the timeouts.
        while outcome == nil { outcome = waiter.wait(atMost: Self.timeout) { $0 } }
        guard let lsn = try outcome?.get(), extent != .visible else { return }
        while !self.wait(atMost: Self.timeout, until: { extent == .flushed ? $0.release(lsn) : $0.mayArchive(lsn) }) {
            guard self.isOpen else { throw Self.closed }
            guard !self.givesUp(on: lsn) else { throw Self.stalled }
        }
    }

    func release(_ queue: inout ReplyQueue) {
        self.state.quietly { state in
            if state.isOpen { queue.release { state.primacy.release(state.invisible.needed(for: $0)) } }
        }
    }

    /// Finds out how much of their WAL the held replies can do without. A thread of its own reads it, as the disk may hang.
    func readBacklog(for awaited: ClosedRange<LSN>) {
        let known = self.state.quietly { state -> InvisibleWAL? in
            guard !state.isReadingWAL, !state.invisible.reaches(awaited.lowerBound) else { return nil }
            state.isReadingWAL = !state.primacy.quorumHas(awaited.lowerBound - min(awaited.lowerBound, Self.minBacklog))
            return state.isReadingWAL ? state.primacy.resuming(state.invisible) : nil
        }
        guard let known else { return }
        self.space.node.startThread("pg-backlog") {
            var stretch = known
            var reader = self.space.directory.reader(
                at: known.next, limit: awaited.upperBound, timeline: self.term, ancestors: [])
            stretch.advance(to: awaited) { self.isOpen ? reader.readVisibility() : .unreadable }
            self.state.quietly {
                $0.invisible = stretch
                $0.isReadingWAL = false
            }
            if stretch.reaches(awaited.lowerBound) { self.inbox.post(.look) }
        }
    }

    /// Returns for how long no standby has made progress. The loop calls it at each look.
    func measureSilence(workTime: Instant) -> Nanoseconds {
        self.state.quietly { state in
            state.silenceLength = state.silence.note(state.progress, now: workTime)
            return state.silenceLength
        }
    }

    /// The quorum lacks WAL before that position, but is receiving some.
    func isCatchingUp(to lsn: LSN) -> Bool {
        self.state.quietly { !$0.primacy.quorumHas(lsn) && $0.silenceLength < Self.timeout }
    }

    /// For a reply that has waited for `timeout`: whether no standby has made progress meanwhile. The gate is then stalled.
    func givesUp(on lsn: LSN) -> Bool {
        self.state.quietly { state in
            guard state.silenceLength >= Self.timeout else { return false }
            state.unmet = lsn
            return true
        }
    }

    /// Whether no failover can take back the WAL up to there.
    func mayArchive(_ lsn: LSN, within limit: Nanoseconds) -> Bool {
        self.wait(atMost: limit) { $0.mayArchive(lsn) }
    }

    private func wait(atMost limit: Nanoseconds, until isMet: (inout Primacy) -> Bool) -> Bool {
        self.state.wait(atMost: limit) { !$0.isOpen ? false : isMet(&$0.primacy) ? true : nil } ?? false
    }

    // MARK: Standbys

    /// Relays a standby's replication connection, and reads its acknowledgements as they pass.
    func stream(to node: Int, _ relay: Relay) throws {
        func isRefused() -> Bool { self.state.quietly { $0.refusedUntil[node].map { .now < $0 } ?? false } }
        // It would try again at once.
        if isRefused() { self.state.wait(atMost: .seconds(1)) { $0.isOpen ? nil : true } }
        guard !isRefused() else { return }
        if self.space.record.specification?.syncsSlots == true {
            try self.space.slots.provide(for: node, at: self.space)
        }
        try relay.passStartupPacket()
        let number = self.state.quietly {
            $0.streams[node, default: 0] += 1
            return $0.streams[node]
        }
        var relay = relay
        var stream = ReplicationStream(term: self.term)
        relay.onRequest = { bytes in
            guard !isRefused() else { throw Failure("the standby holds too much WAL") }
            let notices = stream.diskNotices
            try stream.standbySent(bytes)
            if stream.diskNotices > notices { self.state.quietly { $0.progress += 1 } }
            guard stream.isOnTimeline, let status = stream.status else { return }
            self.acknowledge(node, number, status.flushed, status.replayed)
        }
        self.runInLoop(GatedRelay(relay, filter: nil))
        self.state.quietly { if $0.streams[node] == number { $0.primacy.standbyLeft(node) } }
        self.space.attention.raise()
    }

    private func acknowledge(_ node: Int, _ stream: Int?, _ flushed: LSN, _ replayed: LSN) {
        let mayChangeQuorum = self.state.change { state in
            guard state.streams[node] == stream else { return false }
            defer { state.primacy.standby(node, flushed: flushed, replayed: replayed) }
            if state.flushed.updateValue(flushed, forKey: node) != flushed { state.progress += 1 }
            return state.primacy.isChanging || !state.primacy.counts(node)
        }
        if mayChangeQuorum { self.space.attention.raise() }
    }
}
