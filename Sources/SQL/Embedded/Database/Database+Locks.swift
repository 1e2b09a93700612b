package import Pages

/// A lock's holder was asked for a sign of life.
struct UnansweredHolder {
    /// Of the lock. The count of signs starts again when a process holds none.
    var number: UInt64
    /// As they were before the question.
    var signs: UInt64
    var since: Deadline
}

/// Advisory locks of this node's sessions.
extension Database {
    /// A process that holds locks gives a sign within this time after a question; else it is gone.
    private static let lockPatience = 2000
    /// Who waits for a lock asks this often, and looks whether it has to go on waiting.
    private static let questionEvery = 500
    private static let freeEvery = 50

    /// Takes a lock for a session, which has none of that kind.
    ///
    /// - Parameters:
    ///   - deadline: until when it waits for others; one that has passed: not at all.
    ///   - isInTheWay: whether it may be this session that others wait for, as it writes.
    /// - Returns: its number; nil where others have it.
    package func lock(
        _ hold: AdvisoryLocks.Hold, session: Int32, until deadline: Deadline, isCancelled: () -> Bool,
        isInTheWay: () -> Bool
    ) throws(DatabaseError) -> UInt64? {
        let owner = AdvisoryLocks.Owner(writer: self.me, session: session)
        let number = self.monitor.locked {
            self.lastLock += 1
            self.locks.insert(self.lastLock)
            return self.lastLock
        }
        var isTaken = false
        defer { if !isTaken { self.monitor.locked { _ = self.locks.remove(number) } } }
        let began = self.monitor.now
        while true {
            let (before, asked) = (self.latest.state.locks, self.monitor.now)
            // Twice is once, so an answer that is lost does no harm.
            isTaken = try self.say(.take(hold, session: session, number: number))
            if isTaken { return number }
            if let gone = self.silentHolder(of: hold, for: owner, before: before, asked: asked) {
                _ = try self.say(.forget(gone))
                continue
            }
            guard self.monitor.now < deadline else { return nil }
            let next = min(deadline, self.monitor.now.advanced(milliseconds: Self.questionEvery))
            while self.monitor.now < next, self.latest.state.locks.obstacle(to: hold, for: owner) != nil {
                if isCancelled() { throw .cancelled }
                if began.advanced(milliseconds: 1000) < self.monitor.now, isInTheWay() { throw .deadlock }
                self.monitor.locked {
                    self.monitor.wait(
                        for: self.locksChanged, until: self.monitor.now.advanced(milliseconds: Self.freeEvery))
                }
            }
        }
    }

    /// The process that holds a lock and has not answered an earlier question in time. Questions are remembered across calls, as
    /// `pg_try_advisory_lock` asks only once.
    ///
    /// - Parameter before: as they were before the question that was just refused.
    private func silentHolder(
        of hold: AdvisoryLocks.Hold, for owner: AdvisoryLocks.Owner, before: AdvisoryLocks, asked: Deadline
    ) -> Lane.Writer? {
        // A machine that was made anew shows its states only once it is asked.
        guard let locks = try? self.current().state.locks, let (writer, number) = locks.holder(of: hold, against: owner)
        else { return nil }
        return self.monitor.locked {
            self.unansweredHolders = self.unansweredHolders.filter { writer, question in
                locks.has(question.number, of: writer) && locks.signs(of: writer) == question.signs
            }
            if let question = self.unansweredHolders[writer] {
                return question.since.advanced(milliseconds: Self.lockPatience) < asked ? writer : nil
            }
            if before.has(number, of: writer) {
                self.unansweredHolders[writer] = UnansweredHolder(
                    number: number, signs: before.signs(of: writer), since: self.monitor.now)
            }
            return nil
        }
    }

    /// Gives locks back. What cannot be said now is said when somebody asks for them.
    /// - Parameter waits: returns once others may have them.
    package func unlock(_ numbers: some Sequence<UInt64>, waits: Bool) {
        self.monitor.locked { self.locks.subtract(numbers) }
        guard !waits else {
            _ = try? self.say(self.locksLeft)
            return
        }
        self.log.write(DatabaseCommand.encode(.lock, by: self.me, tenure: 0, changes: self.locksLeft.bytes)) { _ in }
    }

    private var locksLeft: AdvisoryLocks.Command {
        self.monitor.locked { .left(self.locks.sorted(), through: self.lastLock) }
    }

    /// Whether the process still has what it took: one that is cut off for long loses its locks.
    package func holds(_ number: UInt64) -> Bool { self.latest.state.locks.has(number, of: self.me) }

    /// - Returns: false where others are in the way.
    private func say(_ command: AdvisoryLocks.Command) throws(DatabaseError) -> Bool {
        for _ in 0..<6 {
            switch self.ask(.lock, tenure: 0, changes: command.bytes) {
            case .reply(let reply):
                guard reply.status != .refused else { throw .tooLarge }
                return reply.status == .done
            case .refused(let reason): throw reason
            case .notDone, .unknown: if let end = self.monitor.locked({ self.end }) { throw end }
            }
        }
        throw .unreachable
    }
}
