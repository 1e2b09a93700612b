import Pages

/// Reads as much of SQLite's file format as the events need. A page that cannot be read counts as having nothing.
struct SQLitePages {
    struct Table {
        var root: UInt32
        /// Nil if it does not fit into one page.
        fileprivate var definition: [UInt8]?

        /// A renamed column is not dropped.
        func droppedColumns(since earlier: Table) -> [String] {
            guard self.definition != earlier.definition, let before = earlier.definition.map(SQLitePages.columns),
                let after = self.definition.map(SQLitePages.columns), after.count < before.count
            else { return [] }
            return before.filter { !after.contains($0) }
        }
    }

    private enum PageKind: UInt8 {
        case indexInterior = 2
        case tableInterior = 5
        case indexLeaf = 10
        case tableLeaf = 13
    }

    private static let fileHeaderBytes = 100
    private static let maxLocalBytes = Page.size - 35
    private static let ownPrefixes = ["sqlite_", "kintsugi", "_kintsugi"]

    private let pages: PageTable

    init(_ pages: PageTable) { self.pages = pages }

    /// Changes with the schema.
    var schemaCookie: Int { self.read(1) { Self.number(in: $0, at: 40, bytes: 4) } ?? 0 }

    var tables: [String: Table] {
        var tables: [String: Table] = [:]
        var seen: Set<UInt32> = []
        var pending: [UInt32] = [1]
        while let number = pending.popLast() {
            guard seen.insert(number).inserted, let page = self.read(number, Array.init) else { continue }
            let start = number == 1 ? Self.fileHeaderBytes : 0
            let isLeaf = PageKind(rawValue: page[start]) == .tableLeaf
            let cells = (0..<Self.number(in: page, at: start + 3, bytes: 2)).map {
                Self.number(in: page, at: start + (isLeaf ? 8 : 12) + 2 * $0, bytes: 2)
            }
            if isLeaf {
                for case let (name, table)? in cells.map({ Self.table(in: page.dropFirst($0)) }) {
                    tables[name] = table
                }
            } else {
                pending += (cells + [start + 8]).map { UInt32(Self.number(in: page, at: $0, bytes: 4)) }
            }
        }
        return tables.filter { table in !Self.ownPrefixes.contains { table.key.hasPrefix($0) } }
    }

    /// A page of a table's tree. A table without row IDs is stored as an index, which has rows in all its pages.
    func node(_ number: UInt32) -> RowCounter.Node {
        let node = self.read(number) { page -> RowCounter.Node in
            let cells = Self.number(in: page, at: 3, bytes: 2)
            guard let kind = PageKind(rawValue: page[0]) else { return (0, []) }
            guard kind == .tableInterior || kind == .indexInterior else { return (cells, []) }
            let places = (0..<cells).map { Self.number(in: page, at: 12 + 2 * $0, bytes: 2) } + [8]
            return (kind == .indexInterior ? cells : 0, places.map { UInt32(Self.number(in: page, at: $0, bytes: 4)) })
        }
        return node ?? (0, [])
    }

    private func read<Value>(_ number: UInt32, _ body: (UnsafeRawBufferPointer) -> Value) -> Value? {
        guard number >= 1, number <= self.pages.count, let page = try? self.pages.page(number) else { return nil }
        return withExtendedLifetime(page) { body(page.buffer) }
    }

    /// A row of `sqlite_schema` has a type, a name, a table's name, a root page and a definition.
    private static func table(in cell: ArraySlice<UInt8>) -> (name: String, table: Table)? {
        var rest = cell
        let (size, _) = (Self.varint(&rest), Self.varint(&rest))
        var header = rest
        var values = rest.dropFirst(Self.varint(&header))
        let fields = (0..<5).map { _ -> ArraySlice<UInt8> in
            let type = Self.varint(&header)
            let length = type >= 12 ? (type - 12) / 2 : type <= 4 ? type : 0
            defer { values = values.dropFirst(length) }
            return values.prefix(length)
        }
        guard fields[0].elementsEqual("table".utf8), !fields[3].isEmpty else { return nil }
        let root = UInt32(clamping: Self.number(in: fields[3], at: 0, bytes: 4))
        let definition = size <= Self.maxLocalBytes ? Array(fields[4]) : nil
        return (String(decoding: fields[1], as: UTF8.self), Table(root: root, definition: definition))
    }

    /// The first word of each item in the list of a `CREATE TABLE`, but for constraints.
    private static func columns(in definition: [UInt8]) -> [String] {
        let token = #/"(?:[^"]|"")*"|'[^']*'|/\*(?s:.*?)\*/|--.*|\w+|[(),]/#
        let constraints = ["CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN"]
        var (names, depth, isFirst) = ([String](), 0, false)
        for word in String(decoding: definition, as: UTF8.self).matches(of: token).map({ String($0.output) })
        where !word.hasPrefix("/*") && !word.hasPrefix("--") {
            if isFirst, !constraints.contains(word.uppercased()) { names.append(word.filter { $0 != "\"" }) }
            depth += word == "(" ? 1 : word == ")" ? -1 : 0
            isFirst = depth == 1 && (word == "(" || word == ",")
        }
        return names
    }

    private static func varint(_ bytes: inout ArraySlice<UInt8>) -> Int {
        var value = 0
        for _ in 0..<8 {
            guard let byte = bytes.popFirst() else { break }
            value = value << 7 | Int(byte & 0x7f)
            if byte < 0x80 { break }
        }
        return value
    }

    private static func number(in bytes: some Collection<UInt8>, at offset: Int, bytes count: Int) -> Int {
        bytes.dropFirst(offset).prefix(count).reduce(0) { $0 << 8 | Int($1) }
    }
}
