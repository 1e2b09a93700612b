/// A file as Redis or Valkey writes it (`dump.rdb`), up to Redis 8.8 and Valkey 9, or this (`RedisFileWriter`).
package struct RedisFile {
    private let bytes: UnsafeRawBufferPointer

    /// Why a file is not taken.
    package struct Malformed: Error, CustomStringConvertible {
        package var description: String

        package init(description: String) { self.description = description }
    }

    package enum Part {
        /// Seconds since 1970: when the file was begun.
        case time(Int)
        /// The cache that was exported.
        case space(name: String, number: Int)
        /// A shard whose keys the export left out.
        case missingShard(name: String)
        case function([UInt8])
        case value(Value)
    }

    /// A key with what it stands for, which is still packed.
    package struct Value {
        package var database: Int
        package var key: [UInt8]
        /// Milliseconds since 1970.
        package var expiry: UInt64?
        let kind: RedisKind
        let bytes: UnsafeRawBufferPointer
        /// Offsets of the bytes that a newer form has and `kind` has not, ascending.
        var omitted: [Int] = []
    }

    /// The two projects have numbered their versions and types separately since version 11.
    enum Origin: String, CaseIterable {
        case redis = "REDIS"
        case valkey = "VALKEY"

        var ownVersions: ClosedRange<Int64> { self == .redis ? 12...14 : 80...80 }
        var newestVersion: Int64 { self.ownVersions.upperBound }
    }

    private var origin: Origin? { Origin.allCases.first { self.bytes.starts(with: $0.rawValue.utf8) } }

    /// - Parameter bytes: of the whole file; they have to stay as long as this is used.
    package init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    /// Whether it is whole, by its own checksum. Redis writes none where it was told so (`rdbchecksum no`).
    package func check() throws(Malformed) {
        guard self.bytes.count >= 9, let origin = self.origin,
            case let digits = self.bytes[origin.rawValue.utf8.count..<9].drop(while: { $0 == 0x30 }), !digits.isEmpty,
            let version = integer(UnsafeRawBufferPointer(rebasing: digits)), version > 0
        else { throw Malformed(description: "it is no file of Redis's") }
        guard version <= origin.newestVersion else {
            throw Malformed(
                description: "it is of version \(version), and the newest that is read is \(origin.newestVersion)")
        }
        guard version >= 5 else { return }
        let end = self.bytes.count - 8
        guard end >= 10, self.bytes[end - 1] == RedisFileWriter.Mark.end else {
            throw Malformed(description: "it ends early, or is damaged")
        }
        let checksum = UInt64(littleEndian: self.bytes.loadUnaligned(fromByteOffset: end, as: UInt64.self))
        guard checksum == 0 || checksum == RedisDump.checksum(UnsafeRawBufferPointer(rebasing: self.bytes[..<end]))
        else {
            throw Malformed(description: "it is damaged: its checksum is wrong")
        }
    }

    /// Gives the parts in their order, and throws where one is damaged, or of a kind that is not known here.
    package func forEach(_ body: (Part) throws -> Void) throws {
        var position = Position()
        try self.forEach(&position, body)
    }

    /// Behind the last complete part.
    struct Position {
        /// Counted from the end of the header.
        var offset = 0
        var database = 0
        var expiry: UInt64?
    }

    /// Starts behind the header, with the database and expiry of `position`.
    func forEach(_ position: inout Position, _ body: (Part) throws -> Void) throws {
        var reader = RedisDump.Reader(value: UnsafeRawBufferPointer(rebasing: self.bytes.dropFirst(9)))
        var (database, expiry) = (position.database, position.expiry)
        let damaged = Malformed(description: "it is damaged, or not of a known kind")
        while true {
            position = Position(offset: reader.offset, database: database, expiry: expiry)
            guard let mark = reader.byte() else { throw damaged }
            switch mark {
            case RedisFileWriter.Mark.end: return
            case RedisFileWriter.Mark.database:
                guard let number = reader.length() else { throw damaged }
                database = number
            case RedisFileWriter.Mark.field:
                guard let name = reader.string(), let value = reader.string() else { throw damaged }
                if name.elementsEqual("ctime".utf8), let time = value.withUnsafeBytes({ integer($0) }) {
                    try body(.time(Int(time)))
                }
                if name.elementsEqual(RedisFileWriter.missingShardField.utf8) {
                    try body(.missingShard(name: String(decoding: value, as: UTF8.self)))
                }
                let field = RedisFileWriter.numberField.utf8
                if name.starts(with: field), let number = value.withUnsafeBytes({ integer($0) }) {
                    let space = String(decoding: name.dropFirst(field.count), as: UTF8.self)
                    try body(.space(name: space, number: Int(number)))
                }
            case RedisFileWriter.Mark.function:
                guard let code = reader.string() else { throw damaged }
                try body(.function(code))
            case RedisFileWriter.Mark.expiry:
                guard let time = reader.word() else { throw damaged }
                expiry = time
            case 253:
                guard let time = reader.take(4) else { throw damaged }
                expiry = UInt64(UInt32(littleEndian: time.loadUnaligned(as: UInt32.self))) * 1000
            case 251:  // How many keys there are, and how many of them expire.
                guard reader.length() != nil, reader.length() != nil else { throw damaged }
            case 244:  // A slot of a cluster's, and the same of it.
                guard reader.length() != nil, reader.length() != nil, reader.length() != nil else { throw damaged }
            case 248:  // When it was last used, and below how often.
                guard reader.length() != nil else { throw damaged }
            case 249:
                guard reader.byte() != nil else { throw damaged }
            case 247:  // A module's own settings. Redis 8 comes with modules that write them into every file.
                guard reader.skipModuleData() else { throw damaged }
            case 242, 243, 246:
                throw Malformed(description: "it has \(Self.lackingSection(mark, self.origin)), which Kintsugi lacks")
            default:
                guard let key = reader.string() else { throw damaged }
                var value = try Self.value(ofType: mark, from: self.origin, key: key, &reader)
                value.database = database
                value.expiry = expiry
                try body(.value(value))
                expiry = nil
            }
        }
    }

    /// Goes past a value, and checks it.
    static func value(
        ofType type: UInt8, from origin: Origin?, key: [UInt8], _ reader: inout RedisDump.Reader
    ) throws(Malformed) -> Value {
        let name = String(decoding: key.prefix(100), as: UTF8.self)
        let damaged = Malformed(description: "the value of '\(name)' is damaged")
        func lacking(_ what: String) -> Malformed {
            Malformed(description: "'\(name)' is \(what), which Kintsugi lacks")
        }
        let start = reader.offset
        func bytes(to end: Int) -> UnsafeRawBufferPointer {
            UnsafeRawBufferPointer(rebasing: reader.bytes(from: start).prefix(end - start))
        }
        if origin == .redis, type == 26 || type == 27 {
            switch reader.streamOfRedis8(hasReleasedEntries: type == 27) {
            case .damaged: throw damaged
            case .lacking(let what): throw lacking(what)
            case .plain(let end, let omitted):
                return Value(
                    database: 0, key: key, kind: .newestStream, bytes: bytes(to: end),
                    omitted: omitted.map { $0 - start })
            }
        }
        guard let kind = RedisKind(type, from: origin) else { throw lacking(Self.lackingType(type, origin, &reader)) }
        guard let length = kind == .string ? reader.skipString() : reader.skip(kind) ? 0 : nil else { throw damaged }
        guard length <= Text.maxStringBytes else {
            throw Malformed(description: "'\(name)' is longer than a value may be here: 32 MiB")
        }
        return Value(database: 0, key: key, kind: kind, bytes: bytes(to: reader.offset))
    }
}

extension RedisDump.Reader {
    /// Goes past a value of many elements, and looks at each; false where the bytes are something else.
    fileprivate mutating func skip(_ kind: RedisKind) -> Bool {
        kind.type == .stream ? self.stream(kind) { _, _ in } != nil : self.words(of: kind) { _ in }
    }
}
