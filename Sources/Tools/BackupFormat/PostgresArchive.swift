/// What a restore compares of two archives in `pg_dump`'s custom format. Values are left out, because their text
/// depends on the server's version and time zone.
package struct PostgresArchive: Equatable {
    /// The formats of PostgreSQL 15 to 18 are 1.14 to 1.16.
    private enum Format {
        static let major: UInt8 = 1
        static let known: ClosedRange<UInt8> = 14...16
        static let withCompressionByte: UInt8 = 15
        static let withRelationKind: UInt8 = 16
        static let tableBlock: UInt8 = 1
        static let largeObjectsBlock: UInt8 = 3
    }

    /// The major version of the server that was dumped.
    package private(set) var version: Int?
    /// For each table, by its schema and name: the lines of its `COPY`, which are its rows and a fixed ending.
    private var lines: [[[UInt8]]: Int] = [:]
    private var largeObjectBytes: [Int: Int] = [:]

    /// Reads the stream of a space of kind `postgres`: a line of settings, then the archive. Nil for an unknown format.
    ///
    /// - Parameter next: some bytes, or nil at the end.
    package init?(reading next: @escaping () throws -> ArraySlice<UInt8>?) throws {
        var input = Input(next: next)
        while try input.byte() != UInt8(ascii: "\n") {}
        guard try input.bytes(5).elementsEqual("PGDMP".utf8), try input.byte() == Format.major,
            case let minor = try input.byte(), Format.known.contains(minor)
        else { return nil }
        _ = try input.byte()  // The revision.
        input.integerBytes = Int(try input.byte())
        let offsetBytes = Int(try input.byte())
        _ = try input.byte()  // The kind of archive.
        if minor >= Format.withCompressionByte { _ = try input.byte() } else { _ = try input.integer() }
        for _ in 0..<7 { _ = try input.integer() }  // The date.
        try input.skipTexts(1)  // The database.
        let digits = try input.text()?.prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
        self.version = Int(String(decoding: digits ?? [], as: UTF8.self))
        try input.skipTexts(1)  // The version of pg_dump.
        let names = try Self.names(in: &input, minor: minor, offsetBytes: offsetBytes)
        while try input.hasMore() { try self.readBlock(of: &input, names: names) }
    }

    /// Reads the table of contents, and returns the schema and the name of each entry that has data.
    private static func names(in input: inout Input, minor: UInt8, offsetBytes: Int) throws -> [Int: [[UInt8]]] {
        var names: [Int: [[UInt8]]] = [:]
        for _ in 0..<max(0, try input.integer()) {
            let id = try input.integer()
            let hasData = try input.integer() != 0
            try input.skipTexts(2)  // Its catalog and OID.
            let name = try input.text() ?? []
            try input.skipTexts(1)  // Its kind.
            _ = try input.integer()  // Its section.
            try input.skipTexts(3)  // CREATE, DROP and COPY.
            let schema = try input.text() ?? []
            try input.skipTexts(2)  // The tablespace and the access method.
            if minor >= Format.withRelationKind { _ = try input.integer() }
            try input.skipTexts(2)  // The owner, and "false" for WITH OIDS.
            while try input.text() != nil {}  // What it depends on.
            _ = try input.bytes(1 + offsetBytes)
            if hasData { names[id] = [schema, name] }
        }
        return names
    }

    private mutating func readBlock(of input: inout Input, names: [Int: [[UInt8]]]) throws {
        let kind = try input.byte()
        guard let name = names[try input.integer()] else { throw Input.malformed }
        switch kind {
        case Format.tableBlock:
            var lines = 0
            try input.forEachChunk { chunk in lines += chunk.count { $0 == UInt8(ascii: "\n") } }
            self.lines[name] = lines
        case Format.largeObjectsBlock:
            while case let oid = try input.integer(), oid != 0 {
                var bytes = 0
                try input.forEachChunk { bytes += $0.count }
                self.largeObjectBytes[oid] = bytes
            }
        default: throw Input.malformed
        }
    }

    /// The first thing that `restored` does not have as this archive has it.
    package func difference(from restored: PostgresArchive) -> String? {
        let tables = self.lines.filter { restored.lines[$0.key] != $0.value }.keys.map { name in
            name.map { String(decoding: $0, as: UTF8.self) }.joined(separator: ".")
        }
        if let table = tables.min() { return "the table \(table) is missing, or has another number of rows" }
        return self.largeObjectBytes == restored.largeObjectBytes ? nil : "the large objects differ"
    }

    private struct Input {
        static let malformed = BackupError("the archive of pg_dump is malformed or ends early")
        private static let maxTextBytes = 1 << 20

        let next: () throws -> ArraySlice<UInt8>?
        var integerBytes = 4
        private var rest: ArraySlice<UInt8> = []

        init(next: @escaping () throws -> ArraySlice<UInt8>?) { self.next = next }

        mutating func hasMore() throws -> Bool {
            while self.rest.isEmpty {
                guard let bytes = try self.next() else { return false }
                self.rest = bytes
            }
            return true
        }

        private mutating func pass(_ count: Int, to take: (ArraySlice<UInt8>) -> Void) throws {
            var left = count
            while left > 0 {
                guard try self.hasMore() else { throw Self.malformed }
                let part = self.rest.prefix(left)
                take(part)
                self.rest = self.rest.dropFirst(part.count)
                left -= part.count
            }
        }

        mutating func bytes(_ count: Int) throws -> [UInt8] {
            var bytes: [UInt8] = []
            try self.pass(count) { bytes += $0 }
            return bytes
        }

        mutating func byte() throws -> UInt8 {
            guard try self.hasMore() else { throw Self.malformed }
            return self.rest.removeFirst()
        }

        /// A byte for the sign, then the magnitude in little-endian order.
        mutating func integer() throws -> Int {
            let isNegative = try self.byte() != 0
            var magnitude = 0
            for at in 0..<self.integerBytes { magnitude |= Int(try self.byte()) << (8 * at) }
            return isNegative ? 0 &- magnitude : magnitude
        }

        /// Nil for NULL.
        mutating func text() throws -> [UInt8]? {
            let count = try self.integer()
            guard count <= Self.maxTextBytes else { throw Self.malformed }
            return count < 0 ? nil : try self.bytes(count)
        }

        mutating func skipTexts(_ count: Int) throws {
            for _ in 0..<count { try self.pass(self.integer()) { _ in } }
        }

        mutating func forEachChunk(_ take: (ArraySlice<UInt8>) -> Void) throws {
            while case let count = try self.integer(), count > 0 { try self.pass(count, to: take) }
        }
    }
}
