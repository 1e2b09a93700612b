import Database
import Digests
import PostgresLanguage

/// Digests and other forms of bytes; texts as PostgreSQL writes them.
extension Functions {
    static func bytes(_ value: SQLValue) -> [UInt8] {
        if case .blob(let bytes) = value { bytes } else { Array(self.text(value).utf8) }
    }

    func addBytes(_ connection: SQLiteConnection) throws {
        try self.strict(connection, "pg_digest", 2) { arguments in
            let name = Self.text(arguments[1]).lowercased()
            guard let algorithm = StreamingDigest.Algorithm.allCases.first(where: { "\($0)" == name }) else {
                throw FunctionError("22023", "Cannot use \"\(name)\": No such hash algorithm")
            }
            return .blob(StreamingDigest.of(Self.bytes(arguments[0]), algorithm))
        }
        try self.strict(connection, "pg_encode", 2) { arguments in
            let bytes = Self.bytes(arguments[0])
            switch Self.text(arguments[1]).lowercased() {
            case "hex": return .text(Constant.hexadecimal(bytes))
            case "base64":
                // Lines of 76 characters.
                let text = Array(Base64.encode(bytes).utf8)
                let lines = stride(from: 0, to: text.count, by: 76).map { text[$0..<min(text.count, $0 + 76)] }
                return .text(String(decoding: Array(lines.joined(separator: [10])), as: UTF8.self))
            case "escape":
                return .text(
                    bytes.reduce(into: "") { out, byte in
                        let octal = String(byte, radix: 8)
                        let isPlain = byte != 0 && byte < 128
                        out +=
                            byte == 92
                            ? "\\\\"
                            : isPlain
                                ? String(Character(Unicode.Scalar(byte)))
                                : "\\" + String(repeating: "0", count: 3 - octal.count) + octal
                    })
            case let form: throw FunctionError("22023", "unrecognized encoding: \"\(form)\"")
            }
        }
        try self.strict(connection, "pg_decode", 2) { arguments in
            let (text, form) = (Self.text(arguments[0]), Self.text(arguments[1]).lowercased())
            let bytes: [UInt8]?
            switch form {
            case "hex": bytes = Constant.bytes(hexadecimal: text.utf8.filter { $0 > 32 })
            case "base64": bytes = Base64.decode(String(text.filter { !$0.isWhitespace }))
            case "escape": bytes = Constant.bytes(escaped: text)
            default: throw FunctionError("22023", "unrecognized encoding: \"\(form)\"")
            }
            guard let bytes else { throw FunctionError("22023", "invalid \(form) data") }
            return .blob(bytes)
        }
        // Numbers with all digits of their type: `12.50`, `3`.
        try self.strict(connection, "pg_text", nil, atLeast: 2) { arguments in
            var type = PostgresType(declaration: Self.text(arguments[1]))
            if arguments.count > 3 {
                type.length = Self.integer(arguments[2])
                type.scale = Self.integer(arguments[3])
            }
            return WireValue.text(arguments[0], as: type).map { .text($0) } ?? .null
        }
        try self.addByteStrings(connection)
    }
}

/// Strings of bytes.
extension Functions {
    private static func byte(_ arguments: [SQLValue], count: Int) throws -> ([UInt8], Int) {
        let (bytes, place) = (self.bytes(arguments[0]), self.integer(arguments[1]))
        guard (0..<bytes.count * count).contains(place) else {
            throw FunctionError("2202E", "index \(place) out of valid range, 0..\(bytes.count * count - 1)")
        }
        return (bytes, place)
    }

    private func addByteStrings(_ connection: SQLiteConnection) throws {
        try self.strict(connection, "pg_bytes_join", 2) { .blob(Self.bytes($0[0]) + Self.bytes($0[1])) }
        try self.strict(connection, "pg_bytes_like", 3) { arguments in
            let parts = arguments.map(Self.bytes)
            return .integer(Self.isLike(parts[0][...], parts[1][...], parts[2].first) ? 1 : 0)
        }
        try self.strict(connection, "pg_bytes_overlay", nil, atLeast: 3) { arguments in
            let (whole, part, start) = (Self.bytes(arguments[0]), Self.bytes(arguments[1]), Self.integer(arguments[2]))
            guard start > 0 else { throw FunctionError("22011", "negative substring length not allowed") }
            let length = arguments.count > 3 ? Self.integer(arguments[3]) : part.count
            let (end, isBeyond) = (start - 1).addingReportingOverflow(length)
            return .blob(whole.prefix(start - 1) + part + whole.dropFirst(isBeyond ? whole.count : max(0, end)))
        }
        // Of both ends, of the first, of the last: `b`, `l`, `r`.
        try self.strict(connection, "pg_bytes_trim", 3) { arguments in
            let (ends, set) = (Self.text(arguments[2]), Set(Self.bytes(arguments[1])))
            var bytes = Self.bytes(arguments[0])[...]
            if ends != "r" { bytes = bytes.drop { set.contains($0) } }
            while ends != "l", let last = bytes.last, set.contains(last) { bytes.removeLast() }
            return .blob(Array(bytes))
        }
        try self.strict(connection, "get_byte", 2) { arguments in
            let (bytes, place) = try Self.byte(arguments, count: 1)
            return .integer(Int64(bytes[place]))
        }
        try self.strict(connection, "set_byte", 3) { arguments in
            var (bytes, place) = try Self.byte(arguments, count: 1)
            bytes[place] = UInt8(truncatingIfNeeded: Self.integer(arguments[2]))
            return .blob(bytes)
        }
        try self.strict(connection, "get_bit", 2) { arguments in
            let (bytes, place) = try Self.byte(arguments, count: 8)
            return .integer(Int64(bytes[place / 8] >> UInt8(place % 8) & 1))
        }
        try self.strict(connection, "set_bit", 3) { arguments in
            var (bytes, place) = try Self.byte(arguments, count: 8)
            let bit = Self.integer(arguments[2])
            guard bit == 0 || bit == 1 else { throw FunctionError("22023", "new bit must be 0 or 1") }
            bytes[place / 8] = bytes[place / 8] & ~(1 << UInt8(place % 8)) | UInt8(bit) << UInt8(place % 8)
            return .blob(bytes)
        }
        try self.strict(connection, "bit_count", 1) { arguments in
            .integer(Int64(Self.bytes(arguments[0]).reduce(0) { $0 + $1.nonzeroBitCount }))
        }
        for name in ["convert_from", "convert_to"] {
            try self.strict(connection, name, 2) { arguments in
                let encoding = Self.text(arguments[1]).lowercased().filter { $0.isLetter || $0.isNumber }
                guard encoding == "utf8" || encoding == "unicode" else {
                    throw FunctionError("0A000", "another encoding than UTF8 is not supported")
                }
                guard name == "convert_from" else { return .blob(Self.bytes(arguments[0])) }
                guard let text = String(validating: Self.bytes(arguments[0]), as: UTF8.self), !text.utf8.contains(0)
                else {
                    throw FunctionError("22021", "invalid byte sequence for encoding \"UTF8\"")
                }
                return .text(text)
            }
        }
    }

    /// `%` stands for any bytes, `_` for one.
    private static func isLike(_ text: ArraySlice<UInt8>, _ pattern: ArraySlice<UInt8>, _ escape: UInt8?) -> Bool {
        var (place, wanted) = (text.startIndex, pattern.startIndex)
        // Where the last `%` was, and what it covered by then.
        var retry: (place: Int, wanted: Int)?
        while place < text.endIndex {
            if wanted < pattern.endIndex {
                let isEscaped = pattern[wanted] == escape && wanted + 1 < pattern.endIndex
                let byte = isEscaped ? pattern[wanted + 1] : pattern[wanted]
                if !isEscaped, byte == UInt8(ascii: "%") {
                    wanted += 1
                    retry = (place, wanted)
                    continue
                }
                if byte == text[place] || !isEscaped && byte == UInt8(ascii: "_") {
                    place = place + 1
                    wanted = wanted + (isEscaped ? 2 : 1)
                    continue
                }
            }
            guard let last = retry else { return false }
            retry = (last.place + 1, last.wanted)
            place = last.place + 1
            wanted = last.wanted
        }
        return pattern[wanted...].allSatisfy { $0 == UInt8(ascii: "%") }
    }
}
