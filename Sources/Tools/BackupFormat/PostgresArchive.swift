import PostgresAccess

/// What a restore compares of two archives in `pg_dump`'s custom format. Values are left out, because their text
/// depends on the server's version and time zone.
package struct PostgresArchive: Equatable {
    /// A schema and a name in it.
    private typealias TableName = [[UInt8]]

    private static let tableBlock: UInt8 = 1
    private static let largeObjectsBlock: UInt8 = 3

    /// The major version of the server that was dumped.
    package private(set) var version: Int?
    /// For each table: the lines of its `COPY`, which are its rows and a fixed ending.
    private var lines: [TableName: Int] = [:]
    /// For a partition whose rows are loaded through its root: that root. An enum's hash depends on its OIDs, so a
    /// restore can put such rows into other partitions.
    private var roots: [TableName: [UInt8]] = [:]
    private var largeObjectBytes: [Int: Int] = [:]
    /// Those that are `NOT VALID`, such as `CHECK CONSTRAINT public.bookings in_future`.
    package private(set) var unvalidatedConstraints: Set<String> = []

    /// Reads the stream of a space of kind `postgres`: a `DumpHeader`, then the archive. Nil for an unknown format.
    ///
    /// - Parameter next: some bytes, or nil at the end.
    package init?(reading next: @escaping () throws -> ArraySlice<UInt8>?) throws {
        do {
            var dump = try DumpReader(reading: next)
            guard dump.isKnown else { return nil }
            self.version = dump.serverVersion
            var names: [Int: TableName] = [:]
            while let entry = try dump.nextEntry() {
                let name = [entry.schema ?? [], entry.name ?? []]
                if entry.hasData { names[entry.id] = name }
                if let root = entry.loadedThrough { self.roots[name] = root }
                if entry.isUnvalidatedConstraint { self.unvalidatedConstraints.insert(entry.title) }
            }
            while try dump.input.hasMore() { try self.readBlock(of: &dump.input, names: names) }
        } catch let error as DumpInput.Malformed {
            throw BackupError(error.description)
        }
    }

    private mutating func readBlock(of input: inout DumpInput, names: [Int: TableName]) throws {
        let kind = try input.byte()
        guard let name = names[try input.integer()] else { throw DumpInput.Malformed() }
        switch kind {
        case Self.tableBlock:
            var lines = 0
            try input.forEachChunk { chunk in lines += chunk.count { $0 == UInt8(ascii: "\n") } }
            self.lines[name] = lines
        case Self.largeObjectsBlock:
            while case let oid = try input.integer(), oid != 0 {
                var bytes = 0
                try input.forEachChunk { bytes += $0.count }
                self.largeObjectBytes[oid] = bytes
            }
        default: throw DumpInput.Malformed()
        }
    }

    /// The first thing that `restored` does not have as this archive has it.
    package func difference(from restored: PostgresArchive) -> String? {
        let groups = Dictionary(grouping: self.lines.keys) { name in self.roots[name].map { [$0] } ?? name }
        let differing = groups.values.filter { self.lineCount(of: $0) != restored.lineCount(of: $0) }
        let tables = differing.joined().map { name in
            name.map { String(decoding: $0, as: UTF8.self) }.joined(separator: ".")
        }
        if let table = tables.min() { return "the table \(table) is missing, or has another number of rows" }
        return self.largeObjectBytes == restored.largeObjectBytes ? nil : "the large objects differ"
    }

    /// Nil if one of the tables is missing.
    private func lineCount(of tables: [TableName]) -> Int? {
        let counts = tables.compactMap { self.lines[$0] }
        return counts.count == tables.count ? counts.reduce(0, +) : nil
    }
}
