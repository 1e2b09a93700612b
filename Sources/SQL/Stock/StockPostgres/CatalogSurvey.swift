import PostgresAccess
import PostgresFailover
import PostgresRelay
import Replication

/// What a database's definitions mean for the moving of its sessions. The primary is asked once for many sessions.
struct CatalogSurvey {
    let term: Int
    let began: Instant
    let duration: Nanoseconds
    /// A failure if no session can move.
    let code: Result<StoredCode, Failure>
    /// A role, the database or a function may turn `synchronous_commit` off.
    let allowsEarlyCommits: Bool

    /// Throws if the primary has not answered.
    init(of space: PostgresSpace, _ record: FailoverRecord) throws {
        self.term = record.term
        self.began = .now
        let sql = try AdminSession(space.connect(.direct, record), in: space)
        let keepWaiting = within(.seconds(30)) { space.isIn(record.term) }
        self.code = try Self.readCode(sql, keepWaiting)
        self.allowsEarlyCommits = try !sql.run(HandoverSurvey.earlyCommits, keepWaiting).isEmpty
        self.duration = .now - self.began
    }

    /// While it is, no other is made for idle sessions. So surveys take at most a fiftieth of the time.
    var isRecent: Bool { .now - self.began < max(.seconds(1), 50 * self.duration) }

    private static func readCode(_ sql: AdminSession, _ keepWaiting: KeepWaiting) throws -> Result<StoredCode, Failure>
    {
        if let obstacle = try sql.run(HandoverSurvey.obstacle, keepWaiting).first { return .failure(Failure(obstacle)) }
        var code = StoredCode()
        var culprit: String?
        try sql.forEachRow(of: HandoverSurvey.definitions, keepWaiting) { row in
            guard row.count == 4, culprit == nil else { return }
            let (definition, function, piece, isLast) = (row[0], UInt32(row[1]), Array(row[2].utf8), row[3] == "t")
            code.scan(piece[...], isLast: isLast, function: function)
            if !code.names.isComplete { culprit = definition }
        }
        if let culprit { return .failure(Failure("the \(culprit) may set a setting with a computed name")) }
        return .success(code)
    }
}
