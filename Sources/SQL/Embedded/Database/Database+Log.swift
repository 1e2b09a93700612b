import Formats
import Pages
import Platform
import Replication

/// What goes to the log: one command at a time, so the order of all that one process does is plain. A thread asks for the lane
/// and hands it on; what was executed is sent by whoever finds nothing on its way.
extension Database {
    private enum Step {
        case ask
        case commit(Commit)
        case conclude(Commit, Answer)
        case release(tenure: UInt64)
        case releaseReserved(tenure: UInt64)
        case keep(tenure: UInt64)
        case seize(tenure: UInt64)
        /// Says which advisory locks are left, as somebody waits for one.
        case tellLocks(AdvisoryLocks.Command)
        case look
        case stop
    }

    /// Transactions that go together into one entry.
    struct Commit {
        fileprivate var tenure: UInt64
        /// Commits of the tenure before it.
        fileprivate var before: UInt64
        fileprivate var stamp: UInt64
        /// See `Database.generation`.
        fileprivate var generation: UInt64
        fileprivate var number: UInt64
        fileprivate var seal: Draft.Seal
        fileprivate var rows: [UInt8]
        /// The lane goes on with it.
        fileprivate var releases: Bool
        /// Of its only transaction. Among several, none can be blamed for a crash.
        fileprivate var sender: Sender?
    }

    /// A holder that others wait for gives a sign this often. After `patience` without one, a waiter asks again, which shows that
    /// the log is not what stalls. After `patience` more, the holder is passed over. That costs no more than the transactions it
    /// had under way: a commit of a tenure that is over changes nothing.
    private static let signEvery = 100
    private static let patience = 200
    /// A process whose sessions have advisory locks, or listen, makes sure this often that it is shown the newest states.
    static let lookEvery = 1000
    /// Milliseconds that a transaction waits for others at most: see `isGathering`.
    static let longestGathering = 4
    /// In milliseconds: see `isolatesUntil`.
    private static let isolationTime = 10_000

    func talk() {
        while true {
            switch self.next() {
            case .stop: return
            case .commit(let commit): self.send(commit)
            case .conclude(let commit, let answer): self.conclude(commit, answer)
            case .ask: self.say(.ask, tenure: 0)
            case .release(let tenure): self.say(.release, tenure: tenure)
            case .releaseReserved(let tenure): self.say(.releaseReserved, tenure: tenure)
            case .keep(let tenure): self.say(.keep, tenure: tenure)
            case .seize(let tenure): self.say(.seize, tenure: tenure)
            case .look: _ = try? self.current()
            case .tellLocks(let left): self.say(.lock, tenure: 0, changes: left.bytes)
            }
        }
    }

    private func next() -> Step {
        self.monitor.locked {
            var pulse = self.published.lane.pulse
            var since = self.monitor.now
            while true {
                if self.isStopped { return .stop }
                if let (commit, answer) = self.unclear {
                    self.unclear = nil
                    return .conclude(commit, answer)
                }
                if let turn = self.turn, turn.endsAt != .never, self.monitor.now >= turn.endsAt {
                    // What it has written is its own until it leaves.
                    self.reservationEpoch += 1
                    self.turn = nil
                    self.offerTurn()
                }
                if let commit = self.nextCommit() { return .commit(commit) }
                let lane = self.published.lane
                if lane.pulse != pulse {
                    pulse = lane.pulse
                    since = self.monitor.now
                }
                var deadline = Deadline.never
                var step: Step?
                let questions = self.published.locks.questions
                if questions != self.answeredQuestions, !self.isBusy {
                    self.answeredQuestions = questions
                    if self.published.locks.holdsAny(self.me) {
                        self.isBusy = true
                        return .tellLocks(.left(self.locks.sorted(), through: self.lastLock))
                    }
                }
                if !self.locks.isEmpty || !self.listeners.isEmpty {
                    // A machine that was made anew has forgotten whom to show its states.
                    deadline = self.lookedAt.advanced(milliseconds: Self.lookEvery)
                    if self.monitor.now >= deadline {
                        self.lookedAt = self.monitor.now
                        return .look
                    }
                }
                if let tenure = self.tenure {
                    if !lane.waiting.isEmpty {
                        deadline = min(deadline, since.advanced(milliseconds: Self.signEvery))
                        let isDue = self.monitor.now >= since.advanced(milliseconds: Self.signEvery)
                        let release: Step =
                            self.ownsReservation ? .releaseReserved(tenure: tenure) : .release(tenure: tenure)
                        step = self.isLaneFree ? release : isDue ? .keep(tenure: tenure) : nil
                    }
                } else if let holder = lane.holder, holder.writer == self.me {
                    if !self.line.isEmpty || !lane.waiting.isEmpty { step = .release(tenure: holder.tenure) }
                } else if !self.line.isEmpty {
                    deadline = min(deadline, since.advanced(milliseconds: Self.patience))
                    if !lane.waiting.contains(self.me) {
                        step = .ask
                    } else if let holder = lane.holder {
                        let isSilent = self.monitor.now >= since.advanced(milliseconds: Self.patience)
                        let isMissed = self.missed[holder.writer.node].map { self.monitor.now < $0 } ?? false
                        if isMissed || isSilent && self.doubtedPulse == pulse {
                            step = .seize(tenure: holder.tenure)
                        } else if isSilent, !self.isBusy {
                            step = .ask
                            self.doubtedPulse = pulse
                        }
                    }
                }
                // Not `isGathering`: its time may have ended since `nextCommit` looked, and nobody would wake this thread.
                if !self.unsent.isEmpty { deadline = min(deadline, self.gathersUntil) }
                if let step, !self.isBusy {
                    self.isBusy = true
                    // No transaction may rely on the reservation while its end is on the way.
                    if case .releaseReserved = step { self.allowance = 0 }
                    return step
                }
                self.monitor.wait(
                    for: self.work, until: min(self.isBusy ? .never : deadline, self.turn?.endsAt ?? .never))
            }
        }
    }

    /// Another node waits for the lane, and has its turn now. Under the lock.
    private var isLaneFree: Bool {
        !self.published.lane.waiting.isEmpty && self.turn == nil && self.confirming == 0
            && (self.allowance == 0 || self.line.isEmpty)
    }

    /// The command is over, and the next one may go. Under the lock.
    private func finishCommand() {
        self.isBusy = false
        if !self.unsent.isEmpty || self.allowance != nil || self.tenure == nil { self.work.signal() }
    }

    // MARK: Commits

    /// More transactions are about to be executed than wait for the next entry, which waits for them a moment (group commit).
    /// An entry for each would take the processors from the one that has the lane, and so from all. The second half of a crowd
    /// runs while the first is on its way. Not where another node waits: the lane leaves after all that was executed. Under the
    /// lock.
    private var isGathering: Bool {
        !self.unsent.isEmpty && self.line.count > self.unsent.count && !self.isLaneFree
            && self.isolatesUntil == nil && self.monitor.now < self.gathersUntil
    }

    /// What was executed and is not on its way, if nothing else is: whoever gets it has to `send` it. Under the lock.
    func nextCommit() -> Commit? {
        guard let tenure = self.tenure, !self.isBusy, !self.unsent.isEmpty, !self.isGathering else { return nil }
        self.isBusy = true
        self.sent = self.unsent
        self.unsent = []
        let releases = self.isLaneFree && !self.ownsReservation
        if releases { self.allowance = 0 }
        self.lastCommit += 1
        defer { self.unsentRows = [] }
        return Commit(
            tenure: tenure, before: self.published.lane.holder?.commits ?? 0, stamp: self.published.stamp,
            generation: self.generation,
            number: self.lastCommit,
            seal: self.draft.seal(), rows: self.unsentRows, releases: releases,
            sender: self.sent.count == 1 ? self.sent[0].sender : nil)
    }

    /// Returns once it is on its way.
    func send(_ commit: Commit) { Sender.acting(for: commit.sender) { self.write(commit) } }

    private func write(_ commit: Commit) {
        var basis = DatabaseCommand.Basis(commits: commit.before, id: commit.number, stamp: commit.stamp)
        let last = commit.seal.encode(size: self.maxCommandBytes) { changes in
            let answer = self.ask(.part, tenure: commit.tenure, basis: basis, changes: changes)
            basis.parts += 1
            if case .reply(let reply) = answer, reply.status == .done { return true }
            self.leaveUnclear(commit, answer)
            return false
        }
        guard let last else { return }
        let command = DatabaseCommand.encode(
            commit.releases ? .commitAndRelease : .commit, by: self.me, tenure: commit.tenure, basis: basis,
            rows: commit.rows, changes: last)
        let isWhole = basis.parts == 0
        self.log.write(command) { [self] answer in
            let answer = self.read(answer)
            // What is plain ends here, without the thread.
            if isWhole, case .reply(let reply) = answer, reply.status == .done, self.isKnown(reply) {
                self.settle(commit, .committed)
            } else {
                self.leaveUnclear(commit, answer)
            }
        }
    }

    private func leaveUnclear(_ commit: Commit, _ answer: Answer) {
        self.monitor.locked {
            self.unclear = (commit, answer)
            self.work.signal()
        }
    }

    /// Where this node does not know the state that the commit has left, nothing more is written in its tenure. Else:
    ///
    /// 1. A commit has no answer, and the full log takes no release. What was executed is dropped.
    /// 2. The commit takes effect after all, and this node counts it among those of its tenure.
    /// 3. The next commit fits by that count. It was made on pages without the first one, and breaks them at every node.
    private func conclude(_ commit: Commit, _ answer: Answer) {
        var isClear = true
        switch answer {
        case .reply(let reply):
            self.follow(reply)
            isClear = self.isKnown(reply)
        case .unknown: isClear = false
        case .notDone, .refused: break
        }
        if !isClear {
            self.monitor.locked {
                self.givenUpTenure = commit.tenure
                self.followLane()
            }
        }
        self.settle(commit, self.result(of: answer, in: commit.tenure, after: commit.before))
    }

    /// What was executed since a discard is not on top of this commit, which may take effect all the same:
    ///
    /// 1. A primary applies its commit, and is deposed before it answers. It goes back; a transaction begins on the pages of before.
    /// 2. The commit is sent again, and takes effect.
    /// 3. That transaction would name the stamp of pages that it has never seen, and break them at every node.
    private func settle(_ commit: Commit, _ result: Outcome.Result) {
        self.monitor.locked {
            var result = result
            if case .refused(let reason) = result, reason == .memoryFull || reason == .diskFull {
                self.isolatesUntil = self.monitor.now.advanced(milliseconds: Self.isolationTime)
                // Some of them may add nothing. Each gets its own answer when it runs again.
                if self.sent.count + self.unsent.count > 1 { result = .undone }
            }
            for outcome in self.sent { outcome.end(result) }
            self.sent = []
            switch result {
            case .committed where commit.generation == self.generation: self.adopt()
            // What was executed on top of it never was, either.
            case .unreachable, .refused: self.discard(result)
            default: self.discard(.undone)
            }
            if let until = self.isolatesUntil {
                if self.monitor.now >= until { self.isolatesUntil = nil }
                self.offerTurn()
            }
            self.finishCommand()
        }
    }

    /// Under the lock.
    private func adopt() {
        guard let tenure = self.tenure, self.published.lane.holder?.tenure == tenure else { return }
        self.draft.adopt(self.published.pages)
    }

    enum Answer {
        case reply(DatabaseReply)
        case notDone
        /// Nothing was taken, and this is why.
        case refused(DatabaseError)
        case unknown
    }

    /// What became of a commit. Where its answer is lost the tenure is ended: after that the commit can take effect no
    /// more, and the reply tells whether it had.
    private func result(of answer: Answer, in tenure: UInt64, after before: UInt64) -> Outcome.Result {
        switch answer {
        case .reply(let reply):
            switch reply.status {
            case .done: return .committed
            case .over: return .undone
            case .refused: return .tooLarge
            }
        case .notDone: return .unreachable
        case .refused(let reason): return .refused(reason)
        case .unknown:
            for _ in 0..<6 {
                guard case .reply(let reply) = self.ask(.release, tenure: tenure) else { continue }
                return reply.tenure == tenure ? (reply.commits > before ? .committed : .undone) : .unknown
            }
            return .unknown
        }
    }

    // MARK: Commands

    private func say(_ action: DatabaseCommand.Action, tenure: UInt64, changes: [UInt8] = []) {
        defer { self.monitor.locked { self.finishCommand() } }
        let answer = self.ask(action, tenure: tenure, changes: changes)
        guard case .reply(let reply) = answer else {
            if case .refused(let reason) = answer {
                self.refuseLine(reason)
            } else {
                self.refuseLine(.unreachable, after: Self.patienceForMajority)
            }
            // Nobody leads, or too much waits: the next try is a little later.
            self.monitor.locked {
                self.doubtedPulse = nil
                let deadline = self.monitor.now.advanced(milliseconds: 20)
                while !self.isStopped, self.monitor.now < deadline {
                    self.monitor.wait(for: self.work, until: deadline)
                }
            }
            return
        }
        self.follow(reply)
    }

    /// Who waits for the right to write would not get it before that is mended.
    /// - Parameter milliseconds: who has not waited for so long waits on.
    private func refuseLine(_ reason: DatabaseError, after milliseconds: Int = 0) {
        self.monitor.locked {
            let now = self.monitor.now
            for turn in self.line where turn.cameAt.advanced(milliseconds: milliseconds) <= now { turn.refuse(reason) }
        }
    }

    /// So long the group may be without a leader, or out of this node's reach, before clients are told. In milliseconds.
    private static let patienceForMajority = 3000

    /// A machine that is new, or was made anew, does not know yet that this object wants its states: reading the group tells
    /// it. So after a reply the state that is known here is at least that old.
    private func follow(_ reply: DatabaseReply) {
        if !(reply.status == .done && self.isKnown(reply)) { _ = try? self.current() }
    }

    private func isKnown(_ reply: DatabaseReply) -> Bool {
        self.monitor.locked {
            let lane = self.published.lane
            let record = lane.record(of: self.me)
            return record?.tenure ?? 0 == reply.tenure && record?.commits ?? 0 == reply.commits
                && (lane.holder?.writer == self.me || lane.waiting.contains(self.me) || record != nil)
        }
    }

    /// Sends a command and waits for its answer.
    func ask(
        _ action: DatabaseCommand.Action, tenure: UInt64, basis: DatabaseCommand.Basis = .init(), changes: [UInt8] = []
    ) -> Answer {
        let box = AnswerBox()
        let command = DatabaseCommand.encode(action, by: self.me, tenure: tenure, basis: basis, changes: changes)
        self.log.write(command) { [self] answer in
            self.monitor.locked {
                box.answer = answer
                box.came.signal()
            }
        }
        return self.read(
            self.monitor.locked {
                while box.answer == nil, !self.isStopped { self.monitor.wait(for: box.came) }
                return box.answer
            })
    }

    private func read(_ answer: SpaceAnswer?) -> Answer {
        switch answer {
        case .reply(let bytes):
            guard let reply = try? bytes.withUnsafeBytes({ try DatabaseReply($0) }) else { return .unknown }
            return .reply(reply)
        case .refused(.unknownGroup):
            self.finish(.dropped)
            return .notDone
        case .refused(.disksFull): return .refused(.diskFull)
        case .refused(.outOfMemory): return .refused(.memoryFull)
        case .refused(.tooFewCopies): return .refused(.tooFewCopies)
        case .refused, .notDone: return .notDone
        case .unknown, nil: return .unknown
        }
    }
}

private final class AnswerBox: @unchecked Sendable {
    // @unchecked: read and written under the database's lock.
    var answer: SpaceAnswer?
    let came = Monitor.Condition()
}
