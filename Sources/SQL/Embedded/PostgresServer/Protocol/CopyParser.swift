/// Splits what COPY sends as text or CSV into lines and fields, by PostgreSQL's rules. The first line end decides whether lines end
/// in LF, CRLF or CR; another kind after that is an error, as it may be part of a value.
struct CopyParser {
    private enum LineEnd { case lineFeed, carriageReturn, both }

    private static let backslash = UInt8(ascii: "\\")
    private static let quote = UInt8(ascii: "\"")

    private let isCSV: Bool
    private let delimiter: UInt8
    private let null: [UInt8]
    private let maxFields: Int
    private var lineEnd: LineEnd?
    /// The current line as it came, without its end.
    private(set) var line: [UInt8] = []
    /// Of the current line, from 1. Line ends within quotes count.
    private(set) var number = 1
    /// Within CSV quotes, or after a backslash in text.
    private var isProtected = false
    /// The last byte was a CR, and a LF may belong to it.
    private var isAfterReturn = false
    private var isEnded = false

    init(_ format: CopyFormat, columns: Int) {
        self.isCSV = format.kind == .csv
        self.delimiter = format.delimiter
        self.null = Array(format.null.utf8)
        self.maxFields = columns + 1
    }

    /// - Parameter take: is given the fields of each line, up to one more than there are columns; nil is NULL.
    mutating func add(_ bytes: [UInt8], _ take: ([String?]) throws -> Void) throws {
        for byte in bytes where !self.isEnded {
            if self.isAfterReturn {
                self.isAfterReturn = false
                try self.endLine(byte == 10 ? .both : .carriageReturn, take)
                if byte == 10 || self.isEnded { continue }
            }
            if !self.isProtected, byte == 10 {
                try self.endLine(.lineFeed, take)
            } else if !self.isProtected, byte == 13 {
                self.isAfterReturn = true
            } else {
                guard self.line.count < CopyFormat.maxRowBytes else { throw CopyFormat.rowTooLong }
                self.line.append(byte)
                if self.isCSV, byte == (self.lineEnd == .carriageReturn ? 13 : 10) { self.number += 1 }
                self.isProtected =
                    self.isCSV ? self.isProtected != (byte == Self.quote) : !self.isProtected && byte == Self.backslash
            }
        }
    }

    mutating func finish(_ take: ([String?]) throws -> Void) throws {
        guard !self.isEnded else { return }
        guard !(self.isCSV && self.isProtected) else { throw PostgresError("22P04", "unterminated CSV quoted field") }
        if self.isAfterReturn {
            try self.endLine(.carriageReturn, take)
        } else if !self.line.isEmpty {
            try self.endLine(self.lineEnd ?? .lineFeed, take)
        }
    }

    private mutating func endLine(_ end: LineEnd, _ take: ([String?]) throws -> Void) throws {
        // The end of data in the protocol's old form. Clients add it with a line end of their own.
        guard self.line != [Self.backslash, UInt8(ascii: ".")] else {
            self.isEnded = true
            return
        }
        guard end == self.lineEnd ?? end else {
            let isLineFeed = end == .lineFeed || end == .both && self.lineEnd == .carriageReturn
            throw PostgresError(
                "22P04",
                "\(self.isCSV ? "unquoted" : "literal") \(isLineFeed ? "newline" : "carriage return") found in data",
                hint:
                    "All lines have to end in the same way. Within a value, \(self.isCSV ? "quote it" : "write \\n or \\r")."
            )
        }
        self.lineEnd = end
        var (fields, place) = ([String?](), 0)
        while place <= self.line.count, fields.count < self.maxFields {
            let start = place
            let value = self.isCSV ? self.csvField(at: &place) : try self.textField(at: &place)
            // NULL is recognised as it was written, before quotes and escapes are taken away.
            fields.append(self.line[start..<place].elementsEqual(self.null) ? nil : try MessageReader.text(value))
            place += 1
        }
        try take(fields)
        self.line.removeAll(keepingCapacity: true)
        self.number += 1
    }

    /// Moves `place` to the delimiter after the field, or to the end of the line.
    private func csvField(at place: inout Int) -> ArraySlice<UInt8> {
        let start = place
        while place < self.line.count, self.line[place] != self.delimiter, self.line[place] != Self.quote { place += 1 }
        guard place < self.line.count, self.line[place] == Self.quote else { return self.line[start..<place] }
        var (value, isQuoted) = (Array(self.line[start..<place]), false)
        while place < self.line.count, isQuoted || self.line[place] != self.delimiter {
            let byte = self.line[place]
            place += 1
            if byte != Self.quote {
                value.append(byte)
            } else if isQuoted, place < self.line.count, self.line[place] == Self.quote {
                value.append(byte)
                place += 1
            } else {
                isQuoted.toggle()
            }
        }
        return value[...]
    }

    private func textField(at place: inout Int) throws -> ArraySlice<UInt8> {
        let start = place
        while place < self.line.count, self.line[place] != self.delimiter, self.line[place] != Self.backslash {
            place += 1
        }
        guard place < self.line.count, self.line[place] == Self.backslash else { return self.line[start..<place] }
        var value = Array(self.line[start..<place])
        while place < self.line.count, self.line[place] != self.delimiter {
            place += 1
            if self.line[place - 1] != Self.backslash {
                value.append(self.line[place - 1])
            } else if place < self.line.count {
                value.append(try self.escaped(at: &place))
            }
        }
        return value[...]
    }

    /// What follows a backslash: up to three octal digits, `x` and up to two hexadecimal ones, or one byte.
    private func escaped(at place: inout Int) throws -> UInt8 {
        let first = self.line[place]
        guard first != UInt8(ascii: ".") else { throw PostgresError("22P04", "end-of-copy marker corrupt") }
        let (start, radix, most) = first == UInt8(ascii: "x") ? (place + 1, 16, 2) : (place, 8, 3)
        let digits = self.line[start...].prefix(most).prefix {
            Character(Unicode.Scalar($0)).hexDigitValue ?? radix < radix
        }
        guard let number = Int(String(decoding: digits, as: UTF8.self), radix: radix) else {
            place += 1
            return CopyFormat.escapes.firstIndex(of: first).map { UInt8($0 + 8) } ?? first
        }
        place = digits.endIndex
        return UInt8(truncatingIfNeeded: number)
    }
}
