import SQLText

/// A calculation from left to right: `a + b - c`.
struct Calculation {
    /// The type of each step's result.
    var kind: PostgresType.Kind
    var operators = ""
    /// SQL for each, which is several arguments in the case of `numeric`.
    var operands: [String]
    /// Of the whole.
    var sql = ""
}

/// Queries from nested FROM clauses, which become one WITH.
struct LiftedQueries {
    /// The number of scopes where they stand. A query with more may use names that the WITH cannot see.
    var scopes: Int
    var definitions: [String] = []
}

/// Before version 3.46, SQLite's parser has a stack of 100 symbols, and a nested call or query takes about five. What
/// programs commonly nest is therefore written side by side. Short forms stay as they are, as indexes may hold them.
extension Translator {
    private static let maxNestedSteps = 8
    /// Up to 60 consecutive operators become one call, because SQLite's functions take 127 arguments. Further operators
    /// begin another call around that one.
    private static let maxFlatSteps = 60
    private static let maxNestedQueries = 3

    /// - Parameters:
    ///   - nested: the step as a call of its own.
    ///   - operand: gives the arguments that stand for a value.
    func continuing(
        _ left: Expression, _ name: String, _ right: Expression, nested: Expression, operand: (Expression) -> String
    ) -> Expression {
        guard let kind = nested.type?.kind else { return nested }
        var calculation = Calculation(kind: kind, operands: [operand(left)])
        if let known = left.calculation, known.kind == kind, known.sql.isExactly(left.sql),
            known.operands.count <= Self.maxFlatSteps
        {
            calculation = known
        }
        calculation.operators += name
        calculation.operands.append(operand(right))
        var result = nested
        if calculation.operands.count > Self.maxNestedSteps {
            let operands = calculation.operands.joined(separator: ", ")
            result.sql = "pg_\(kind.rawValue)_steps('\(calculation.operators)', \(operands))"
        }
        calculation.sql = result.sql
        result.calculation = calculation
        return result
    }

    /// A subquery in FROM, with SQL that an alias may follow.
    func derivedTable(_ translate: () throws -> Query) throws -> Query {
        self.derivedTables += 1
        defer { self.derivedTables -= 1 }
        let isLifted = self.lifted?.scopes == self.scopes.count
        let collects = !isLifted && self.derivedTables >= Self.maxNestedQueries
        let outer = self.lifted
        if collects { self.lifted = LiftedQueries(scopes: self.scopes.count) }
        defer { if collects { self.lifted = outer } }
        var query = try translate()
        query.sql = "(\(query.sql))"
        guard isLifted || collects, let count = self.lifted?.definitions.count, isLifted || count > 0 else {
            return query
        }
        let name = quoted("$query\(count).")
        self.lifted!.definitions.append("\(name) AS \(query.sql)")
        query.sql = isLifted ? name : "(WITH \(self.lifted!.definitions.joined(separator: ", ")) SELECT * FROM \(name))"
        return query
    }

    /// What follows the branches of a CASE. Another CASE in its ELSE only adds branches.
    static func otherwise(_ sql: String, hasSubject: Bool, inner: Expression?) -> String {
        guard !hasSubject, inner?.sql.isExactly(sql) ?? false, sql.startsExactly(with: "(CASE WHEN ") else {
            return " ELSE \(sql)"
        }
        let end = " END)" + (sql.hasSuffix(self.binaryCollation) ? self.binaryCollation : "")
        return String(decoding: sql.utf8.dropFirst("(CASE".utf8.count).dropLast(end.utf8.count), as: UTF8.self)
    }
}
