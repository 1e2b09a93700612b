/// A statement that changes a setting for the rest of its session.
package enum SettingChange: Equatable, Sendable {
    case set(name: String, value: String)
    case reset(name: String)
    case resetAll

    /// The changes that the statements of a query make. Only numbers and plain strings are read as values.
    package static func all(in sql: ArraySlice<UInt8>) -> [SettingChange] {
        var lexer = KeywordLexer(rest: sql)
        var changes: [SettingChange] = []
        while let token = lexer.next() {
            guard case .word(let verb, _) = token else { continue }
            if let change = SettingChange(verb, before: lexer) { changes.append(change) }
            // The rest of the statement is skipped, so that the `SET` of an `UPDATE` is not taken for a statement.
            while case .word? = lexer.next() {}
        }
        return changes
    }

    private init?(_ verb: String, before rest: KeywordLexer) {
        guard ["set", "reset", "discard"].contains(verb) else { return nil }
        var lexer = rest
        var name = lexer.takeName()
        // `SET SESSION name` is the same as `SET name`.
        if name == "session" { name = lexer.takeName() }
        switch (verb, name) {
        case ("reset", "all"), ("discard", "all"): self = .resetAll
        case ("reset", _): self = .reset(name: name)
        case ("set", _):
            let word = lexer.takeName()
            // This leaves out `SET LOCAL name`, which ends with its transaction, and forms such as `SET TIME ZONE`.
            guard word == "to" || word.isEmpty && lexer.rest.popFirst() == UInt8(ascii: "=") else { return nil }
            let value = lexer.takeName(quote: UInt8(ascii: "'"))
            self = value == "default" ? .reset(name: name) : .set(name: name, value: value)
        default: return nil
        }
    }
}
