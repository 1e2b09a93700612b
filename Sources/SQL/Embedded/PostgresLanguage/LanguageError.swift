/// Why a statement is refused, in PostgreSQL's terms.
package struct LanguageError: Error, CustomStringConvertible {
    /// SQLSTATE: five characters.
    package var code: String
    package var message: String
    package var detail: String?
    package var hint: String?
    /// Of the place in the text, in characters from 1.
    package var position: Int?

    package init(_ code: String, _ message: String, detail: String? = nil, hint: String? = nil, position: Int? = nil) {
        self.code = code
        self.message = message
        self.detail = detail
        self.hint = hint
        self.position = position
    }

    package var description: String { "\(self.code) \(self.message)" }

    /// It says that the statement's names or types are wrong.
    var isMistake: Bool { self.code.hasPrefix("42") }

    /// No operator or function takes the types at hand, or they have no common one.
    var isMismatch: Bool { ["42883", "42804"].contains(self.code) }

    /// - Parameter call: with the types of its arguments.
    static func noFunction(_ call: String) -> LanguageError {
        LanguageError(
            "42883", "function \(call) does not exist",
            hint: "No function matches the given name and argument types. You might need to add explicit type casts.")
    }

    /// - Parameter operation: with the types of its operands.
    static func noOperator(_ operation: String) -> LanguageError {
        LanguageError(
            "42883", "operator does not exist: \(operation)",
            hint: "No operator matches the given name and argument types. You might need to add explicit type casts.")
    }

    package static func noSetting(_ name: String) -> LanguageError {
        // PostgreSQL does not list the two that choose a role among its settings.
        if PostgresNames.settings.contains(name) || ["role", "session_authorization"].contains(name) {
            return self.unsupported("the setting \"\(name)\"")
        }
        return LanguageError("42704", "unrecognized configuration parameter \"\(name)\"")
    }

    static var tooComplex: LanguageError { LanguageError("54001", "statement is too complex") }

    package static func unsupported(_ what: String) -> LanguageError {
        LanguageError("0A000", "\(what) is not supported", hint: "docs/sql.md lists what is. " + self.otherKindHint)
    }

    package static let otherKindHint = "`kintsugi space create NAME --kind postgres` runs stock PostgreSQL."
}
