import ByteText

/// An object in the table of contents of an archive. Its definition and its owner can be changed, or it can be left out.
package struct DumpEntry {
    package fileprivate(set) var id = 0
    package fileprivate(set) var hasData = false
    package fileprivate(set) var name: [UInt8]?
    package fileprivate(set) var schema: [UInt8]?
    /// Such as `TABLE` or `ACL`.
    fileprivate(set) var kind = ""
    /// The OIDs of its catalog and of itself, as `1255/16400`.
    fileprivate(set) var object = ""
    /// The IDs of the entries that it needs.
    fileprivate(set) var dependencies: [Int] = []
    /// The statements that create it. Without any, it is left out.
    var definition: [UInt8]?
    var owner: [UInt8]?

    /// What stands before, between and after those two.
    fileprivate var before: [UInt8] = []
    fileprivate var between: [UInt8] = []
    fileprivate var after: [UInt8] = []

    /// Such as `FUNCTION public.total(integer)`.
    package var title: String {
        let parts = [self.isGrantInCatalog ? nil : self.schema, self.name].compactMap { $0 }.filter { !$0.isEmpty }
        return self.kind + " " + parts.map { String(decoding: $0, as: UTF8.self) }.joined(separator: ".")
    }

    package var isUnvalidatedConstraint: Bool {
        let end = " NOT VALID;\n".utf8
        return self.kind.hasSuffix("CONSTRAINT") && self.definition?.suffix(end.count).elementsEqual(end) == true
    }

    /// Of a partition's rows: the table through which `pg_restore` loads them, if that is not the partition itself.
    package var loadedThrough: [UInt8]? {
        let remark = "-- load via partition root ".utf8
        guard self.hasData, let definition, definition.starts(with: remark) else { return nil }
        return Array(definition.dropFirst(remark.count))
    }

    var isGrantInCatalog: Bool { self.kind == "ACL" && self.schema == Array("pg_catalog".utf8) }

    func isGrant(onOneOf functions: [String]) -> Bool {
        self.isGrantInCatalog && functions.contains(where: self.isGrant(on:))
    }

    private func isGrant(on function: String) -> Bool {
        self.kind == "ACL" && self.name?.starts(with: "FUNCTION \(function)(".utf8) == true
    }

    /// Of an `ACL`: it takes something from all roles, or from a predefined one.
    var revokesInitialRight: Bool {
        let statements = String(decoding: self.definition ?? [], as: UTF8.self)
        return statements.contains(" FROM PUBLIC;") || statements.contains(" FROM pg_")
    }

    mutating func omit() { (self.definition, self.owner, self.hasData) = ([], [], false) }
}

/// Reads the stream of a space of kind `postgres` as far as its data: a `DumpHeader`, then the beginning of an archive in
/// `pg_dump`'s custom format.
package struct DumpReader {
    /// The formats of PostgreSQL 15 to 18 are 1.14 to 1.16.
    private enum Format {
        static let major: UInt8 = 1
        static let known: ClosedRange<UInt8> = 14...16
        static let withCompressionByte: UInt8 = 15
        static let withRelationKind: UInt8 = 16
        static let sectionAfterData = 4
        /// In place of the position of an entry's data.
        static let noData: UInt8 = 3
    }

    package var input: DumpInput
    package private(set) var header = DumpHeader(json: "")
    /// If not, it has no entries, and the rest of `input` follows `preamble`.
    package private(set) var isKnown = false
    /// The archive's bytes before its first entry.
    package private(set) var preamble: [UInt8] = []
    /// The major version of the server that was dumped.
    package private(set) var serverVersion: Int?

    private var minor: UInt8 = 0
    private var offsetBytes = 0
    private var entryCount = 0
    private var entriesLeft = 0
    private var highestID = 0

    /// - Parameter next: some bytes, or nil at the end.
    package init(reading next: @escaping () throws -> ArraySlice<UInt8>?) throws {
        self.input = DumpInput(next: next)
        var line: [UInt8] = []
        while case let byte = try self.input.byte(), byte != UInt8(ascii: "\n") {
            guard line.count < DumpHeader.maxBytes else { throw DumpInput.Malformed() }
            line.append(byte)
        }
        self.header = DumpHeader(json: String(decoding: line, as: UTF8.self))
        self.preamble = try self.transcribed { try $0.readPreamble() }
    }

    private mutating func readPreamble() throws {
        guard try self.input.bytes(5).elementsEqual("PGDMP".utf8), try self.input.byte() == Format.major else { return }
        self.minor = try self.input.byte()
        guard Format.known.contains(self.minor) else { return }
        _ = try self.input.byte()  // The revision.
        self.input.integerBytes = Int(try self.input.byte())
        self.offsetBytes = Int(try self.input.byte())
        _ = try self.input.byte()  // The kind of archive.
        if self.minor >= Format.withCompressionByte { _ = try self.input.byte() } else { _ = try self.input.integer() }
        for _ in 0..<7 { _ = try self.input.integer() }  // The date.
        try self.skipTexts(1)  // The database.
        let digits = try self.input.text()?.prefix(while: \.isDigit)
        self.serverVersion = Int(String(decoding: digits ?? [], as: UTF8.self))
        try self.skipTexts(1)  // The version of pg_dump.
        self.entryCount = try self.input.integer()
        self.entriesLeft = self.entryCount
        self.isKnown = true
    }

    /// Nil when the data follows.
    package mutating func nextEntry() throws -> DumpEntry? {
        guard self.entriesLeft > 0 else { return nil }
        self.entriesLeft -= 1
        var entry = DumpEntry()
        entry.id = try self.input.integer()
        self.highestID = max(self.highestID, entry.id)
        entry.hasData = try self.input.integer() != 0
        let before = try self.transcribed { reader in
            let oids = [try reader.input.text(), try reader.input.text()]
            entry.object = oids.map { String(decoding: $0 ?? [], as: UTF8.self) }.joined(separator: "/")
            entry.name = try reader.input.text()
            entry.kind = String(decoding: try reader.input.text() ?? [], as: UTF8.self)
            _ = try reader.input.integer()  // Its section.
        }
        entry.before = before
        entry.definition = try self.input.text()
        let between = try self.transcribed { reader in
            try reader.skipTexts(2)  // DROP and COPY.
            entry.schema = try reader.input.text()
            try reader.skipTexts(2)  // The tablespace and the access method.
            if reader.minor >= Format.withRelationKind { _ = try reader.input.integer() }
        }
        entry.between = between
        entry.owner = try self.input.text()
        entry.after = try self.transcribed { reader in
            try reader.skipTexts(1)  // "false", for WITH OIDS.
            while let id = try reader.input.text() {
                entry.dependencies.append(Int(String(decoding: id, as: UTF8.self)) ?? 0)
            }
            _ = try reader.input.bytes(1 + reader.offsetBytes)
        }
        return entry
    }

    package func encoded(_ entry: DumpEntry) -> [UInt8] {
        let parts = [
            self.input.encoded(entry.id), self.input.encoded(entry.hasData ? 1 : 0),
            entry.before, self.input.encoded(entry.definition), entry.between, self.input.encoded(entry.owner),
            entry.after,
        ]
        return Array(parts.joined())
    }

    /// A `preamble` that announces one entry more: the `closingEntry`.
    package var extendedPreamble: [UInt8] {
        guard self.isKnown else { return self.preamble }
        let count = self.input.encoded(self.entryCount &+ 1)
        return self.preamble.dropLast(count.count) + count
    }

    /// An encoded entry that follows all others. `pg_restore` runs its statements after the data, and before the grants.
    package func closingEntry(running statements: String) -> [UInt8] {
        guard self.isKnown else { return [] }
        func texts(_ values: String?...) -> [UInt8] {
            values.flatMap { value in self.input.encoded(value.map { Array($0.utf8) }) }
        }
        var entry = DumpEntry()
        entry.id = self.highestID &+ 1
        entry.before =
            texts("0", "0", "of all tables", "CHECK CONSTRAINT") + self.input.encoded(Format.sectionAfterData)
        entry.definition = Array(statements.utf8)
        entry.between = texts("", "", nil, nil, nil)
        if self.minor >= Format.withRelationKind { entry.between += self.input.encoded(0) }
        entry.owner = []
        entry.after = texts("false", nil) + [Format.noData] + [UInt8](repeating: 0, count: self.offsetBytes)
        return self.encoded(entry)
    }

    private mutating func skipTexts(_ count: Int) throws { for _ in 0..<count { _ = try self.input.text() } }

    /// Returns the bytes that `body` has read.
    private mutating func transcribed(_ body: (inout DumpReader) throws -> Void) rethrows -> [UInt8] {
        self.input.transcript = []
        try body(&self)
        return self.input.transcript.take() ?? []
    }
}
