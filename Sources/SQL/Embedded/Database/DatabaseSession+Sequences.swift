package import Pages

/// A sequence gives no number twice, although it lives in the pages that a rollback restores. A rollback commits the
/// numbers by themselves, and a `Reservation` covers transactions that never end.
extension DatabaseSession {
    package func noteDraw(_ number: Int64, step: Int64, of counter: SequenceCounter) {
        self.draws.add(number, step: step, of: counter)
        self.drawsSinceSavepoint[self.savepoints.count, default: .init()].add(number, step: step, of: counter)
    }

    /// To be called before the client sees rows of an open transaction.
    package func reserveDraws() throws {
        // Under primary-backup a crash can take the reservation too, and skipped numbers would prevent a replay.
        guard !self.draws.isEmpty, let turn, !turn.keepsRows, let limits = self.draws.extending(self.database.reserved)
        else { return }
        try self.database.reserve(limits, in: turn)
    }

    /// Counts what was drawn after a savepoint as drawn just before it.
    /// - Returns: those numbers.
    @discardableResult
    func mergeDraws(after savepoint: Int) -> SequenceDraws {
        var merged = SequenceDraws()
        for depth in savepoint + 1...self.savepoints.count {
            if let draws = self.drawsSinceSavepoint.removeValue(forKey: depth) { merged.add(draws) }
        }
        if !merged.isEmpty { self.drawsSinceSavepoint[savepoint, default: .init()].add(merged) }
        return merged
    }

    /// Moves the sequences past a forfeited reservation, in a transaction of its own.
    /// - Returns: true if that has used up the turn.
    func skipForfeitedNumbers(in turn: Turn) throws -> Bool {
        guard !turn.forfeited.isEmpty else { return false }
        let written = try self.pages(skipping: turn.forfeited, in: turn)
        guard !written.isEmpty else {
            try self.database.endReservation(in: turn)
            return false
        }
        self.turn = nil
        try self.database.end(turn, written: written, rows: self.watcher?.end())
        return true
    }

    /// Rolls SQLite's transaction back.
    /// - Returns: the pages that record its numbers.
    func rollBackKeepingDraws(in turn: Turn) -> [UInt32: Page] {
        if let connection, !connection.isIdle { try? connection.run("ROLLBACK") }
        guard !self.draws.isEmpty else { return [:] }
        if let written = try? self.pages(skipping: self.draws.furthest, in: turn) { return written }
        self.database.forfeitReservation()
        return [:]
    }

    /// After a commit that may have set a sequence back or replaced it. A crash would otherwise move it forward again,
    /// which is all that a failure here costs.
    func endReservation() {
        guard !self.database.reserved.isEmpty else { return }
        defer { self.abandon() }
        let deadline = self.database.monitor.now.advanced(milliseconds: 1000)
        if (try? self.beginWriting(until: deadline)) != nil, let turn { try? self.database.endReservation(in: turn) }
    }

    private func pages(skipping numbers: [SequenceCounter: Int64], in turn: Turn) throws -> [UInt32: Page] {
        guard let connection, connection.isAtRest else { throw DatabaseError.undone }
        connection.file.show(turn.pages, isWritable: true)
        self.watcher?.begin(savepoints: 0)
        try connection.run("BEGIN IMMEDIATE")
        defer { if !connection.isIdle { try? connection.run("ROLLBACK") } }
        guard try connection.skip(numbers) else { return [:] }
        try connection.run("COMMIT")
        return connection.file.written
    }
}
