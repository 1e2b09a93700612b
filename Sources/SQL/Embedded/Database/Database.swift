import CKintsugi
package import Pages
import Platform
package import Replication

/// A database as one node's clients have it: the newest state that this node has applied, and the way to write.
///
/// SQL runs at the client's node, on threads of its clients. A transaction that writes runs on top of those before it, also
/// while their entry is on its way (early lock release), and its client hears of its end once that entry is committed.
/// One entry is on its way at a time; what ends meanwhile goes together into the next.
package final class Database: @unchecked Sendable {
    // @unchecked: every variable is read and written under the monitor's lock.
    let monitor: Monitor
    let log: any DatabaseLog
    /// False for a database that stays empty.
    package var takesWrites: Bool { self.log.takesWrites }
    private let views: DatabaseViews
    private let query: [UInt8]
    let me: Lane.Writer
    /// Bytes of changes in one command.
    let maxCommandBytes: Int
    /// The thread that talks to the log has not ended.
    private var isTalking = true
    /// There may be something to do for the thread that talks to the log.
    let work = Monitor.Condition()

    /// The newest state that this node has applied.
    var published = DatabaseState()
    /// What this node's writers built on it. Means something only in a tenure.
    var draft = Draft()
    /// The lane's tenure that is this process's; nil: another one writes.
    var tenure: UInt64?
    /// One that is not used any more, though the log may not have ended it yet: see `conclude`.
    var givenUpTenure: UInt64?
    /// Grows when what was executed is dropped: a connection that saw any of it is not used again, as SQLite would take its
    /// cache for valid.
    var generation: UInt64 = 0
    /// See `Reservation.Owner`.
    var reservationEpoch: UInt64 = 0
    /// Grows where what was published may have been taken back. The same holds then for connections that have only read.
    private var lineage: UInt64 = 0
    /// Commits say which rows they change: see `KeptTransaction`.
    private var keepsRows = false
    /// Of the transactions that no entry has yet.
    var unsent: [Outcome] = []
    var unsentRows: [UInt8] = []
    /// Until when they may wait for those in line, so as to share an entry with them.
    var gathersUntil = Deadline(nanoseconds: 0)
    /// Of the entry on its way.
    var sent: [Outcome] = []
    /// The last that was executed: who builds on it waits for it.
    var last: Outcome?
    /// Memory was full lately. Transactions then run and commit one at a time, so that a DELETE is not refused along with
    /// another session's INSERT. The first commit after this deadline ends that.
    var isolatesUntil: Deadline?

    /// A command is on its way, or its answer is being dealt with.
    var isBusy = false
    /// A commit whose answer leaves something to find out.
    var unclear: (commit: Commit, answer: Answer)?
    /// Counts entries.
    var lastCommit: UInt64 = 0

    /// Under way, and to follow it.
    private var round: CatchUp?
    private var nextRound: CatchUp?

    /// Those who want to write, first come, first served.
    var line: [Turn] = []
    var turn: Turn?
    /// Transactions that may still begin before the lane goes to a node that waits for it: those that came before it did.
    var allowance: Int?
    /// Transactions that wrote nothing, and ask whether the lane is still this process's: it stays until they know.
    var confirming = 0
    /// Nodes that gave no sign any more, and until when that counts: a process that comes back has a lane of its own.
    var missed: [NodeID: Deadline] = [:]
    /// The last sign of a holder that has since been silent while the log took a command.
    var doubtedPulse: UInt64?
    /// Sessions that listen.
    var listeners: [Int32: @Sendable ([Notices.Notice]?) -> Void] = [:]
    /// Of what was said, how much they have heard.
    private var heard: UInt64 = 0
    /// Numbers of the advisory locks that sessions have, or want.
    var locks: Set<UInt64> = []
    var lastLock: UInt64 = 0
    /// Other processes' locks that sessions here have asked for in vain, by process.
    var unansweredHolders: [Lane.Writer: UnansweredHolder] = [:]
    let locksChanged = Monitor.Condition()
    var lookedAt: Deadline
    /// All that was committed anywhere before this instant is in `published`; nil: nobody has asked yet.
    private var currentAt: Deadline?
    /// Of others about locks, how many were answered.
    var answeredQuestions: UInt64 = 0
    /// Since when somebody has waited for a page that is bad on the disk.
    var damagedSince: Deadline?
    private var renewalDue = Deadline(nanoseconds: 0)
    /// Why nothing is done any more.
    var end: DatabaseError?
    var isStopped: Bool { self.end != nil }

    /// - Parameter scheduler: nil: the system's threads and clock.
    package init(
        _ views: DatabaseViews, log: any DatabaseLog, me: Lane.Writer, maxCommandBytes: Int = 8 << 20,
        scheduler: (any Scheduler)? = nil
    ) {
        self.monitor = Monitor(scheduler: scheduler)
        self.lookedAt = self.monitor.now
        self.maxCommandBytes = maxCommandBytes
        self.views = views
        self.query = views.newQuery()
        self.log = log
        self.me = me
        views.observe(self.query) { [weak self] in self?.publish($0, isFirst: $1) }
        // The thread keeps this object until `stop`.
        let body: @Sendable () -> Void = {
            kintsugi_name_thread("database")
            self.talk()
            self.monitor.locked {
                self.isTalking = false
                self.work.signal()
            }
        }
        if let scheduler {
            scheduler.start(body)
        } else if !startThread(stackBytes: 1 << 20, body) {
            fatalError("no thread can be started")
        }
    }

    /// Ends the thread. Who waits is told that nothing more is known.
    package func stop() {
        self.finish(.stopped)
        self.monitor.locked { while self.isTalking { self.monitor.wait(for: self.work) } }
    }

    /// Whoever waits, or comes later, is told why.
    package func finish(_ reason: DatabaseError) {
        self.views.observe(self.query, nil)
        self.monitor.locked {
            self.end = self.end ?? reason
            if reason == .dropped || reason == .moved {
                // Idle sessions may have this object for days.
                (self.published, self.lineage) = (DatabaseState(), self.lineage + 1)
                self.discard(.refused(reason))
            }
            self.monitor.signalAll()
        }
    }

    /// A node is taken for dead: if it has the lane, its time is over. Nothing is lost by it where that is wrong but the
    /// transactions that it had under way.
    package func misses(_ node: NodeID) {
        self.monitor.locked {
            self.missed[node] = self.monitor.now.advanced(milliseconds: 1000)
            self.work.signal()
        }
    }

    /// Whether the caller is to look for outdated definitions. One session in ten minutes is.
    package func claimRenewal() -> Bool {
        self.monitor.locked {
            guard self.monitor.now >= self.renewalDue else { return false }
            self.renewalDue = self.monitor.now.advanced(milliseconds: 600_000)
            return true
        }
    }

    /// Whether a crash may cut off what is committed from now on.
    package func expectLosses(_ mayLose: Bool) { self.monitor.locked { self.keepsRows = mayLose } }

    /// Takes a state that this node's machine has come to.
    private func publish(_ state: DatabaseState, isFirst: Bool) {
        let listeners = self.monitor.locked {
            defer { self.heard = state.notices.number }
            return state.notices.number == self.heard && !isFirst ? [] : Array(self.listeners.values)
        }
        // A machine that was made anew has applied entries that nobody here saw.
        for hear in listeners { hear(isFirst ? nil : state.notices.last) }
        self.monitor.locked {
            if state.locks.questions != self.answeredQuestions { self.work.signal() }
            if !self.locks.isEmpty { self.locksChanged.signal() }
            let isBreak = isFirst && state.stamp != self.published.stamp
            if self.damagedSince != nil, !state.pages.isDamaged { self.damagedSince = nil }
            let isSame = (state.version, state.stamp) == (self.published.version, self.published.stamp)
            self.published = state
            // Else it would keep an old snapshot's pages on the disk.
            if self.sent.isEmpty, self.unsent.isEmpty, isSame || self.tenure == nil {
                self.draft = Draft(on: state.pages)
            }
            if isBreak {
                self.lineage += 1
                self.discard(.undone)
            }
            self.followLane()
            // The thread watches the lane only where it, or somebody else, is wanted there.
            if !state.lane.waiting.isEmpty || self.tenure == nil && !self.line.isEmpty { self.work.signal() }
            self.offerTurn()
        }
    }

    /// The lane as the state has it. Under the lock.
    func followLane() {
        let holder = self.published.lane.holder
        let tenure = holder?.writer == self.me && holder?.tenure != self.givenUpTenure ? holder?.tenure : nil
        if tenure != self.tenure {
            // What is on its way may have been in time: its answer tells.
            self.discard(.undone)
            self.tenure = tenure
            self.allowance = nil
        }
        if self.published.lane.waiting.isEmpty {
            self.allowance = nil
        } else if self.allowance == nil {
            self.allowance = self.line.count
        }
    }

    /// What was executed and is in no entry never was. Under the lock.
    func discard(_ result: Outcome.Result) {
        self.generation += 1
        self.reservationEpoch += 1
        for outcome in self.unsent { outcome.end(result) }
        self.unsent = []
        self.unsentRows = []
        self.draft = Draft(on: self.published.pages)
        self.last = nil
    }

    /// The next in line may write, if there is anything to write in. Under the lock, after each change of what that needs.
    func offerTurn() {
        if self.mayBegin { self.line.first?.isNext.signal() }
    }

    private var mayBegin: Bool {
        self.tenure != nil && self.turn == nil && self.allowance != 0
            && (self.isolatesUntil == nil || self.sent.isEmpty && self.unsent.isEmpty)
    }
}

/// The right to run one transaction that writes.
package final class Turn: @unchecked Sendable {
    // @unchecked: written under the database's lock, before its owner has it.
    package fileprivate(set) var pages = PageTable()
    fileprivate(set) var sight = Database.Sight()
    fileprivate(set) var keepsRows = false
    /// Numbers that the sequences have to skip before anything else is written.
    fileprivate(set) var forfeited: [SequenceCounter: Int64] = [:]
    let cameAt: Deadline
    fileprivate(set) var tenure: UInt64?
    /// What the transaction builds on.
    fileprivate(set) var last: Outcome?
    fileprivate let isGone: @Sendable () -> Bool
    /// When it is taken from its owner, whose client is gone.
    fileprivate(set) var endsAt = Deadline.never
    /// Why its owner is not to have it.
    private(set) var refusal: DatabaseError?
    fileprivate let isNext = Monitor.Condition()
    /// Of the state that `pages` are; nil where something is on top of it that no state has yet.
    fileprivate var basis: (version: UInt64, stamp: UInt64)?

    fileprivate init(cameAt: Deadline, isGone: @escaping @Sendable () -> Bool) {
        self.cameAt = cameAt
        self.isGone = isGone
    }

    func refuse(_ reason: DatabaseError) {
        self.refusal = reason
        self.isNext.signal()
    }

    /// Nothing was written by anyone since that state.
    func isBased(on state: DatabaseState) -> Bool { self.basis.map { $0 == (state.version, state.stamp) } ?? false }
}

extension Database {
    /// The state now: all that was committed anywhere before this call is in it.
    package func current() throws(DatabaseError) -> View {
        let mine = CatchUp()
        let (round, begins) = self.monitor.locked {
            // The one under way may have begun too early for this call; the next one is for all who come meanwhile.
            if self.round == nil {
                self.round = mine
                return (mine, true)
            }
            self.nextRound = self.nextRound ?? mine
            return (self.nextRound!, false)
        }
        if begins { self.begin(round) }
        return try self.monitor.locked { () throws(DatabaseError) in
            while !round.isOver {
                if let end = self.end { throw end }
                self.monitor.wait(for: round.came)
            }
            // The node may have a copy again, whose states this object is not shown.
            guard let view = round.view, self.end != .moved else { throw self.end ?? .unreachable }
            guard view.state.pages.differing == nil else { throw .damaged }
            return view
        }
    }

    private func catchUp(_ answer: @escaping @Sendable (SpaceAnswer) -> Void) {
        let asked = self.monitor.now
        self.log.catchUp(self.query) { [self] result in
            if case .reply = result { self.monitor.locked { self.currentAt = max(asked, self.currentAt ?? asked) } }
            answer(result)
        }
    }

    /// Milliseconds that `stale` is behind at most. Nil: not known.
    package var staleness: UInt64? {
        self.monitor.locked { self.currentAt.map { (self.monitor.now.nanoseconds - $0.nanoseconds) / 1_000_000 } }
    }

    private func begin(_ round: CatchUp) {
        self.catchUp { [self] result in
            if case .refused(.unknownGroup) = result { self.finish(.dropped) }
            let next = self.monitor.locked {
                // Taken here: the machine may be made anew after this, and publish older states again.
                if case .reply(_) = result { round.view = self.view }
                round.isOver = true
                round.came.signal()
                self.round = self.nextRound
                self.nextRound = nil
                return self.round
            }
            if let next { self.begin(next) }
        }
    }

    /// A question for the newest state, with those who wait for its answer.
    final class CatchUp: @unchecked Sendable {
        // @unchecked: read and written under the database's lock.
        fileprivate var view: View?
        fileprivate var isOver = false
        fileprivate let came = Monitor.Condition()
    }

    /// A committed state to read from.
    package struct View: Sendable {
        package var state: DatabaseState
        var sight: Sight
    }

    /// When a connection saw pages: see `generation` and `lineage`.
    struct Sight: Equatable {
        var generation: UInt64 = 0
        var lineage: UInt64 = 0
    }

    // Under the lock.
    private var sight: Sight { Sight(generation: self.generation, lineage: self.lineage) }
    private var view: View { View(state: self.published, sight: self.sight) }

    /// What this node has, which may be old: but for one that has heard nothing of the database yet, which asks.
    package func stale() throws(DatabaseError) -> View {
        let (view, isDue) = self.monitor.locked {
            let isDue = self.monitor.now >= self.lookedAt.advanced(milliseconds: Self.lookEvery)
            if isDue { self.lookedAt = self.monitor.now }
            return (self.view, isDue)
        }
        guard view.state.version > 0 else { return try self.current() }
        // A machine that was made anew has forgotten whom to show its states.
        if isDue { self.catchUp { _ in } }
        return view
    }

    /// The state that this object was shown last.
    package var latest: View {
        self.monitor.locked { self.view }
    }

    /// Waits for the right to write.
    /// - Parameters:
    ///   - isCancelled: asked whenever something changes; see `wake`.
    ///   - isGone: whether its client is, asked by other threads.
    package func enter(
        until deadline: Deadline, isCancelled: () -> Bool, isGone: @escaping @Sendable () -> Bool = { false }
    ) throws(DatabaseError) -> Turn {
        guard self.log.takesWrites else { throw .readOnly }
        return try self.monitor.locked { () throws(DatabaseError) in
            let mine = Turn(cameAt: self.monitor.now, isGone: isGone)
            self.line.append(mine)
            if self.tenure == nil { self.work.signal() }
            while true {
                let failure: DatabaseError? =
                    if let end = self.end ?? mine.refusal {
                        end
                    } else if isCancelled() {
                        .cancelled
                    } else if self.monitor.now >= deadline {
                        .lockTimeout
                    } else {
                        nil
                    }
                if let failure {
                    self.line.removeAll { $0 === mine }
                    self.offerTurn()
                    throw failure
                }
                if self.mayBegin, self.line.first === mine { break }
                self.monitor.wait(for: mine.isNext, until: deadline)
            }
            self.line.removeFirst()
            if let allowance = self.allowance { self.allowance = allowance - 1 }
            self.turn = mine
            mine.pages = self.draft.pages
            (mine.sight, mine.keepsRows) = (self.sight, self.keepsRows)
            mine.tenure = self.tenure
            mine.last = self.last
            if !self.ownsReservation { mine.forfeited = self.published.reservation.limits }
            if self.sent.isEmpty, self.unsent.isEmpty { mine.basis = (self.published.version, self.published.stamp) }
            return mine
        }
    }

    /// Whether what the transaction built on still stands. An early word: `leave` has the last one.
    package func stands(_ turn: Turn) -> Bool { self.monitor.locked { turn.sight == self.sight } }

    /// Ends a turn, with the pages that its transaction wrote, and returns once its client may hear so. One that wrote nothing waits
    /// too: what it has read may be another's that is still on its way. And no commit shows that it had the lane, so it asks:
    ///
    /// 1. Node 1 has the lane, and is cut off. Node 2 passes it over, and inserts a row.
    /// 2. A client of node 1 updates that row, finds none, and would be told so.
    func end(_ turn: Turn, written: [UInt32: Page], rows: KeptTransaction? = nil) throws(DatabaseError) {
        let rows = turn.keepsRows ? (rows ?? KeptTransaction()).bytes : []
        let outcome =
            written.isEmpty ? try self.leaveConfirmed(turn) : try self.leave(turn, written: written, rows: rows)
        if let outcome { try self.wait(for: outcome) }
    }

    private func leaveConfirmed(_ turn: Turn) throws(DatabaseError) -> Outcome? {
        self.monitor.locked { self.confirming += 1 }
        defer {
            self.monitor.locked {
                self.confirming -= 1
                if self.allowance != nil { self.work.signal() }
            }
        }
        let outcome = try self.leave(turn, written: [:])
        let view = try self.current()
        guard view.state.lane.holder?.tenure == turn.tenure, view.sight.lineage == turn.sight.lineage else {
            throw .undone
        }
        return outcome
    }

    /// Lets the next one write. O(pages).
    /// - Returns: the transaction's own outcome; where it wrote nothing, that of the last one before it.
    func leave(_ turn: Turn, written: [UInt32: Page], rows: [UInt8] = []) throws(DatabaseError) -> Outcome? {
        let (outcome, commit) = try self.monitor.locked { () throws(DatabaseError) -> (Outcome?, Commit?) in
            guard self.turn === turn else { throw .cancelled }
            self.turn = nil
            defer {
                self.offerTurn()
                // The lane may go on to another node.
                if self.allowance != nil { self.work.signal() }
            }
            guard turn.sight == self.sight else { throw .undone }
            guard !written.isEmpty else { return (turn.last, nil) }
            self.draft.add(written)
            let hasRoom = self.unsentRows.count + rows.count <= KeptTransaction.maxEntryBytes
            self.unsentRows += hasRoom ? rows : KeptTransaction().bytes
            let outcome = Outcome()
            let isFirst = self.unsent.isEmpty
            if isFirst { self.gathersUntil = self.monitor.now.advanced(milliseconds: Self.longestGathering) }
            self.unsent.append(outcome)
            self.last = outcome
            let commit = self.nextCommit()
            // The thread sees to it that the time is kept.
            if isFirst, commit == nil, !self.isBusy { self.work.signal() }
            return (outcome, commit)
        }
        // Where all was quiet it goes at once, and no other thread has to wake up for it.
        if let commit { self.send(commit) }
        return outcome
    }

    /// Waits until what was executed is committed, or is known not to be.
    func wait(for outcome: Outcome) throws(DatabaseError) {
        try self.monitor.locked { () throws(DatabaseError) in
            while outcome.result == nil {
                if let end = self.end { throw end == .dropped ? end : .unknown }
                self.monitor.wait(for: outcome.isOver)
            }
            switch outcome.result! {
            case .committed: return
            case .undone: throw .undone
            case .unreachable: throw self.end == .dropped ? .dropped : .unreachable
            case .refused(let reason): throw reason
            case .unknown: throw .unknown
            case .tooLarge: throw .tooLarge
            }
        }
    }

    /// Somebody, here or at another node, waits for the right to write.
    package var isWaitedFor: Bool {
        self.monitor.locked { !self.line.isEmpty || !self.published.lane.waiting.isEmpty }
    }

    /// Lets those who wait look again whether they are cancelled. Who writes for a client that is gone has a second to notice: one
    /// call of a function, as LIKE over megabytes, may take minutes, and nobody else would write meanwhile.
    package func wake() {
        self.monitor.locked {
            for turn in self.line { turn.isNext.signal() }
            guard let turn = self.turn, turn.endsAt == .never, turn.isGone() else { return }
            turn.endsAt = self.monitor.now.advanced(milliseconds: 1000)
            self.work.signal()
        }
    }
}
