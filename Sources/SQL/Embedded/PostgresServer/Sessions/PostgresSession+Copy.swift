import Database
import PostgresLanguage
import Replication
import SQLText

/// COPY … FROM STDIN and TO STDOUT, as text, CSV and in binary.
extension PostgresSession {
    func copy(_ prepared: Prepared, isFrom: Bool) throws {
        guard case .copy(let copy) = try self.begin(prepared, writes: isFrom).statement.action else { return }
        let format = try CopyFormat(copy.options)
        let columns = copy.columns.map { ($0.name, $0.type ?? .text) }
        if copy.isFrom {
            self.enforceTriggers(of: copy.table)
            self.sql.lastKey = 0
            try self.copyIn(copy.sql, into: copy.table, columns, format)
            if copy.drawsKey { try self.noteKey(of: copy.table) }
        } else {
            try self.sql.reserveDraws()
            try self.copyOut(copy.sql, columns, format)
        }
    }

    private func announce(_ kind: Unicode.Scalar, _ count: Int, _ format: CopyFormat) {
        self.out.message(kind) { buffer in
            buffer.byte(format.kind == .binary ? 1 : 0)
            buffer.int16(Int16(count))
            for _ in 0..<count { buffer.int16(format.kind == .binary ? 1 : 0) }
        }
    }

    // MARK: Out

    private func copyOut(_ text: String, _ columns: [(String, PostgresType)], _ format: CopyFormat) throws {
        guard format.header != .matching else {
            throw PostgresError("0A000", "cannot use \"match\" with HEADER in COPY TO")
        }
        guard let statement = try self.sql.statement(text) else { return }
        defer { statement.reset() }
        let types = (0..<statement.columnCount).map { index in
            index < columns.count
                ? columns[index].1 : statement.declaredType(index).map { PostgresType(declaration: $0) } ?? .text
        }
        self.announce("H", types.count, format)
        var rows = 0
        guard format.kind != .binary else {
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
        func line(_ fields: [String?]) { self.out.message("d") { format.write(fields, to: &$0) } }
        if format.header != .none { line((0..<types.count).map { statement.columnName($0) }) }
        while try statement.step() {
            line(
                types.enumerated().map {
                    WireValue.text(
                        self.settings.styles.apply(to: statement[column: $0], $1), as: $1, in: self.settings.zone.zone)
                })
            rows += 1
            try self.flushIfLong()
        }
        self.out.message("c")
        self.complete("COPY \(rows)")
    }

    // MARK: In

    private func copyIn(_ text: String, into table: String, _ columns: [(String, PostgresType)], _ format: CopyFormat)
        throws
    {
        guard let statement = try self.sql.statement(text) else { return }
        defer { statement.reset() }
        self.announce("G", columns.count, format)
        try self.flush()
        var parser = CopyParser(format, columns: columns.count)
        var binary = BinaryCopyParser()
        var rows = 0
        var header = format.header
        var failure: (any Error)?
        /// The column whose value could not be read.
        var wrongColumn: Int?
        let (zone, isBinary) = (self.settings.zone.zone, format.kind == .binary)
        func takeText(_ fields: [String?]) throws {
            guard header != .none else { return try take(fields) { SQLValue(try Constant($0, as: $1, in: zone)) } }
            guard header == .present || fields.elementsEqual(columns, by: { $0?.isExactly($1.0) ?? false }) else {
                throw PostgresError(
                    "22P04", "the header line does not match the columns",
                    detail: "Expected: \(columns.map(\.0).joined(separator: ", ")).")
            }
            header = .none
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
                wrongColumn = index
                try statement.bind(try field.map { try read($0, columns[index].1) } ?? .null, at: index + 1)
            }
            wrongColumn = nil
            _ = try statement.step()
            statement.reset()
            rows += 1
        }
        /// With the place in the data. What is wrong with the database itself is not the fault of a line.
        func located(_ error: any Error) -> any Error {
            guard (error as? SQLiteError)?.cause == nil else { return error }
            var result = PostgresError(error)
            if let error = error as? SQLiteError, error.code & 0xff == 19, let schema = self.schema?.1 {
                result = PostgresError(error, "INSERT", table, schema)
            }
            let line =
                isBinary
                ? ""
                : ": \"\(String(decoding: parser.line.prefix(100), as: UTF8.self))\(parser.line.count > 100 ? "..." : "")\""
            let place = wrongColumn.map { ", column \(columns[$0].0)" } ?? line
            result.context = "COPY \(QualifiedName.plain(table)), line \(isBinary ? rows + 1 : parser.number)\(place)"
            if parser.line.starts(with: "\u{feff}".utf8), parser.number == 1 {
                result.hint = "The data begins with a byte order mark, which counts as part of the first value."
            }
            return result
        }
        while true {
            let message = try self.read()
            switch message.kind {
            case UInt8(ascii: "d"):
                guard failure == nil else { continue }
                self.transactionHash = Fingerprint(of: Self.identity(of: message.body), in: self.transactionHash).hash
                do {
                    try isBinary ? binary.add(message.body, takeBinary) : parser.add(message.body, takeText)
                } catch {
                    failure = located(error)
                }
            case UInt8(ascii: "c"):
                if let failure { throw failure }
                do { try isBinary ? binary.finish() : parser.finish(takeText) } catch { throw located(error) }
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
