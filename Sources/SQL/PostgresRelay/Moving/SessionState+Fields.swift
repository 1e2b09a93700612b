package import PostgresMessages

/// A proxy keeps a session's state, and gives it back to another node. That node restores it with the user's own rights, so
/// a forged state can do no more than SQL could.
extension SessionState {
    package func write(to fields: inout FieldList) {
        fields.add(self.position)
        fields.add(all: self.settings.sorted { $0.key < $1.key }) { fields, entry in
            fields.add(entry.key)
            fields.add(entry.value.value)
            fields.add(entry.value.isOwn)
        }
        fields.add(all: self.statements) { fields, statement in
            for part in [statement.name, statement.text, statement.parameters, statement.columns] { fields.add(part) }
            fields.add(statement.isFromSQL)
        }
        fields.add(all: self.askedNames.sorted()) { $0.add($1) }
        fields.add(all: self.uncalledFunctions) { $0.add(Int($1)) }
    }

    package init(from fields: inout FieldReader) throws {
        self.init()
        self.position = try fields.text()
        let settings = try fields.all { fields in
            (try Self.name(from: &fields), Setting(value: try fields.bytes(), isOwn: try fields.flag()))
        }
        self.settings = Dictionary(settings) { $1 }
        self.statements = try fields.all { fields in
            var statement = Statement(name: try fields.bytes(), text: try fields.bytes())
            statement.parameters = try fields.bytes()
            statement.columns = try fields.bytes()
            statement.isFromSQL = try fields.flag()
            return statement
        }
        self.askedNames = Set(try fields.all(Self.name))
        self.uncalledFunctions = try fields.all { UInt32(clamping: try $0.number()) }
    }

    /// Whether the question has left out nothing that this code may have set.
    package func accounts(for stored: StoredCode) -> Bool {
        stored.names.isComplete && stored.names.names.isSubset(of: self.askedNames)
            && Set(stored.doubtfulFunctions).isSubset(of: self.uncalledFunctions)
    }

    private static func name(from fields: inout FieldReader) throws -> String {
        let name = try fields.text()
        guard Self.isSettingName(name.utf8) else { throw MessageScanner.Malformed() }
        return name
    }
}
