import PostgresLanguage
import PostgresMessages

/// What a proxy keeps of a session of an embedded database.
struct EmbeddedCheckpoint {
    struct PreparedStatement {
        var name: String
        var text: String
        /// The parameters' types as the client gave them, by their numbers.
        var givenTypes: [Int: PostgresType]
        /// The same as the client was told them.
        var toldTypes: [Int: PostgresType]
        var parameterCount: Int
        /// See `Prepared.signature`.
        var signature: String
    }

    /// The proxy has left the node at once, and not because of a crash.
    var isParting: Bool
    var settings: [(name: String, value: String)]
    var statements: [PreparedStatement]

    /// - Parameter mark: equal for all sessions that may take this one's place.
    func encoded(mark: String) -> ProxyMessage.Checkpoint? {
        var fields = FieldList()
        fields.add(mark)
        fields.add(self.isParting)
        fields.add(all: self.settings) { fields, setting in
            fields.add(setting.name)
            fields.add(setting.value)
        }
        fields.add(all: self.statements) { fields, statement in
            for text in [statement.name, statement.text, statement.signature] { fields.add(text) }
            Self.write(statement.givenTypes, to: &fields)
            Self.write(statement.toldTypes, to: &fields)
            fields.add(statement.parameterCount)
        }
        return ProxyMessage.Checkpoint(state: fields.bytes)
    }

    private static func write(_ types: [Int: PostgresType], to fields: inout FieldList) {
        fields.add(all: types.sorted { $0.key < $1.key }) { fields, entry in
            fields.add(entry.key)
            fields.add(Int(entry.value.oid))
        }
    }
}

extension EmbeddedCheckpoint {
    /// Nil if the bytes are malformed, or have another mark.
    init?(_ bytes: [UInt8], mark: String) {
        var fields = FieldReader(bytes[...])
        do {
            guard try fields.text() == mark else { return nil }
            self.isParting = try fields.flag()
            self.settings = try fields.all { (try $0.text(), try $0.text()) }
            self.statements = try fields.all { fields in
                let (name, text, signature) = (try fields.text(), try fields.text(), try fields.text())
                return PreparedStatement(
                    name: name, text: text, givenTypes: try Self.types(from: &fields),
                    toldTypes: try Self.types(from: &fields), parameterCount: min(try fields.number(), Int(UInt16.max)),
                    signature: signature)
            }
        } catch { return nil }
    }

    private static func types(from fields: inout FieldReader) throws -> [Int: PostgresType] {
        let entries = try fields.all { (try $0.number(), UInt32(clamping: try $0.number())) }
        guard entries.allSatisfy({ (1...Int(UInt16.max)).contains($0.0) }) else { throw MessageScanner.Malformed() }
        return Dictionary(entries) { $1 }.compactMapValues { PostgresType(oid: $0) }
    }
}

extension Prepared {
    /// All that its client has been told about its parameters and its result.
    var signature: String {
        let parameters = (0..<self.parameterCount).map { self.parameter($0 + 1).oid }
        let columns = self.columns.map { "\($0.type.oid) \($0.type.modifier) \($0.name)" }
        return "\(parameters) \(columns)"
    }
}
