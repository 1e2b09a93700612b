import Platform
import PostgresAccess
import PostgresFailover
import PostgresRelay
import Replication
import Synchronization

/// Holds the primary's replies until the quorum has all the WAL that they could depend on, and the group has confirmed the term
/// (rules 5 and 6). It lasts for one term.
final class CommitGate: @unchecked Sendable {
    // @unchecked: `session` is used only by the thread that runs the current round.

    /// A round asks both questions once, for all replies that were waiting when it began.
    private struct Rounds {
        var begun = 0
        var ended = 0
        /// What the last one found. Nil if the term was not confirmed.
        var flushed: LSN?
    }

    private struct State {
        var primacy: Primacy
        var isOpen = true
        var sessions = 0
        /// For which a reply has waited in vain.
        var unmet: LSN?
        /// Of each standby: counts its connections, as only the latest speaks for it.
        var streams: [Int: Int] = [:]
        var refusedUntil: [Int: Instant] = [:]
        var progress: (lsn: [Int: LSN], count: Int) = ([:], 0)
    }

    /// For how long a reply waits while no standby makes progress.
    static let timeout = Nanoseconds.seconds(10)
    /// Long enough for the checkpoint that deletes a straggler's WAL.
    private static let stragglerPause = Nanoseconds.seconds(30)

    let term: Int
    private let space: PostgresSpace
    private let session: AdminSession
    private let flushedFunction: Int32
    private let rounds = Watched(Rounds())
    private let state: Watched<State>
    private let isRefusingGrowth = Atomic(false)
    private let hasCancelled = Atomic(false)

    init(_ primacy: Primacy, _ space: PostgresSpace, _ session: AdminSession) throws {
        let row = try session.run("SELECT 'pg_current_wal_flush_lsn'::regproc::oid")
        self.term = primacy.term
        self.space = space
        self.session = session
        self.flushedFunction = row.first.flatMap { Int32($0) } ?? 0
        self.state = Watched(State(primacy: primacy))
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
    }

    /// Gives the open transactions a second to end, then closes.
    func drain() {
        self.state.wait(atMost: .seconds(1)) { $0.sessions == 0 ? true : nil }
        self.close()
    }

    func next(_ record: FailoverRecord, in surroundings: Surroundings) -> FailoverCommand? {
        self.state.change { $0.primacy.next(record, in: surroundings, now: .now) }
    }

    var acknowledged: WALPosition? { self.state.quietly { $0.primacy.acknowledged } }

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
        self.hasCancelled.store(hasCancelled, ordering: .relaxed)
    }

    // MARK: Replies

    /// Relays a session whose startup packet has passed.
    func run(_ session: Relay) {
        var growth = GrowthGuard()
        var hints = RefusalHints(allowsRoles: self.space.record.specification?.rolesRule == true)
        var guarded = session
        guarded.onRequest = { bytes in
            self.space.roles.catchUpWithAccounts(self.space)
            try session.onRequest(&bytes)
            bytes = try growth.clientSent(bytes, isRefusing: self.isRefusingGrowth.load(ordering: .relaxed))
        }
        guarded.onReply = { bytes in
            // The reply may be held for longer than the node remembers.
            let hasCancelled = self.hasCancelled.load(ordering: .relaxed)
            try session.onReply(&bytes)
            bytes = try hints.serverSent(growth.serverSent(bytes, hasCancelled: hasCancelled))
        }
        self.state.quietly { $0.sessions += 1 }
        guarded.run()
        self.state.change { $0.sessions -= 1 }
    }

    /// Returns when all that PostgreSQL has said so far may be passed on.
    ///
    /// - Parameter allowsLag: false waits for the whole quorum under `primary-backup` too, as the archive does.
    func hold(allowsLag: Bool = true) throws {
        guard let lsn = self.flushedInConfirmedTerm() else { throw Failure("the term was not confirmed") }
        func mayPass(_ primacy: inout Primacy) -> Bool { allowsLag ? primacy.release(lsn) : primacy.mayArchive(lsn) }
        var progress: Int?
        while case let current = self.state.quietly({ $0.progress.count }), current != progress {
            progress = current
            switch self.state.wait(
                atMost: Self.timeout, for: { !$0.isOpen ? false : mayPass(&$0.primacy) ? true : nil })
            {
            case true?: return
            case false?: throw Failure("this node is no longer the primary")
            case nil: continue
            }
        }
        self.state.quietly { $0.unmet = lsn }
        throw Failure("too few standbys answer")
    }

    /// Whether no failover can take back the WAL up to there.
    func mayArchive(_ lsn: LSN, within limit: Nanoseconds) -> Bool {
        self.state.wait(atMost: limit) { !$0.isOpen ? false : $0.primacy.mayArchive(lsn) ? true : nil } ?? false
    }

    private func flushedInConfirmedTerm() -> LSN? {
        let round = self.rounds.quietly { $0.begun + 1 }
        let isMine = self.rounds.wait(atMost: 4 * Self.timeout) { rounds -> Bool? in
            if rounds.ended >= round { return false }
            guard rounds.begun == rounds.ended else { return nil }
            rounds.begun = round
            return true
        }
        guard let isMine else { return nil }
        guard isMine else { return self.rounds.value.flushed }
        let isConfirmed = self.space.confirm(self.term)
        var flushed = self.isOpen ? try? self.session.call(self.flushedFunction) : nil
        if flushed == nil { self.close() } else if !isConfirmed() { flushed = nil }
        self.rounds.change { ($0.ended, $0.flushed) = (round, flushed) }
        return flushed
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
            try stream.standbySent(bytes)
            guard stream.isOnTimeline, let status = stream.status else { return }
            self.acknowledge(node, number, status.flushed, status.replayed)
        }
        relay.run()
        self.state.quietly { if $0.streams[node] == number { $0.primacy.standbyLeft(node) } }
        self.space.attention.raise()
    }

    private func acknowledge(_ node: Int, _ stream: Int?, _ flushed: LSN, _ replayed: LSN) {
        let mayChangeQuorum = self.state.change { state in
            guard state.streams[node] == stream else { return false }
            defer { state.primacy.standby(node, flushed: flushed, replayed: replayed) }
            if state.progress.lsn.updateValue(flushed, forKey: node) != flushed { state.progress.count += 1 }
            return state.primacy.isChanging || !state.primacy.counts(node)
        }
        if mayChangeQuorum { self.space.attention.raise() }
    }
}
