package import Pages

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
        /// The process that has it, its signs, and since when there is no other.
        var silent: (writer: Lane.Writer, signs: UInt64, since: Deadline)?
        while true {
            // Twice is once, so an answer that is lost does no harm.
            isTaken = try self.say(.take(hold, session: session, number: number))
            if isTaken { return number }
            guard self.monitor.now < deadline else { return nil }
            // What the state says from here on is newer than that answer.
            let locks = try self.current().state.locks
            if let obstacle = locks.obstacle(to: hold, for: owner)?.writer {
                let signs = locks.signs(of: obstacle)
                if silent?.writer != obstacle || silent?.signs != signs { silent = (obstacle, signs, self.monitor.now) }
                if silent!.since.advanced(milliseconds: Self.lockPatience) < self.monitor.now {
                    _ = try self.say(.forget(obstacle))
                }
            }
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
