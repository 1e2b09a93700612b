import Database
import PostgresLanguage
import SQLText

/// Values between SQLite and the wire.
enum WireValue {
    /// A parameter, as the client sent it.
    /// - Parameter zone: the session's.
    static func decode(
        _ bytes: ArraySlice<UInt8>?, as type: PostgresType, isBinary: Bool, in zone: Zone = .utc
    ) throws -> SQLValue {
        guard let bytes else { return .null }
        guard isBinary else { return SQLValue(try Constant(MessageReader.text(bytes), as: type, in: zone)) }
        func integer() throws -> Int64 {
            guard let first = bytes.first, [1, 2, 4, 8].contains(bytes.count) else { throw self.wrong(type) }
            return bytes.reduce(first >= 128 ? -1 : 0) { $0 << 8 | Int64($1) }
        }
        if type.isArray { return try self.decodeArray(bytes, type) }
        switch type.kind {
        case .bool: return .integer(try integer() == 0 ? 0 : 1)
        case .int2, .int4, .int8: return .integer(try integer())
        case .oid, .xid, .regclass, .regtype, .regproc, .regnamespace: return .integer(try integer() & 0xffff_ffff)
        case .float4:
            guard bytes.count == 4 else { throw self.wrong(type) }
            return self.real(Double(Float(bitPattern: UInt32(truncatingIfNeeded: try integer()))))
        case .float8:
            guard bytes.count == 8 else { throw self.wrong(type) }
            return self.real(Double(bitPattern: UInt64(bitPattern: try integer())))
        case .bytea: return .blob(Array(bytes))
        case .date:
            let days = try integer()
            if let endless = self.endless(days, Int32.self) { return endless }
            guard days.magnitude < 3_000_000 else { throw self.wrong(type) }
            return .text(Moment(microseconds: days * Moment.day).date)
        case .timestamp, .timestamptz:
            let microseconds = try integer()
            if let endless = self.endless(microseconds, Int64.self) { return endless }
            // 8,000 years, from 2000.
            guard abs(microseconds / Moment.day) < 2_921_940 else { throw self.wrong(type) }
            return .text(Moment(microseconds: microseconds).timestamp)
        case .time:
            let time = try integer()
            guard (0...Moment.day).contains(time) else { throw self.wrong(type) }
            return .text(Moment.time(time))
        case .interval:
            var reader = MessageReader(Array(bytes))
            let microseconds = try reader.bytes(8).reduce(Int64(0)) { $0 << 8 | Int64($1) }
            guard microseconds.magnitude < 1 << 62 else { throw self.wrong(type) }
            let days = Int64(try reader.int32())
            return .text(
                Interval(months: Int64(try reader.int32()), days: days, microseconds: microseconds).description)
        case .uuid:
            guard bytes.count == 16 else { throw self.wrong(type) }
            return SQLValue(try Constant(Constant.hexadecimal(bytes), as: type))
        case .numeric: return SQLValue(try Constant(try self.decodeNumeric(Array(bytes)), as: type))
        case .jsonb:
            guard bytes.first == 1 else { throw self.wrong(type) }
            return SQLValue(try Constant(MessageReader.text(bytes.dropFirst()), as: type))
        case .json, .bpchar: return SQLValue(try Constant(MessageReader.text(bytes), as: type))
        case .timetz:
            var reader = MessageReader(Array(bytes))
            let time = try reader.bytes(8).reduce(Int64(0)) { $0 << 8 | Int64($1) }
            let west = Int64(try reader.int32())
            guard (0...Moment.day).contains(time), abs(west) < 86_400 else { throw self.wrong(type) }
            return .text(Moment.time(time) + Zone.text(ofOffset: -west))
        case .text, .varchar, .name, .char, .record, .void, .int2vector, .oidvector:
            return .text(try MessageReader.text(bytes))
        }
    }

    /// SQLite would make NULL of NaN.
    private static func real(_ value: Double) -> SQLValue { value.isNaN ? .text("NaN") : .real(value) }

    /// The greatest number and the least stand for infinity.
    private static func endless<Number: FixedWidthInteger>(_ value: Int64, _ kind: Number.Type) -> SQLValue? {
        value == Int64(Number.max) ? .text("infinity") : value == Int64(Number.min) ? .text("-infinity") : nil
    }

    private static func wrong(_ type: PostgresType) -> PostgresError {
        PostgresError("22P03", "incorrect binary data format for type \(type.description)")
    }

    /// Digits in groups of four: how many, the first one's weight, the sign, digits after the point.
    private static func decodeNumeric(_ bytes: [UInt8]) throws -> String {
        var reader = MessageReader(bytes)
        let count = Int(try reader.int16())
        let weight = Int(try reader.int16())
        let sign = UInt16(bitPattern: try reader.int16())
        let scale = Int(try reader.int16())
        if let name = [0xc000: "NaN", 0xd000: "Infinity", 0xf000: "-Infinity"][sign] { return name }
        guard (0...64).contains(count), abs(weight) < 64, (0...256).contains(scale) else { throw self.wrong(.numeric) }
        let groups = try (0..<count).map { _ in Int(try reader.int16()) }
        guard groups.allSatisfy({ (0...9999).contains($0) }) else { throw self.wrong(.numeric) }
        func digits(_ place: Int) -> String {
            let group = groups.indices.contains(place) ? groups[place] : 0
            return String("000\(group)".suffix(4))
        }
        let whole = weight < 0 ? "0" : (0...weight).map(digits).joined()
        var fraction = ""
        var place = weight + 1
        while fraction.count < scale {
            fraction += place < 0 ? "0000" : digits(place)
            place += 1
        }
        return (sign == 0x4000 ? "-" : "") + whole + (scale > 0 ? "." + fraction.prefix(scale) : "")
    }

    private static func decodeArray(_ bytes: ArraySlice<UInt8>, _ type: PostgresType) throws -> SQLValue {
        var reader = MessageReader(Array(bytes))
        let dimensions = try reader.int32()
        _ = try reader.int32()
        let element = PostgresType(oid: UInt32(bitPattern: try reader.int32())) ?? PostgresType(type.kind)
        guard dimensions > 0 else { return .text("{}") }
        guard dimensions == 1 else {
            throw PostgresError("0A000", "arrays of more than one dimension are not supported")
        }
        let count = Int(try reader.int32())
        _ = try reader.int32()
        guard count >= 0 else { throw self.wrong(type) }
        var items: [String?] = []
        for _ in 0..<count {
            let length = Int(try reader.int32())
            guard length >= 0 else {
                items.append(nil)
                continue
            }
            let value = try self.decode(try reader.bytes(length), as: element, isBinary: true)
            items.append(self.text(value, as: element))
        }
        return .text(ArrayText.encode(items))
    }

    // MARK: To the client

    /// The text form; nil for NULL.
    static func text(_ value: SQLValue, as type: PostgresType, in zone: Zone = .utc) -> String? {
        value.constant.text(as: type, in: zone)
    }

    static func encode(
        _ value: SQLValue, as type: PostgresType, isBinary: Bool, in zone: Zone = .utc, to buffer: inout MessageBuffer
    ) throws {
        if value == .null { return buffer.int32(-1) }
        try buffer.counted { buffer in
            guard isBinary else {
                // What a whole number cannot hold became a double in SQLite, or a longer one.
                switch (type.isArray ? .text : type.kind, value) {
                case (.int4, .integer(let number)) where Int32(exactly: number) == nil,
                    (.int2, .integer(let number)) where Int16(exactly: number) == nil:
                    throw PostgresError("22003", "\(type.description) out of range")
                case (.int8, .real(let number)) where Int64(exactly: number) == nil,
                    (.int4, .real(let number)) where Int32(exactly: number) == nil:
                    throw PostgresError("22003", "\(type.description) out of range")
                default: return buffer.raw(self.text(value, as: type, in: zone)!.utf8)
                }
            }
            try self.encodeBinary(value, type, &buffer)
        }
    }

    private static func encodeBinary(_ value: SQLValue, _ type: PostgresType, _ buffer: inout MessageBuffer) throws {
        func outOfRange() -> PostgresError {
            PostgresError("22003", "a value is out of range for type \(type.description)")
        }
        func integer<T: FixedWidthInteger>(_ kind: T.Type) throws -> T {
            switch value {
            case .integer(let number):
                guard let exact = T(exactly: number) else { throw outOfRange() }
                return exact
            case .real(let number):
                guard let exact = T(exactly: number) else { throw outOfRange() }
                return exact
            default: throw outOfRange()
            }
        }
        func number() throws -> Double {
            switch value {
            case .integer(let number): Double(number)
            case .real(let number): number
            case .text("NaN"): .nan
            default: throw outOfRange()
            }
        }
        func moment() throws -> Moment {
            guard case .text(let text) = value, let moment = Moment(text) else { throw outOfRange() }
            return moment
        }
        if type.isArray {
            guard case .text(let text) = value else { throw outOfRange() }
            return try self.encodeArray(text, PostgresType(type.kind), &buffer)
        }
        if type.isMoment, value == .text("infinity") || value == .text("-infinity") {
            let isLate = value == .text("infinity")
            return type.kind == .date
                ? buffer.integer(isLate ? Int32.max : Int32.min) : buffer.integer(isLate ? Int64.max : Int64.min)
        }
        switch type.kind {
        case .bool: buffer.byte(try integer(Int64.self) == 0 ? 0 : 1)
        case .int2: buffer.integer(try integer(Int16.self))
        case .int4: buffer.integer(try integer(Int32.self))
        case .int8: buffer.integer(try integer(Int64.self))
        case .oid, .xid, .regclass, .regtype, .regproc, .regnamespace: buffer.integer(try integer(UInt32.self))
        case .float4: buffer.integer(Float(try number()).bitPattern)
        case .float8: buffer.integer(try number().bitPattern)
        case .date: buffer.integer(Int32(clamping: Moment.floor(try moment().microseconds, Moment.day)))
        case .timestamp, .timestamptz: buffer.integer(try moment().microseconds)
        case .time:
            guard case .text(let text) = value, let time = Moment.time(text) else { throw outOfRange() }
            buffer.integer(time)
        case .interval:
            guard case .text(let text) = value, let interval = Interval(text) else { throw outOfRange() }
            buffer.integer(interval.microseconds)
            buffer.int32(Int32(clamping: interval.days))
            buffer.int32(Int32(clamping: interval.months))
        case .uuid:
            guard case .text(let text) = value,
                let bytes = Constant.bytes(hexadecimal: Array(text.utf8).filter { $0 != 45 }), bytes.count == 16
            else { throw outOfRange() }
            buffer.raw(bytes)
        case .numeric: try self.encodeNumeric(self.text(value, as: type)!, &buffer)
        case .jsonb:
            buffer.byte(1)
            buffer.raw(self.text(value, as: type)!.utf8)
        case .bytea:
            if case .blob(let bytes) = value {
                buffer.raw(bytes)
            } else {
                buffer.raw(self.text(value, as: .text)!.utf8)
            }
        case .timetz:
            guard case .text(let text) = value, let (time, offset) = Moment.zonedTime(text) else { throw outOfRange() }
            buffer.integer(time)
            buffer.int32(Int32(clamping: -(offset ?? 0) / 1_000_000))
        case .int2vector, .oidvector:
            // An array that begins at 0.
            let items = self.text(value, as: type)!.splitExactly(at: " ").filter { !$0.isEmpty }
            let element = PostgresType(type.kind == .int2vector ? .int2 : .oid)
            try self.encodeArray(ArrayText.encode(items), element, lowerBound: 0, &buffer)
        case .text, .varchar, .bpchar, .name, .char, .json, .record, .void:
            buffer.raw(self.text(value, as: type)!.utf8)
        }
    }

    private static func encodeNumeric(_ text: String, _ buffer: inout MessageBuffer) throws {
        if let sign = ["NaN": 0xc000, "Infinity": 0xd000, "-Infinity": 0xf000][text] as UInt16? {
            for value in [0, 0, Int16(bitPattern: sign), 0] { buffer.int16(value) }
            return
        }
        let parts = text.drop { $0 == "-" }.split(separator: ".", omittingEmptySubsequences: false).map(String.init)
        // SQLite lets any text into a column; and the format counts digits in 16 bits.
        guard parts.count <= 2, parts.allSatisfy({ $0.utf8.allSatisfy { (48...57).contains($0) } }),
            parts.count < 2 || parts[1].count <= Int16.max, text.utf8.count / 4 + 2 <= Int16.max
        else { throw PostgresError("22003", "a value is out of range for type numeric") }
        let whole = String(repeating: "0", count: (4 - parts[0].count % 4) % 4) + parts[0]
        let scale = parts.count > 1 ? parts[1].count : 0
        let fraction = parts.count > 1 ? parts[1] + String(repeating: "0", count: (4 - scale % 4) % 4) : ""
        let digits = Array((whole + fraction).utf8)
        var groups = stride(from: 0, to: digits.count, by: 4).map { at in
            digits[at..<at + 4].reduce(Int16(0)) { $0 * 10 + Int16($1 - 48) }
        }
        var weight = whole.count / 4 - 1
        let zeros = groups.prefix { $0 == 0 }.count
        groups = Array(groups.dropFirst(zeros))
        weight = weight - zeros
        while groups.last == 0 { groups.removeLast() }
        buffer.int16(Int16(groups.count))
        buffer.int16(Int16(groups.isEmpty ? 0 : weight))
        buffer.int16(text.hasPrefix("-") ? 0x4000 : 0)
        buffer.int16(Int16(scale))
        for group in groups { buffer.int16(group) }
    }

    private static func encodeArray(
        _ text: String, _ element: PostgresType, lowerBound: Int32 = 1, _ buffer: inout MessageBuffer
    ) throws {
        let items = try ArrayText.decode(text)
        buffer.int32(items.isEmpty ? 0 : 1)
        buffer.int32(items.contains { $0 == nil } ? 1 : 0)
        buffer.integer(element.oid)
        guard !items.isEmpty else { return }
        buffer.int32(Int32(items.count))
        buffer.int32(lowerBound)
        for item in items {
            let value = try item.map { SQLValue(try Constant($0, as: element)) } ?? .null
            try self.encode(value, as: element, isBinary: true, to: &buffer)
        }
    }
}

extension SQLValue {
    init(_ constant: Constant) {
        switch constant {
        case .null: self = .null
        case .integer(let value): self = .integer(value)
        case .real(let value): self = .real(value)
        case .text(let value): self = .text(value)
        case .blob(let value): self = .blob(value)
        }
    }

    var constant: Constant {
        switch self {
        case .null: .null
        case .integer(let value): .integer(value)
        case .real(let value): .real(value)
        case .text(let value): .text(value)
        case .blob(let value): .blob(value)
        }
    }
}
