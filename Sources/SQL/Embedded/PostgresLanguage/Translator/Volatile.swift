import SQLText

/// Calls that give another result each time, or have an effect. PostgreSQL evaluates such a call once where it is written; SQLite
/// evaluates it wherever its text ends up.
///
/// So the SQL of each such call carries a mark between two zero bytes, which no statement of a client can contain. A query with a
/// mark is kept from being merged into the query around it, and a translation that has the same mark twice is refused.
enum Volatile {
    private static let drawing: Set<String> = ["random", "gen_random_uuid", "uuid_generate_v4", "clock_timestamp"]
    private static let acting: Set<String> = ["nextval", "setval", "set_config", "pg_notify", "pg_sleep"]

    /// Nil for a function that is not volatile.
    /// - Parameter location: of the call in the statement.
    static func mark(_ function: String, at location: Int32) -> String? {
        let isVolatile =
            self.drawing.contains(function) || self.acting.contains(function) || function.hasPrefix("pg_advisory_")
            || function.hasPrefix("pg_try_advisory_")
        return isVolatile ? "\0\(function) \(location)\0" : nil
    }

    static func occurs(in sql: String) -> Bool { sql.utf8.contains(0) }

    static func unmarked(_ sql: String) -> String { self.removingMarks(from: sql) { _ in true } }

    /// For a second use of a value that only asks whether it is NULL, infinite or NaN, or breaks a tie: another random value serves
    /// as well there. Calls with an effect keep their marks.
    static func probe(_ sql: String) -> String { self.removingMarks(from: sql, of: self.drawing.contains) }

    /// SQL as SQLite gets it.
    static func finished(_ sql: String) throws -> String {
        var seen: Set<String> = []
        for (index, part) in sql.splitExactly(at: "\0").enumerated() where index % 2 == 1 && !seen.insert(part).inserted
        {
            throw LanguageError(
                "0A000", "\(self.function(of: part))() is not supported here, as it would be evaluated more than once",
                hint: "Compute the value in a subquery, and use its column.")
        }
        return self.unmarked(sql)
    }

    private static func function(of mark: String) -> String { String(mark.prefix { $0 != " " }) }

    private static func removingMarks(from sql: String, of isRemoved: (String) -> Bool) -> String {
        sql.splitExactly(at: "\0").enumerated().map { index, part in
            index % 2 == 0 ? part : isRemoved(self.function(of: part)) ? "" : "\0\(part)\0"
        }.joined()
    }
}
