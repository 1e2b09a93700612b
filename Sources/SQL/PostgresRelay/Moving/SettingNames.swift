/// Collects the names of custom settings, such as `app.tenant`, from SQL. PostgreSQL lists these nowhere, so a session can
/// only be asked for each by its name.
///
/// It also reads within strings and comments, because a string may be executed. A name too many does no harm.
package struct SettingNames: Sendable {
    /// What has been seen of the text under way.
    private struct Context {
        var hasDo = false
        /// A `BEGIN` has followed the `DO`, so an `EXECUTE` is that of PL/pgSQL.
        var isInBlock = false
        var hasExecute = false
        /// A `SET` lacks its name, or the end of it. That matters if the text also has an `EXECUTE`.
        var hasOpenSet = false
        /// Within `UPDATE` or `ALTER`, where `SET` begins a clause.
        var expectsClause = false
        /// The last two bytes that were not blank.
        var lead: (UInt8, UInt8) = (0, 0)
        var followsBlank = false

        /// As in `query || ' SET '`.
        var continuesString: Bool { self.followsBlank && self.lead == (UInt8(ascii: "|"), UInt8(ascii: "'")) }
        /// The next word is the first of a string or a statement, or follows a comment or an escape.
        var isAtStart: Bool { self.lead.1 == 0 || "';$/\\".utf8.contains(self.lead.1) }
    }

    /// A session with more names of custom settings is closed at a handover, instead of being moved.
    package static let maxNames = 256
    private static let maxNameBytes = 200
    /// How far it reads beyond a keyword.
    private static let lookahead = 4096

    /// In lower case. They have only ASCII letters, digits, underscores and dots.
    package private(set) var names: Set<String> = []
    /// False if a setting with another name may have been set beyond a transaction.
    package private(set) var isComplete = true
    private var context = Context()
    private var pending: [UInt8] = []
    /// The text is a `FixedCommand`. A command within that is not read, which bounds the work.
    private var isInCommand = false

    static let unknown = {
        var names = SettingNames()
        names.giveUp()
        return names
    }()

    package init() {}

    init(inCommand text: [UInt8]) {
        self.isInCommand = true
        self.scan(text[...], isLast: true)
    }

    package mutating func giveUp() {
        self.isComplete = false
        self.pending = []
    }

    package mutating func add(_ other: SettingNames) {
        self.names.formUnion(other.names)
        if !other.isComplete || self.names.count > Self.maxNames { self.giveUp() }
    }

    /// Takes a text that is cut anywhere.
    package mutating func scan(_ piece: ArraySlice<UInt8>, isLast: Bool) {
        guard self.isComplete else { return }
        let text = self.pending.isEmpty ? piece : (self.pending + piece)[...]
        let end = self.read(text, before: isLast ? text.endIndex : text.endIndex - Self.lookahead)
        self.pending = isLast || !self.isComplete ? [] : Array(text[end...])
        guard isLast else { return }
        if self.context.hasExecute, self.context.hasOpenSet { self.giveUp() }
        self.context = Context()
    }

    /// Reads the words that begin before the limit, and returns where it has stopped.
    private mutating func read(_ text: ArraySlice<UInt8>, before limit: Int) -> Int {
        var at = text.startIndex
        while at < limit, self.isComplete {
            let byte = text[at]
            var end = at + 1
            if byte.isInName {
                while end < text.endIndex, text[end].isInName { end += 1 }
                self.take(text[at..<end], before: text[end...])
            } else if byte == UInt8(ascii: "\\"), end < text.endIndex {
                // The letter of an escape is no part of the next word.
                end += 1
            } else if byte == UInt8(ascii: ";") {
                self.context.expectsClause = false
            }
            self.context.followsBlank = byte.isGap
            if !byte.isGap { self.context.lead = (self.context.lead.1, byte) }
            at = end
        }
        return at
    }

    private mutating func take(_ word: ArraySlice<UInt8>, before rest: ArraySlice<UInt8>) {
        switch word.count {
        case 3 where word.spells("set"): self.readSet(SQLCursor(rest.prefix(Self.lookahead)))
        case 5 where word.spells("reset"): self.readReset(SQLCursor(rest.prefix(Self.lookahead)))
        case 10 where word.spells("set_config"): self.readCall(SQLCursor(rest.prefix(Self.lookahead)), sets: true)
        case 15 where word.spells("current_setting"): self.readCall(SQLCursor(rest.prefix(Self.lookahead)), sets: false)
        case 5 where word.spells("alter"), 6 where word.spells("update"): self.context.expectsClause = true
        case 2 where word.spells("do"): self.readDo(SQLCursor(rest.prefix(Self.lookahead)))
        case 5 where word.spells("begin"): self.context.isInBlock = self.context.hasDo
        case 7 where word.spells("execute"): self.readExecute(SQLCursor(rest.prefix(Self.lookahead)))
        case 7 where word.spells("ts_stat"), 12 where word.spells("query_to_xml"),
            26 where word.spells("query_to_xml_and_xmlschema"):
            self.readCallWithQuery(SQLCursor(rest.prefix(Self.lookahead)))
        default: break
        }
    }

    private mutating func readDo(_ start: SQLCursor) {
        var cursor = start
        cursor.skipGaps()
        let opensString = cursor.isAt(oneOf: "$'") || cursor.isAt("e'") || cursor.isAt("E'")
        if opensString || cursor.isLost || cursor.takeName()[...].spells("language") { self.context.hasDo = true }
    }

    private mutating func readExecute(_ start: SQLCursor) {
        var cursor = start
        self.context.hasExecute = true
        self.context.expectsClause = false
        guard self.context.isInBlock else { return }
        self.add(self.isInCommand ? .unknown : DynamicSQL.settings(afterExecute: &cursor))
    }

    /// The function runs its first argument.
    private mutating func readCallWithQuery(_ start: SQLCursor) {
        var cursor = start
        guard cursor.takeOpeningParenthesis() else { return }
        self.add(self.isInCommand ? .unknown : DynamicSQL.settings(ofCommandAt: &cursor))
    }

    private mutating func readSet(_ start: SQLCursor) {
        var cursor = start
        var name = cursor.takeName()
        let isLocal = name[...].spells("local")
        if isLocal || name[...].spells("session") { name = cursor.takeName() }
        let isCustom = name.contains(UInt8(ascii: "."))
        let hasOddSpelling = isCustom && cursor.isAt("$") || name[...].spells("u") && cursor.isAt("&")
        let isOpen = (name.isEmpty || isCustom) && cursor.isAt(oneOf: "'%$")
        let isStatement = !self.context.expectsClause && !self.context.continuesString
        let beginsStatement = isStatement && self.context.isAtStart
        if isOpen, beginsStatement, !isLocal { self.context.hasOpenSet = true }
        if isCustom, cursor.takeAssignment() || beginsStatement { self.insert(name) }
        if hasOddSpelling || cursor.isLost && isStatement { self.giveUp() }
    }

    /// It leaves an empty setting, which differs from none.
    private mutating func readReset(_ start: SQLCursor) {
        var cursor = start
        let name = cursor.takeName()
        cursor.skipGaps()
        if cursor.isAtEnd || cursor.isAt(oneOf: ";'$\0") { self.insert(name) }
    }

    private mutating func readCall(_ start: SQLCursor, sets: Bool) {
        var cursor = start
        guard cursor.takeOpeningParenthesis() else {
            if cursor.isLost { self.giveUp() }
            return
        }
        if let name = cursor.literalArgument {
            self.insert(name)
        } else if sets, cursor.lastArgument?.spells("true") != true {
            self.giveUp()
        }
    }

    /// Ignores a name that is not of a custom setting.
    mutating func insert(_ name: [UInt8]) {
        guard name.dropLast().contains(UInt8(ascii: ".")), name.last != UInt8(ascii: ".") else { return }
        // The command itself judges a name that is computed.
        if self.isInCommand, name.contains(.unknownText) { return }
        guard name.count <= Self.maxNameBytes, name.allSatisfy({ $0 < 0x80 }) else { return self.giveUp() }
        self.names.insert(String(decoding: name.map(\.lowered), as: UTF8.self))
        if self.names.count > Self.maxNames { self.giveUp() }
    }
}
