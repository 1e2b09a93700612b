import Database
import Platform
import PostgresLanguage

extension PostgresSession {
    /// Another session tries again later, so this one's client is not kept waiting for the write lock.
    private static let renewalLockMilliseconds = 1000

    /// Runs the `Renewal`s between two of the client's requests, in a transaction of which the client hears nothing.
    func renewDefinitions() {
        guard !self.hasConsideredRenewal, self.block == .idle, let (version, schema) = self.schema, version.isCurrent,
            !schema.tables.isEmpty
        else { return }
        self.hasConsideredRenewal = true
        guard self.sql.mayWrite, !self.settings.isReadOnly, self.temporary.isEmpty, self.sql.database.claimRenewal(),
            !Renewal.all(in: schema).isEmpty
        else { return }
        self.beginUnit()
        do {
            try self.sql.beginWriting(until: .after(milliseconds: Self.renewalLockMilliseconds))
            for renewal in Renewal.all(in: try self.currentSchema().1) { try self.attempt(renewal) }
            try self.endImplicit()
        } catch {
            _ = self.fail(error)
        }
    }

    /// A definition stays as it is if its new form fails, as a unique index that more rows belong to may.
    private func attempt(_ renewal: Renewal) throws {
        let savepoint = "renewal"
        try self.sql.savepoint(savepoint)
        do {
            let (version, schema) = try self.currentSchema()
            if let statement = renewal.statement(in: schema) {
                let prepared = Prepared(
                    text: "", types: [:], statement: statement, version: version, columns: [], parameterCount: 0)
                try self.run(prepared, [], begin: { _ in }, row: { _, _ in })
            }
        } catch  where !(error is DatabaseError) {
            _ = try self.sql.rollback(to: savepoint)
        }
        _ = try self.sql.release(savepoint)
    }
}
