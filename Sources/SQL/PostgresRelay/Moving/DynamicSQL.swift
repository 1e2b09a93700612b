/// Finds code that runs data as SQL. Such data may set a custom setting whose name is in no text that a node sees.
///
/// A command is *fixed* if it consists of constants, and of names and values that are put in quotes. `SettingNames` then reads
/// all that the command can do.
enum DynamicSQL {
    private static let quotingFunctions: Set = ["quote_ident", "quote_literal", "quote_nullable"]
    /// They are names from the catalog, or keywords.
    private static let triggerVariables: Set = [
        "tg_name", "tg_op", "tg_relid", "tg_relname", "tg_table_name", "tg_table_schema",
    ]
    /// After these, `EXECUTE` is part of `CREATE TRIGGER` or `GRANT`.
    private static let otherUses: [SQLCursor.Token] = [.word("function"), .word("procedure"), .word("on")]
    private static let commandEnds: [SQLCursor.Token] = [
        .symbol(";"), .symbol(","), .symbol(")"), .word("into"), .word("using"), .word("loop"),
    ]

    /// Whether this body in PL/pgSQL has an `EXECUTE` whose command is not fixed.
    static func runsData(inBody body: [UInt8]) -> Bool {
        var cursor = SQLCursor(body[...], maxGapBytes: body.count)
        while let token = cursor.takeToken() {
            if token == .word("execute"), Self.runsData(afterExecute: &cursor) { return true }
        }
        return cursor.isLost
    }

    static func runsData(afterExecute cursor: inout SQLCursor) -> Bool {
        if let next = cursor.nextToken, Self.otherUses.contains(next) { return false }
        return !Self.takeFixedCommand(&cursor)
    }

    /// Returns whether the expression that is next is a fixed command.
    static func takeFixedCommand(_ cursor: inout SQLCursor) -> Bool {
        repeat {
            guard Self.takeFixedPiece(&cursor) else { return false }
            cursor.take(.symbol(":"), .symbol(":"), .word("regclass"))
            cursor.take(.symbol(":"), .symbol(":"), .word("text"))
        } while cursor.take(.symbol("|"), .symbol("|"))
        return cursor.nextToken.map(Self.commandEnds.contains) ?? false
    }

    private static func takeFixedPiece(_ cursor: inout SQLCursor) -> Bool {
        if Self.takeConstant(&cursor) != nil { return true }
        cursor.take(.word("pg_catalog"), .symbol("."))
        guard case .word(let word) = cursor.takeToken() else { return false }
        guard cursor.take(.symbol("(")) else { return Self.triggerVariables.contains(word) }
        let isQuoting = word == "format" ? Self.takeQuotingFormat(&cursor) : Self.quotingFunctions.contains(word)
        return isQuoting && Self.takeRestOfCall(&cursor)
    }

    /// PostgreSQL joins strings that follow each other.
    private static func takeConstant(_ cursor: inout SQLCursor) -> [UInt8]? {
        var constant: [UInt8]?
        while case .string(let text) = cursor.nextToken {
            _ = cursor.takeToken()
            constant = (constant.take() ?? []) + text
        }
        return constant
    }

    /// Returns whether the first argument of `format` is a constant without `%s`.
    private static func takeQuotingFormat(_ cursor: inout SQLCursor) -> Bool {
        guard var rest = Self.takeConstant(&cursor)?[...] else { return false }
        cursor.take(.symbol(":"), .symbol(":"), .word("text"))
        while let percent = rest.firstIndex(of: UInt8(ascii: "%")) {
            rest = rest[percent...].dropFirst().drop(while: "0123456789$-*".utf8.contains)
            guard let type = rest.popFirst(), "IL%".utf8.contains(type) else { return false }
        }
        return cursor.nextToken == .symbol(",") || cursor.nextToken == .symbol(")")
    }

    /// Returns whether the closing parenthesis was in sight.
    private static func takeRestOfCall(_ cursor: inout SQLCursor) -> Bool {
        var depth = 1
        while depth > 0, let token = cursor.takeToken() {
            if token == .symbol("(") { depth += 1 }
            if token == .symbol(")") { depth -= 1 }
        }
        return depth == 0
    }
}
