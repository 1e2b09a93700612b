import Database
import PostgresLanguage

/// COPY … FROM STDIN and TO STDOUT, as text, CSV and in binary.
extension PostgresSession {
    private struct Format {
        var isCSV = false
        var isBinary = false
        var delimiter = UInt8(ascii: "\t")
        var null = "\\N"
        var hasHeader = false

        init(_ options: [String: String]) throws {
            let format = options["format"]?.lowercased() ?? (options["csv"] != nil ? "csv" : "text")
            guard ["text", "csv", "binary"].contains(format) else {
                throw PostgresError("22023", "COPY format \"\(format)\" not recognized")
            }
            let known: Set<String> = ["format", "csv", "delimiter", "null", "header", "encoding", "freeze"]
            if let other = options.first(where: { !known.contains($0.key) && !($0.key == "quote" && $0.value == "\"") })
            {
                throw PostgresError("0A000", "COPY with \(other.key) is not supported")
            }
            self.isCSV = format == "csv"
            self.isBinary = format == "binary"
            if self.isCSV { (self.delimiter, self.null) = (UInt8(ascii: ","), "") }
            if let delimiter = options["delimiter"] {
                guard delimiter.utf8.count == 1 else {
                    throw PostgresError("0A000", "COPY delimiter must be a single one-byte character")
                }
                self.delimiter = delimiter.utf8.first!
            }
            self.null = options["null"] ?? self.null
            self.hasHeader = !["false", "off", "0", nil].contains(options["header"])
        }
    }

    func copy(_ prepared: Prepared, isFrom: Bool) throws {
        guard case .copy(let copy) = try self.begin(prepared, writes: isFrom).statement.action else { return }
        let format = try Format(copy.options)
        let columns = copy.columns.map { ($0.name, $0.type ?? .text) }
        if copy.isFrom {
            try self.copyIn(copy.sql, columns, format)
        } else {
            try self.copyOut(copy.sql, columns, format)
        }
    }

    private func announce(_ kind: Unicode.Scalar, _ count: Int, _ format: Format) {
        self.out.message(kind) { buffer in
            buffer.byte(format.isBinary ? 1 : 0)
            buffer.int16(Int16(count))
            for _ in 0..<count { buffer.int16(format.isBinary ? 1 : 0) }
        }
    }

    // MARK: Out

    private func copyOut(_ text: String, _ columns: [(String, PostgresType)], _ format: Format) throws {
        guard let statement = try self.sql.statement(text) else { return }
        defer { statement.reset() }
        let types = (0..<statement.columnCount).map { index in
            index < columns.count
                ? columns[index].1 : statement.declaredType(index).map { PostgresType(declaration: $0) } ?? .text
        }
        self.announce("H", types.count, format)
        var rows = 0
        guard !format.isBinary else {
            self.out.message("d", BinaryCopyParser.begin)
            while try statement.step() {
                try self.out.message("d") { buffer in
                    buffer.int16(Int16(types.count))
                    for (index, type) in types.enumerated() {
                        try WireValue.encode(statement[column: index], as: type, isBinary: true, to: &buffer)
                    }
                }
                rows += 1
                try self.flushIfLong()
            }
            self.out.message("d") { $0.int16(-1) }
            self.out.message("c")
            return self.complete("COPY \(rows)")
        }
        func line(_ fields: [String?]) {
            let text = fields.map { field in
                guard let field else { return format.null }
                return format.isCSV ? Self.csv(field, format) : Self.escaped(field, format)
            }.joined(separator: String(UnicodeScalar(format.delimiter)))
            self.out.message("d") { buffer in
                buffer.raw(text.utf8)
                buffer.byte(10)
            }
        }
        if format.hasHeader { line((0..<types.count).map { statement.columnName($0) }) }
        while try statement.step() {
            line(types.enumerated().map { WireValue.text(statement[column: $0], as: $1, in: self.settings.zone.zone) })
            rows += 1
            try self.flushIfLong()
        }
        self.out.message("c")
        self.complete("COPY \(rows)")
    }

    private static func escaped(_ text: String, _ format: Format) -> String {
        guard text.utf8.contains(where: { $0 < 32 || $0 == 92 || $0 == format.delimiter }) else { return text }
        return text.unicodeScalars.reduce(into: "") { out, scalar in
            switch scalar {
            case "\\": out += "\\\\"
            case "\n": out += "\\n"
            case "\r": out += "\\r"
            case "\t": out += "\\t"
            default:
                if scalar.value == UInt32(format.delimiter) { out += "\\" }
                out.unicodeScalars.append(scalar)
            }
        }
    }

    private static func csv(_ text: String, _ format: Format) -> String {
        guard text.isEmpty || text.utf8.contains(where: { $0 == format.delimiter || $0 == 34 || $0 == 10 || $0 == 13 })
        else {
            return text
        }
        return "\"" + text.split(separator: "\"", omittingEmptySubsequences: false).joined(separator: "\"\"") + "\""
    }

    // MARK: In

    private func copyIn(_ text: String, _ columns: [(String, PostgresType)], _ format: Format) throws {
        guard let statement = try self.sql.statement(text) else { return }
        defer { statement.reset() }
        self.announce("G", columns.count, format)
        try self.flush()
        var parser = CopyParser(isCSV: format.isCSV, delimiter: format.delimiter, null: format.null)
        var binary = BinaryCopyParser()
        var rows = 0
        var skipsHeader = format.hasHeader
        var failure: (any Error)?
        let zone = self.settings.zone.zone
        func takeText(_ fields: [String?]) throws {
            if skipsHeader {
                skipsHeader = false
                return
            }
            try take(fields) { SQLValue(try Constant($0, as: $1, in: zone)) }
        }
        func takeBinary(_ fields: [ArraySlice<UInt8>?]) throws {
            try take(fields) { try WireValue.decode($0, as: $1, isBinary: true, in: zone) }
        }
        func take<Field>(_ fields: [Field?], _ read: (Field, PostgresType) throws -> SQLValue) throws {
            guard fields.count == columns.count else {
                throw PostgresError(
                    "22P04",
                    fields.count < columns.count
                        ? "missing data for column \"\(columns[fields.count].0)\""
                        : "extra data after last expected column")
            }
            for (index, field) in fields.enumerated() {
                try statement.bind(try field.map { try read($0, columns[index].1) } ?? .null, at: index + 1)
            }
            _ = try statement.step()
            statement.reset()
            rows += 1
        }
        while true {
            let message = try self.read()
            switch message.kind {
            case UInt8(ascii: "d"):
                guard failure == nil else { continue }
                do {
                    try format.isBinary ? binary.add(message.body, takeBinary) : parser.add(message.body, takeText)
                } catch {
                    failure = error
                }
            case UInt8(ascii: "c"):
                if let failure { throw failure }
                try format.isBinary ? binary.finish() : parser.finish(takeText)
                try self.checkUniqueness(isEnd: false)
                return self.complete("COPY \(rows)")
            case UInt8(ascii: "f"):
                var reader = MessageReader(message.body)
                throw PostgresError("57014", "COPY from stdin failed: \(try reader.string())")
            case UInt8(ascii: "H"), UInt8(ascii: "S"): continue
            default: throw ProtocolViolation(message: "unexpected message type during COPY from stdin")
            }
        }
    }
}

/// Splits what COPY sends into lines and fields.
struct CopyParser {
    private let isCSV: Bool
    private let delimiter: UInt8
    private let null: [UInt8]
    private var field: [UInt8] = []
    private var fields: [String?] = []
    private var isQuoted = false
    private var wasQuoted = false
    private var isEscaped = false
    /// Of a text field, as it came: `\N` is told before its escapes are taken away.
    private var raw: [UInt8] = []
    private var isEmptyLine = true
    private var isEnded = false

    init(isCSV: Bool, delimiter: UInt8, null: String) {
        self.isCSV = isCSV
        self.delimiter = delimiter
        self.null = Array(null.utf8)
    }

    mutating func add(_ bytes: [UInt8], _ take: ([String?]) throws -> Void) throws {
        for byte in bytes where !self.isEnded {
            if byte == 10, !self.isQuoted, !self.isEscaped {
                try self.endLine(take)
                continue
            }
            if byte == 13, !self.isQuoted, !self.isEscaped { continue }
            self.isEmptyLine = false
            if byte == self.delimiter, !self.isQuoted, !self.isEscaped {
                try self.endField()
            } else if self.isCSV {
                if byte == 34 {
                    // A quote within quotes is written twice.
                    if !self.isQuoted, self.wasQuoted { self.field.append(34) }
                    self.isQuoted.toggle()
                    self.wasQuoted = true
                } else {
                    self.field.append(byte)
                }
            } else {
                self.raw.append(byte)
                if self.isEscaped {
                    let meanings: [UInt8: UInt8] = [110: 10, 114: 13, 116: 9, 98: 8, 102: 12, 118: 11]
                    self.field.append(meanings[byte] ?? byte)
                    self.isEscaped = false
                } else if byte == 92 {
                    self.isEscaped = true
                } else {
                    self.field.append(byte)
                }
            }
        }
    }

    mutating func finish(_ take: ([String?]) throws -> Void) throws {
        guard !self.isQuoted else { throw PostgresError("22P04", "unterminated CSV quoted field") }
        if !self.isEmptyLine { try self.endLine(take) }
    }

    private mutating func endField() throws {
        let isNull = self.isCSV ? !self.wasQuoted && self.field == self.null : self.raw == self.null
        if isNull {
            self.fields.append(nil)
        } else {
            guard let text = String(validating: self.field, as: UTF8.self) else {
                throw PostgresError("22021", "invalid byte sequence for encoding \"UTF8\"")
            }
            self.fields.append(text)
        }
        self.field.removeAll(keepingCapacity: true)
        self.raw.removeAll(keepingCapacity: true)
        self.wasQuoted = false
    }

    private mutating func endLine(_ take: ([String?]) throws -> Void) throws {
        defer {
            self.fields.removeAll(keepingCapacity: true)
            self.isEmptyLine = true
        }
        // The end of data in the protocol's old form.
        if self.raw == [92, 46], self.fields.isEmpty {
            self.isEnded = true
            return
        }
        try self.endField()
        try take(self.fields)
    }
}
