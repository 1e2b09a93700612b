/// Finds code that runs data as SQL. Such data may set a custom setting whose name is in no text that a node sees.
///
/// A command is *fixed* if it consists of constants, and of names and values that are put in quotes. A `FixedCommand` then shows
/// all that the command can do. Each function here returns incomplete names for a command that is not fixed.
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

    /// The settings that the `EXECUTE` statements of this body in PL/pgSQL may set.
    static func settings(inBody body: [UInt8]) -> SettingNames {
        var names = SettingNames()
        var cursor = SQLCursor(body[...], maxGapBytes: body.count)
        while names.isComplete, let token = cursor.takeToken() {
            if token == .word("execute") { names.add(Self.settings(afterExecute: &cursor)) }
        }
        if cursor.isLost { names.giveUp() }
        return names
    }

    static func settings(afterExecute cursor: inout SQLCursor) -> SettingNames {
        if let next = cursor.nextToken, Self.otherUses.contains(next) { return SettingNames() }
        return Self.settings(ofCommandAt: &cursor)
    }

    /// The settings that the command may set whose expression is next.
    static func settings(ofCommandAt cursor: inout SQLCursor) -> SettingNames {
        Self.takeFixedCommand(&cursor)?.settings ?? .unknown
    }

    private static func takeFixedCommand(_ cursor: inout SQLCursor) -> FixedCommand? {
        var text: [UInt8] = []
        repeat {
            guard let piece = Self.takeFixedPiece(&cursor) else { return nil }
            text += piece
            cursor.take(.symbol(":"), .symbol(":"), .word("regclass"))
            cursor.take(.symbol(":"), .symbol(":"), .word("text"))
        } while cursor.take(.symbol("|"), .symbol("|"))
        guard let next = cursor.nextToken, Self.commandEnds.contains(next) else { return nil }
        return FixedCommand(text: text)
    }

    private static func takeFixedPiece(_ cursor: inout SQLCursor) -> [UInt8]? {
        if let constant = Self.takeConstant(&cursor) { return constant }
        cursor.take(.word("pg_catalog"), .symbol("."))
        guard case .word(let word) = cursor.takeToken() else { return nil }
        guard cursor.take(.symbol("(")) else { return Self.triggerVariables.contains(word) ? [.unknownText] : nil }
        guard word == "format" || Self.quotingFunctions.contains(word) else { return nil }
        let piece = word == "format" ? Self.takeQuotingFormat(&cursor) : [.unknownText]
        return Self.takeRestOfCall(&cursor) ? piece : nil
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

    /// Returns what `format` makes of its first argument, if that is a constant without `%s`.
    private static func takeQuotingFormat(_ cursor: inout SQLCursor) -> [UInt8]? {
        guard var rest = Self.takeConstant(&cursor)?[...] else { return nil }
        cursor.take(.symbol(":"), .symbol(":"), .word("text"))
        guard cursor.nextToken == .symbol(",") || cursor.nextToken == .symbol(")") else { return nil }
        let percent = UInt8(ascii: "%")
        var text: [UInt8] = []
        while let at = rest.firstIndex(of: percent) {
            text += rest[..<at]
            rest = rest[at...].dropFirst().drop(while: "0123456789$-*".utf8.contains)
            guard let type = rest.popFirst(), "IL%".utf8.contains(type) else { return nil }
            text.append(type == percent ? percent : .unknownText)
        }
        return text + rest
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
