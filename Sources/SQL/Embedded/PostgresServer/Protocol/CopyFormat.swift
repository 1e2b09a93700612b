import PostgresLanguage
import SQLText

/// The options of a COPY, and how it writes a line of text or CSV.
struct CopyFormat {
    enum Kind: String { case text, csv, binary }
    enum Header { case none, present, matching }

    static let maxRowBytes = 128 << 20
    static var rowTooLong: PostgresError {
        PostgresError("54000", "a row of COPY has \(Self.maxRowBytes >> 20) MiB at most")
    }

    let kind: Kind
    private(set) var delimiter: UInt8
    private(set) var null: String
    private(set) var header = Header.none

    init(_ options: [String: String]) throws {
        guard let kind = Kind(rawValue: options["format"]?.lowercased() ?? "text") else {
            throw PostgresError("22023", "COPY format \"\(options["format"]!)\" not recognized")
        }
        self.kind = kind
        (self.delimiter, self.null) = kind == .csv ? (UInt8(ascii: ","), "") : (UInt8(ascii: "\t"), "\\N")
        for (name, value) in options.sorted(by: { $0.key < $1.key }) {
            switch name {
            case "format", "freeze": continue
            case "encoding" where PostgresLanguage.isUTF8(value): continue
            case "quote" where kind == .csv && value == "\"", "escape" where kind == .csv && value == "\"": continue
            case "header" where Constant.bool(value) == false: continue
            case "header" where kind != .binary && Constant.bool(value) == true: self.header = .present
            case "header" where kind != .binary && value.lowercased() == "match": self.header = .matching
            case "null" where kind != .binary: self.null = value
            case "delimiter" where kind != .binary:
                guard value.utf8.count == 1 else {
                    throw PostgresError("0A000", "COPY delimiter must be a single one-byte character")
                }
                self.delimiter = value.utf8.first!
            default:
                throw PostgresError("0A000", "COPY in \(kind) format with \(name) \(literal(value)) is not supported")
            }
        }
        // These would mean something else in the data.
        let reserved = kind == .csv ? "\r\n\"" : "\r\n\\.abcdefghijklmnopqrstuvwxyz0123456789"
        guard !reserved.utf8.contains(self.delimiter) else {
            throw PostgresError("22023", "COPY cannot use this delimiter")
        }
        guard !self.null.utf8.contains(where: self.isSpecial) else {
            throw PostgresError("22023", "COPY null representation cannot contain a delimiter, a quote or a line end")
        }
    }

    private func isSpecial(_ byte: UInt8) -> Bool {
        byte == self.delimiter || byte == 10 || byte == 13 || self.kind == .csv && byte == UInt8(ascii: "\"")
    }

    func write(_ fields: [String?], to buffer: inout MessageBuffer) {
        for (index, field) in fields.enumerated() {
            if index > 0 { buffer.byte(self.delimiter) }
            guard let field else {
                buffer.raw(self.null.utf8)
                continue
            }
            guard self.kind == .csv else {
                self.writeEscaped(field, to: &buffer)
                continue
            }
            // Unquoted it would be read as NULL, or as the end of the data.
            let isAmbiguous = field.isExactly(self.null) || fields.count == 1 && field == "\\."
            buffer.raw((isAmbiguous || field.utf8.contains(where: self.isSpecial) ? SQLText.quoted(field) : field).utf8)
        }
        buffer.byte(10)
    }

    /// The letters that stand for the bytes 8 to 13 after a backslash.
    static let escapes = Array("btnvfr".utf8)

    private func writeEscaped(_ text: String, to buffer: inout MessageBuffer) {
        guard text.utf8.contains(where: { $0 < 14 || $0 == 92 || $0 == self.delimiter }) else {
            return buffer.raw(text.utf8)
        }
        for byte in text.utf8 {
            let isControl = (8...13).contains(byte)
            if isControl || byte == 92 || byte == self.delimiter { buffer.byte(92) }
            buffer.byte(isControl ? Self.escapes[Int(byte) - 8] : byte)
        }
    }
}
