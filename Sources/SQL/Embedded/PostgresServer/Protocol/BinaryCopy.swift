import Database
import PostgresLanguage

/// COPY in PostgreSQL's binary form, which drivers take to bring in many rows: a mark, then of each row the number of its fields,
/// and each of these with its length.
struct BinaryCopyParser {
    private static let mark: [UInt8] = Array("PGCOPY\n".utf8) + [255, 13, 10, 0]
    /// What is left of the messages so far.
    private var rest: [UInt8] = []
    private var hasBegun = false
    private var isEnded = false

    /// The mark, flags, and no extension.
    static func begin(_ buffer: inout MessageBuffer) {
        buffer.raw(self.mark)
        buffer.int32(0)
        buffer.int32(0)
    }

    private static func wrong(_ reason: String) -> PostgresError { PostgresError("22P04", reason) }

    /// - Parameter take: is given the fields of each row; nil is NULL.
    mutating func add(_ bytes: [UInt8], _ take: ([ArraySlice<UInt8>?]) throws -> Void) throws {
        guard !self.isEnded || bytes.isEmpty else { throw Self.wrong("received copy data after EOF marker") }
        self.rest += bytes
        var reader = MessageReader(self.rest)
        var place = 0
        if !self.hasBegun {
            guard self.rest.count >= 19 else { return }
            guard try reader.bytes(11).elementsEqual(Self.mark) else {
                throw Self.wrong("COPY file signature not recognized")
            }
            guard try reader.int32() & ~0xffff == 0 else {
                throw Self.wrong("unrecognized critical flags in COPY file header")
            }
            let length = Int(try reader.int32())
            guard length >= 0, length <= 1 << 20 else { throw Self.wrong("invalid COPY file header") }
            guard self.rest.count >= 19 + length else { return }
            _ = try reader.bytes(length)
            place = reader.place
            self.hasBegun = true
        }
        while case .some(let row) = try Self.row(&reader, of: self.rest.count) {
            guard case .fields(let fields) = row else {
                guard reader.isAtEnd else { throw Self.wrong("received copy data after EOF marker") }
                self.isEnded = true
                place = reader.place
                break
            }
            try take(fields)
            place = reader.place
        }
        self.rest.removeSubrange(..<place)
        guard self.rest.count <= CopyFormat.maxRowBytes else { throw CopyFormat.rowTooLong }
    }

    func finish() throws {
        guard self.isEnded || self.hasBegun && self.rest.isEmpty else {
            throw Self.wrong("unexpected EOF in COPY data")
        }
    }

    private enum Row {
        case fields([ArraySlice<UInt8>?])
        case end
    }

    /// - Returns: nil where the row has not come as a whole.
    private static func row(_ reader: inout MessageReader, of count: Int) throws -> Row? {
        guard count - reader.place >= 2 else { return nil }
        let number = Int(try reader.int16())
        guard number != -1 else { return .end }
        guard number >= 0 else { throw self.wrong("invalid row field count") }
        var fields: [ArraySlice<UInt8>?] = []
        for _ in 0..<number {
            guard count - reader.place >= 4 else { return nil }
            let length = Int(try reader.int32())
            guard length >= -1 else { throw self.wrong("invalid field size") }
            guard length >= 0 else {
                fields.append(nil)
                continue
            }
            guard count - reader.place >= length else { return nil }
            fields.append(try reader.bytes(length))
        }
        return .fields(fields)
    }
}
