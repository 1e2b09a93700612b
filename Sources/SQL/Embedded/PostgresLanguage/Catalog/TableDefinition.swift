import SQLText

/// The text that SQLite keeps of a table, taken apart: what its ALTER TABLE lacks is written into it.
package struct TableDefinition {
    /// A clause of a column, or of the whole table.
    package struct Constraint {
        package enum Kind: String {
            case primaryKey = "p"
            case unique = "u"
            case check = "c"
            case foreignKey = "f"
            case notNull = "n"
            case defaultValue = "d"
            /// COLLATE, GENERATED, NULL.
            case other = "-"
        }
        package var name: String?
        package var kind: Kind
        /// Without CONSTRAINT and its name.
        package var tokens: [String]

        var sql: String { (self.name.map { "CONSTRAINT \(quoted($0)) " } ?? "") + self.tokens.joined(separator: " ") }

        /// One of the translator's own, which keep values to their column's type.
        var isTypeCheck: Bool { self.name?.hasPrefix("type ") ?? false }

        /// Whether `listed` has it.
        var isListed: Bool { self.kind == .foreignKey || self.kind == .check && !self.isTypeCheck }

        /// Of a table's constraint, those that stand in its first brackets.
        package var columns: [String] {
            guard self.kind != .check, let list = self.tokens.first(where: { $0.startsExactly(with: "(") }) else {
                return []
            }
            return TableDefinition.names(in: list)
        }
    }

    package struct Column {
        package var name: String
        package var type: String
        package var constraints: [Constraint]

        var sql: String { ([quoted(self.name), self.type] + self.constraints.map(\.sql)).joined(separator: " ") }
    }

    package var columns: [Column] = []
    package var constraints: [Constraint] = []
    /// `CREATE TABLE "name"`, and what comes after the brackets.
    private var start: String
    private var end: String

    /// Nil where it is no plain table's: a virtual one, or a view.
    package init?(_ sql: String) {
        let tokens = Self.tokens(sql)
        guard tokens.first?.uppercased() == "CREATE", tokens.dropFirst().first?.uppercased() == "TABLE",
            let place = tokens.firstIndex(where: { $0.startsExactly(with: "(") })
        else { return nil }
        self.start = tokens[..<place].joined(separator: " ")
        self.end = tokens[(place + 1)...].joined(separator: " ")
        let inner = Self.tokens(Self.inner(tokens[place])).filter { !$0.startsExactly(with: "/*") }
        for part in inner.split(separator: ",", omittingEmptySubsequences: true) {
            let part = Array(part)
            let isTableConstraint = ["CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN"].contains(
                part[0].uppercased())
            if isTableConstraint {
                self.constraints += Self.clauses(part, ofTable: true)
            } else {
                self.columns.append(Self.column(part))
            }
        }
    }

    /// What stands between the commas in its brackets.
    var parts: [String] { self.columns.map(\.sql) + self.constraints.map(\.sql) }

    package var sql: String {
        "\(self.start) (\(self.parts.joined(separator: ", ")))" + (self.end.isEmpty ? "" : " " + self.end)
    }

    /// SQLite stores no values for an `INTEGER` key, however it is spelled, so that declaration must stay. This spells it
    /// as the translator does: in capitals, and with the key as the column's first clause.
    ///
    /// - Parameter name: of the only column of the primary key.
    mutating func normalizeRowNumber(_ name: String) {
        guard let place = self.columns.firstIndex(where: { $0.name == name }),
            self.columns[place].type.uppercased() == "INTEGER"
        else { return }
        var column = self.columns[place]
        guard var key = (column.constraints + self.constraints).first(where: { $0.kind == .primaryKey }) else { return }
        // A table's constraint lists the column, with AUTOINCREMENT inside the brackets.
        let listed = key.tokens.filter { $0.startsExactly(with: "(") }.flatMap {
            Self.tokens(Self.inner($0)).dropFirst()
        }
        let words = key.tokens.filter { !$0.startsExactly(with: "(") }
        key.tokens = words.map { $0.uppercased() } + listed.map { $0.uppercased() }.filter { $0 == "AUTOINCREMENT" }
        column.type = "INTEGER"
        column.constraints = [key] + column.constraints.filter { $0.kind != .primaryKey }
        self.columns[place] = column
        self.constraints.removeAll { $0.kind == .primaryKey }
    }

    /// Replaces the marker that begins with `prefix`; nil removes it.
    mutating func setMarker(_ prefix: String, to marker: String?) {
        let others = Self.tokens(self.start).filter { !$0.startsExactly(with: prefix) }
        self.start = (others + (marker.map { [$0] } ?? [])).joined(separator: " ")
    }

    /// One column, as it stands between two commas.
    static func column(_ sql: String) -> Column { self.column(self.tokens(sql)) }

    private static func column(_ tokens: [String]) -> Column {
        let rest = Array(tokens.dropFirst())
        let end = rest.indices.first { self.isStart(rest, $0, ofTable: false) } ?? rest.count
        var type = ""
        for token in rest[..<end] {
            type += type.isEmpty || token.startsExactly(with: "(") || token.hasPrefix("[") ? token : " " + token
        }
        return Column(
            name: self.plain(tokens[0]), type: type, constraints: self.clauses(Array(rest[end...]), ofTable: false))
    }

    static func clauses(_ sql: String) -> [Constraint] { self.clauses(self.tokens(sql), ofTable: false) }
    static func tableClauses(_ sql: String) -> [Constraint] { self.clauses(self.tokens(sql), ofTable: true) }

    private static func clauses(_ tokens: [String], ofTable: Bool) -> [Constraint] {
        var result: [Constraint] = []
        var place = 0
        while place < tokens.count {
            var name: String?
            if tokens[place].uppercased() == "CONSTRAINT", place + 2 < tokens.count {
                name = self.plain(tokens[place + 1])
                place += 2
            }
            let end =
                tokens.indices.first { $0 > place && self.isStart(tokens, $0, ofTable: ofTable) } ?? tokens.count
            let kind: Constraint.Kind =
                switch tokens[place].uppercased() {
                case "PRIMARY": .primaryKey
                case "UNIQUE": .unique
                case "CHECK": .check
                case "FOREIGN", "REFERENCES": .foreignKey
                case "NOT": .notNull
                case "DEFAULT": .defaultValue
                default: .other
                }
            result.append(Constraint(name: name, kind: kind, tokens: Array(tokens[place..<end])))
            place = end
        }
        return result
    }

    /// Whether a clause begins at a place: some of its words stand within others, too.
    private static func isStart(_ tokens: [String], _ place: Int, ofTable: Bool) -> Bool {
        let before = place > 0 ? tokens[place - 1].uppercased() : ""
        let next = place + 1 < tokens.count ? tokens[place + 1].uppercased() : ""
        switch tokens[place].uppercased() {
        case "CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "GENERATED": return true
        case "REFERENCES", "COLLATE": return !ofTable
        case "AS": return before != "ALWAYS"
        case "NOT": return next == "NULL"
        case "DEFAULT": return before != "SET"
        case "NULL": return before != "NOT" && before != "SET" && before != "DEFAULT"
        default: return false
        }
    }

    // MARK: Text

    /// Words, quoted names and texts, commas; what stands in brackets is one.
    static func tokens(_ sql: String) -> [String] {
        let bytes = Array(sql.utf8)
        var tokens: [String] = []
        var place = 0
        /// Where a quoted text ends that begins here, or brackets, or a comment.
        func end(from start: Int) -> Int {
            if let (_, end) = SQLPiece.enclosed(in: bytes, at: start) { return end }
            switch bytes[start] {
            case UInt8(ascii: "["): return (bytes[start...].firstIndex(of: UInt8(ascii: "]")) ?? bytes.count - 1) + 1
            case UInt8(ascii: "("):
                var (place, depth) = (start + 1, 1)
                while place < bytes.count, depth > 0 {
                    switch bytes[place] {
                    case UInt8(ascii: "("): (place, depth) = (place + 1, depth + 1)
                    case UInt8(ascii: ")"): (place, depth) = (place + 1, depth - 1)
                    default: place = SQLPiece.enclosed(in: bytes, at: place)?.end ?? place + 1
                    }
                }
                return place
            default: return start + 1
            }
        }
        func isDelimiter(at place: Int) -> Bool {
            "[(,".utf8.contains(bytes[place]) || SQLPiece.enclosed(in: bytes, at: place) != nil
        }
        while place < bytes.count {
            let byte = bytes[place]
            if byte <= 32 {
                place += 1
                continue
            }
            let start = place
            if isDelimiter(at: place) {
                place = end(from: place)
                // A comment that runs to the end of its line could not be joined with other tokens again.
                if byte == UInt8(ascii: "-") { continue }
            } else {
                while place < bytes.count, bytes[place] > 32, !isDelimiter(at: place) { place += 1 }
            }
            tokens.append(String(decoding: bytes[start..<place], as: UTF8.self))
        }
        return tokens
    }

    /// A name without its quotes.
    static func plain(_ token: String) -> String {
        switch token.utf8.first {
        case UInt8(ascii: "\""): content(ofQuoted: token) ?? token
        case UInt8(ascii: "`"): self.inner(token).replacingExactly("``", with: "`")
        case UInt8(ascii: "["): self.inner(token)
        default: token
        }
    }

    /// A token without its brackets or quotes.
    static func inner(_ token: String) -> String { String(scalars: token.unicodeScalars.dropFirst().dropLast()) }

    static func names(in list: String) -> [String] {
        self.tokens(self.inner(list)).split(separator: ",").compactMap { $0.first.map(self.plain) }
    }
}

extension TableDefinition {
    /// What an index has at a place, from 1 on, from its definition.
    package static func part(_ place: Int, ofIndex definition: String) -> String? {
        guard let list = self.tokens(definition).first(where: { $0.startsExactly(with: "(") }) else { return nil }
        let parts = self.tokens(self.inner(list)).split(separator: ",")
        guard parts.indices.contains(place - 1), let part = parts[place - 1].first else { return nil }
        let isExpression = part.startsExactly(with: "(")
        // Names have quotes for SQLite, where PostgreSQL needs none.
        return unquoted(isExpression ? self.inner(part) : part)
    }

    /// A constraint as PostgreSQL's catalog tells it.
    package struct Listed {
        package var name: String
        package var kind: Constraint.Kind
        package var columns: [String]
        /// Of a foreign key.
        package var target: String?
        /// Empty: the target's primary key.
        package var targetColumns: [String] = []
        package var definition: String
        /// Of a check.
        package var condition: StoredExpression?
        /// Of a foreign key: what follows the target's columns.
        package var rest = ""
    }

    /// Foreign keys and checks; what has an index is listed by that.
    package func listed(of table: String) -> [Listed] {
        var result: [Listed] = []
        let clauses = self.columns.flatMap(\.constraints) + self.constraints
        let storedNames = Set(clauses.compactMap(\.name))
        var names: Set<String> = []
        func add(_ constraint: Constraint, _ column: String?) {
            var item: Listed
            switch constraint.kind {
            case .check:
                guard !constraint.isTypeCheck else { return }
                let text = QualifiedName.spread(constraint.tokens.joined(separator: " "))
                let mentioned = quotedNames(in: text)
                let used = self.columns.map(\.name).filter { mentioned.contains($0) }
                let only = column ?? (used.count == 1 ? used[0] : nil)
                item = Listed(
                    name: ([table] + (only.map { [$0] } ?? []) + ["check"]).joined(separator: "_"), kind: .check,
                    columns: used.isEmpty ? column.map { [$0] } ?? [] : used, definition: unquoted(text))
                item.condition = constraint.tokens.dropFirst().first.map {
                    StoredExpression(Self.inner($0), as: .condition, of: table)
                }
            case .foreignKey:
                let tokens = constraint.tokens
                guard let place = tokens.firstIndex(where: { $0.uppercased() == "REFERENCES" }),
                    place + 1 < tokens.count
                else { return }
                let columns = column.map { [$0] } ?? constraint.columns
                let hasList = place + 2 < tokens.count && tokens[place + 2].startsExactly(with: "(")
                item = Listed(
                    name: ([table] + columns + ["fkey"]).joined(separator: "_"), kind: .foreignKey, columns: columns,
                    target: Self.plain(tokens[place + 1]),
                    targetColumns: hasList ? Self.names(in: tokens[place + 2]) : [],
                    definition:
                        "FOREIGN KEY (\(columns.map(identifier).joined(separator: ", "))) REFERENCES \(Self.identifiers(Self.plain(tokens[place + 1])))",
                    rest: tokens[(place + (hasList ? 3 : 2))...].map { " " + $0 }.joined())
            default: return
            }
            func isTaken(_ name: String) -> Bool {
                let isStored = storedNames.contains(name) || storedNames.contains(QualifiedName.plain(name))
                return names.contains(name) || isStored && constraint.name == nil
            }
            let stem = constraint.name ?? item.name
            item.name = stem
            var number = 0
            while isTaken(item.name) {
                number += 1
                item.name = "\(stem)\(number)"
            }
            names.insert(item.name)
            result.append(item)
        }
        for column in self.columns { for constraint in column.constraints { add(constraint, column.name) } }
        for constraint in self.constraints { add(constraint, nil) }
        return result
    }

    /// A table's name with its schema, if that is not "public".
    private static func identifiers(_ name: String) -> String {
        let (schema, plain) = QualifiedName.parts(name)
        return schema == "public" ? identifier(plain) : "\(identifier(schema)).\(identifier(plain))"
    }

    /// Changes checks and foreign keys; nil takes one out.
    /// - Returns: those that were found.
    @discardableResult
    mutating func change(
        of table: String, where isIt: (Listed) -> Bool, _ body: (Constraint) -> Constraint?
    ) -> [Listed] {
        let listed = self.listed(of: table)
        let places = Set(listed.indices.filter { isIt(listed[$0]) })
        // The order is that of `listed`.
        var index = -1
        func changed(_ constraint: Constraint) -> Constraint? {
            if constraint.isListed { index += 1 }
            return constraint.isListed && places.contains(index) ? body(constraint) : constraint
        }
        for column in self.columns.indices {
            self.columns[column].constraints = self.columns[column].constraints.compactMap(changed)
        }
        self.constraints = self.constraints.compactMap(changed)
        return places.sorted().map { listed[$0] }
    }

    /// Writes down the names that `listed` gives to checks and foreign keys without one. Those follow from the names of
    /// the table and its columns, and from the other constraints, so a later change would pass a name to another one.
    /// SQLite would also report an unnamed check under the name of the constraint before it.
    ///
    /// - Returns: whether any had no name.
    @discardableResult
    mutating func storeNames(of table: String) -> Bool {
        self.setNames(self.listed(of: table).map { QualifiedName.plain($0.name) }, of: table)
    }

    /// - Parameter names: in the order of `listed`. A constraint that has a name keeps it.
    /// - Returns: whether any had no name.
    @discardableResult
    mutating func setNames(_ names: [String?], of table: String) -> Bool {
        var names = names[...]
        var hasChanged = false
        self.change(of: table, where: { _ in true }) { constraint in
            var named = constraint
            guard let name = names.popFirst(), constraint.name == nil else { return constraint }
            named.name = name
            hasChanged = true
            return named
        }
        return hasChanged
    }

    /// The condition of a check, in its brackets.
    func condition(of table: String, where isIt: (Listed) -> Bool) -> String? {
        var (copy, condition) = (self, String?.none)
        copy.change(of: table, where: isIt) { constraint in
            if constraint.kind == .check { condition = constraint.tokens.dropFirst().first }
            return constraint
        }
        return condition
    }

    /// Takes out checks and foreign keys.
    /// - Returns: those.
    mutating func remove(of table: String, where isIt: (Listed) -> Bool) -> [Listed] {
        self.change(of: table, where: isIt) { _ in nil }
    }

    /// Gives a check or a foreign key another name.
    /// - Returns: whether there is one.
    mutating func rename(of table: String, from names: Set<String>, to new: String) -> Bool {
        let found = self.change(of: table, where: { names.contains($0.name) }) { constraint in
            var constraint = constraint
            constraint.name = new
            return constraint
        }
        return !found.isEmpty
    }
}
