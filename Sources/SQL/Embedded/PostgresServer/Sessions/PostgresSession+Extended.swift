import Database
import Platform
import PostgresLanguage
import SQLText

/// A statement with its parameters, ready to run.
struct Portal {
    var prepared: Prepared
    var values: [SQLValue]
    var formats: [Int16]
    /// Of a result that the client takes in pieces: messages that it has not had. Empty: it has run to its end.
    var rest: [ArraySlice<UInt8>]?
    var tag = ""
    /// Of its parameters and its result.
    var bytes = 0
    /// Of the statement with its parameters, for crash notes.
    var identity: [UInt8] = []
}

/// Parse, Bind, Describe, Execute, Sync.
extension PostgresSession {
    /// A longer run of messages without a Sync is not kept, and so cannot run again after a fail-over.
    private static let maxUnitBytes = 256 << 20

    /// What comes up to Sync is one transaction. It is kept until then: a commit that a fail-over cut runs again from the
    /// beginning, as long as the client has heard nothing of it.
    func extendedQuery(_ message: ClientMessage) throws {
        if self.skipsToSync {
            guard message.kind == UInt8(ascii: "S") else { return }
            self.skipsToSync = false
            return try self.ready()
        }
        if self.unit.isEmpty {
            self.cancellation.clear()
            // Answers to what is not in the unit would be lost.
            self.isPastReturn = self.out.count > 0
            self.beforeUnit = self.outset
            self.unitBytes = 0
        }
        let canBeginAnew = self.block == .idle || self.block == .implicit
        if canBeginAnew {
            self.unitBytes += message.body.count + 64
            if self.unitBytes > Self.maxUnitBytes { (self.unit, self.isPastReturn) = ([], true) }
            self.unit.append(message)
        }
        let giveUp = Deadline.after(milliseconds: 20_000)
        while true {
            do {
                try self.process(message)
                return
            } catch let error as ClientStream.Closed {
                throw error
            } catch let error as ProtocolViolation {
                throw error
            } catch {
                var error = self.fail(error)
                while canBeginAnew, !self.isPastReturn, error as? DatabaseError == .undone, .now < giveUp {
                    self.goBack(to: self.beforeUnit)
                    do {
                        // All but the last are as they were; the last may be Sync, which answers.
                        for earlier in self.unit { try self.process(earlier) }
                        return
                    } catch let closed as ClientStream.Closed {
                        throw closed
                    } catch let other { error = self.fail(other) }
                }
                try self.tell(error)
                // Its client has heard of it: it never runs again.
                self.unit = []
                if message.kind == UInt8(ascii: "S") { return try self.ready() }
                self.skipsToSync = true
                // A client may wait for this alone: asyncpg asks for a Flush, not for the end.
                return try self.flush()
            }
        }
    }

    private func process(_ message: ClientMessage) throws {
        var reader = MessageReader(message.body)
        switch message.kind {
        case UInt8(ascii: "P"):
            try self.watch.run("parse", self.identity(of: message)) { try self.parse(&reader) }
        case UInt8(ascii: "B"):
            let identity = self.identity(of: message)
            try self.watch.run("bind", identity) { try self.bind(&reader, identity) }
        case UInt8(ascii: "D"): try self.describe(&reader)
        case UInt8(ascii: "E"):
            try self.watchStatement("execute", self.identity(of: message)) { try self.run(&reader) }
        case UInt8(ascii: "C"):
            let isStatement = try reader.byte() == UInt8(ascii: "S")
            let name = try reader.string()
            if isStatement { self.statements[exactly: name] = nil } else { self.portals[exactly: name] = nil }
            self.out.message("3")
        case UInt8(ascii: "H"):
            try self.flush()
            // Nothing has run yet: the transaction begins after this.
            if self.block == .idle {
                self.unit = []
                self.isPastReturn = false
            }
        default:
            if self.block == .implicit { try self.endImplicit() }
            if self.block == .idle { self.portals = [:] }
            try self.ready()
        }
    }

    /// Of Parse, Bind or Execute, without the names of statements and portals, which differ between sessions.
    private func identity(of message: ClientMessage) -> [UInt8] {
        let first = message.body.prefix { $0 != 0 }
        let rest = message.body.dropFirst(first.count + 1)
        switch message.kind {
        case UInt8(ascii: "P"): return Self.identity(of: rest)
        case UInt8(ascii: "B"):
            let name = rest.prefix { $0 != 0 }
            let text = self.statements[exactly: String(decoding: name, as: UTF8.self)]?.text ?? ""
            return Self.identity(of: text.utf8) + Self.identity(of: rest.dropFirst(name.count))
        default: return self.portals[exactly: String(decoding: first, as: UTF8.self)]?.identity ?? []
        }
    }

    private func parse(_ reader: inout MessageReader) throws {
        let name = try reader.string()
        let text = try reader.string()
        var types: [Int: PostgresType] = [:]
        for index in 0..<Int(UInt16(bitPattern: try reader.int16())) {
            let oid = UInt32(bitPattern: try reader.int32())
            // 0 and 705 ("unknown"): the server is to find out.
            guard oid != 0, oid != 705 else { continue }
            guard let type = PostgresType(oid: oid) else {
                throw PostgresError("42704", "type with OID \(oid) does not exist")
            }
            types[index + 1] = type
        }
        guard name.isEmpty || self.statements[exactly: name] == nil else {
            throw PostgresError("42P05", "prepared statement \"\(name)\" already exists")
        }
        try self.checkRoom(forStatement: text)
        var prepared = try self.prepare(text, types: types)
        if case .run? = prepared?.statement.action {
            // The client is told types before anything runs, and keeps to them.
            try self.sql.lookAtSchema()
            if try self.schemaVersion() != prepared?.version { prepared = try self.prepare(text, types: types) }
        }
        self.statements[exactly: name] =
            try prepared
            ?? Prepared(
                text: "", types: [:], statement: Statement(action: .nothing, tag: ""),
                version: try self.schemaVersion(), columns: [], parameterCount: 0)
        self.out.message("1")
    }

    private func bind(_ reader: inout MessageReader, _ identity: [UInt8]) throws {
        let portal = try reader.string()
        let name = try reader.string()
        guard var prepared = self.statements[exactly: name] else {
            throw PostgresError("26000", "prepared statement \"\(name)\" does not exist")
        }
        // Tables may have changed since, and with them the types that the client is told before it runs.
        if !prepared.text.isEmpty, try self.schemaVersion() != prepared.version,
            let renewed = try self.renew(prepared)
        {
            try Self.checkColumns(of: renewed, as: prepared)
            prepared = renewed
            self.statements[exactly: name] = renewed
        }
        func formats(_ reader: inout MessageReader) throws -> [Int16] {
            try (0..<Int(UInt16(bitPattern: try reader.int16()))).map { _ in
                let format = try reader.int16()
                guard format == 0 || format == 1 else {
                    throw PostgresError("08P01", "unsupported format code: \(format)")
                }
                return format
            }
        }
        let given = try formats(&reader)
        let count = Int(UInt16(bitPattern: try reader.int16()))
        guard count == prepared.parameterCount else {
            throw PostgresError(
                "08P01",
                "bind message supplies \(count) parameters, but prepared statement \"\(name)\" requires \(prepared.parameterCount)"
            )
        }
        let values = try (0..<count).map { index in
            let length = Int(try reader.int32())
            let bytes = length < 0 ? nil : try reader.bytes(length)
            do {
                return try WireValue.decode(
                    bytes, as: prepared.parameter(index + 1), isBinary: Self.format(given, index) == 1,
                    in: self.settings.zone.zone)
            } catch let violation as ProtocolViolation {
                // The message is whole, and the session can go on.
                throw PostgresError(violation)
            }
        }
        let bytes = values.reduce(0) { $0 + $1.size }
        if !portal.isEmpty { try self.checkRoom(for: bytes) }
        self.portals[exactly: portal] = Portal(
            prepared: prepared, values: values, formats: try formats(&reader), bytes: bytes, identity: identity)
        self.out.message("2")
    }

    /// A client that was told a statement's columns reads its rows by them, for ever: drivers prepare it anew upon this error.
    static func checkColumns(of renewed: Prepared, as described: Prepared) throws {
        guard renewed.columns.elementsEqual(described.columns, by: { $0.name == $1.name && $0.type == $1.type }) else {
            throw PostgresError("0A000", "cached plan must not change result type")
        }
    }

    private func describe(_ reader: inout MessageReader) throws {
        let isStatement = try reader.byte() == UInt8(ascii: "S")
        let name = try reader.string()
        let prepared: Prepared
        var formats: [Int16] = []
        if isStatement {
            guard let statement = self.statements[exactly: name] else {
                throw PostgresError("26000", "prepared statement \"\(name)\" does not exist")
            }
            prepared = statement
            self.out.message("t") { buffer in
                buffer.integer(UInt16(clamping: prepared.parameterCount))
                for number in 0..<prepared.parameterCount { buffer.integer(prepared.parameter(number + 1).oid) }
            }
        } else if let cursor = self.cursors[exactly: name] {
            return self.describe(cursor.columns, [])
        } else {
            guard let portal = self.portals[exactly: name] else {
                throw PostgresError("34000", "portal \"\(name)\" does not exist")
            }
            prepared = portal.prepared
            formats = portal.formats
        }
        var columns = prepared.columns
        switch prepared.statement.action {
        case .execute(let target, _): columns = self.statements[exactly: target]?.columns ?? []
        case .fetch(let name, _, isMove: false): columns = self.cursors[exactly: name]?.columns ?? []
        default: break
        }
        if columns.isEmpty { self.out.message("n") } else { self.describe(columns, formats, origins: prepared.origins) }
        // A few bytes ask for a long description, any number of times.
        if self.out.count > Self.maxHeldBytes { try self.flushIfLong() }
    }

    private func run(_ reader: inout MessageReader) throws {
        let name = try reader.string()
        let limit = Int(try reader.int32())
        guard var portal = self.portals[exactly: name] else {
            throw PostgresError("34000", "portal \"\(name)\" does not exist")
        }
        if portal.prepared.text.isEmpty { return self.out.message("I") }
        if portal.rest?.isEmpty ?? false {
            guard portal.prepared.statement.tag == "SELECT" else {
                throw PostgresError("55000", "portal \"\(name)\" cannot be run")
            }
            return self.complete("SELECT 0")
        }
        guard limit > 0 || portal.rest != nil else {
            self.portals[exactly: name]?.rest = []
            return try self.execute(portal.prepared, portal.values, formats: portal.formats, describes: false)
        }
        if portal.rest == nil {
            // The whole result is made now, so that no statement is left half-way while others run.
            let before = self.out
            self.out = MessageBuffer()
            defer { self.out = before }
            let wasHeld = self.holdsResults
            self.holdsResults = true
            defer { self.holdsResults = wasHeld }
            try self.execute(portal.prepared, portal.values, formats: portal.formats, describes: false)
            try self.checkRoom(for: self.out.count)
            portal.bytes += self.out.count
            portal.rest = Self.messages(self.out.bytes)
        }
        var rest = portal.rest!
        let rows = rest.prefix(limit > 0 ? limit : .max).prefix { $0.first == UInt8(ascii: "D") }
        for row in rows { self.out.raw(row) }
        rest.removeFirst(rows.count)
        if limit > 0, rows.count == limit {
            self.out.message("s")
        } else {
            for message in rest { self.out.raw(message) }
            rest = []
        }
        portal.rest = rest
        self.portals[exactly: name] = portal
        try self.flushIfLong()
    }

    private static func messages(_ bytes: [UInt8]) -> [ArraySlice<UInt8>] {
        var messages: [ArraySlice<UInt8>] = []
        var place = 0
        while place < bytes.count {
            let length = bytes[place + 1...place + 4].reduce(0) { $0 << 8 | Int($1) }
            messages.append(bytes[place..<place + 1 + length])
            place += 1 + length
        }
        return messages
    }
}
