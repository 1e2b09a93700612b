import SQLText

/// What the catalog calls a key, a constraint or a sequence whose name, made of its table's and its columns', is longer
/// than PostgreSQL allows. Cutting it off would give several the same name, so it ends in a hash.
package enum ShortName {
    /// PostgreSQL's limit for a name. Its parser cuts off the rest.
    static let maxBytes = 63
    private static let keptBytes = 54
    /// A short name has at least this many bytes, as no character is cut in two.
    static let minBytes = 60

    /// - Parameter name: without its schema.
    package static func of(_ name: String) -> String {
        guard name.utf8.count > self.maxBytes else { return name }
        let hash = UInt32(truncatingIfNeeded: ViewSource.hash(name)) | 1 << 31
        return self.clipped(name, to: self.keptBytes) + "_" + String(hash, radix: 16)
    }

    /// What a name begins with that is shown as `shown`, with or without a hash.
    static func prefix(behind shown: String) -> String {
        let hashBytes = self.maxBytes - self.keptBytes
        return self.clipped(shown, to: self.minBytes - hashBytes)
    }

    /// No character is cut in two.
    static func clipped(_ text: String, to bytes: Int) -> String {
        var kept = text.unicodeScalars.prefix(bytes)
        while String(scalars: kept).utf8.count > bytes { kept = kept.dropLast() }
        return String(scalars: kept)
    }

    package static func ofRelation(_ name: String) -> String {
        let plain = QualifiedName.plain(name)
        return plain.utf8.count > self.maxBytes ? QualifiedName.beside(name, self.of(plain)) : name
    }

    /// The long name behind a short one, or nil.
    static func relation(shownAs shown: String, in schema: Schema) -> String? {
        guard shown.utf8.count >= self.minBytes, schema.tables[shown] == nil else { return nil }
        for (name, table) in schema.tables {
            let names = [name, table.keyName] + Array(table.indexes.keys) + table.keySequences(of: name)
            if let found = names.first(where: { self.ofRelation($0) == shown }) { return found }
        }
        return nil
    }
}
