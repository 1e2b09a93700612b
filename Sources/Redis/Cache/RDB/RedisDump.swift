/// Values as Redis's DUMP has them: those of its RDB files, with the version of these and a checksum at the end.
struct RedisDump {
    /// Of RDB files, as in Redis 7.0.
    static let version: UInt16 = 10
    /// Redis 7.2's and Valkey 8's, the last that they share. Entries before version 8 restore no later one.
    static let lastCommonVersion: UInt16 = 11
    /// Redis 7.4's, the first in which fields expire.
    static let versionOfExpiringFields: UInt16 = 12
    /// What stands before a library.
    static let function: UInt8 = 245

    private var bytes: [UInt8] = []

    mutating func put(_ byte: UInt8) { self.bytes.append(byte) }

    mutating func put(_ bytes: UnsafeRawBufferPointer) { self.bytes += bytes }

    mutating func put(length: Int) { self.put(number: UInt64(length)) }

    mutating func put(number: UInt64) {
        if number < 1 << 6 {
            self.bytes.append(UInt8(number))
        } else if number < 1 << 14 {
            self.bytes += [0x40 | UInt8(number >> 8), UInt8(number & 0xff)]
        } else if let word = UInt32(exactly: number) {
            self.bytes.append(0x80)
            withUnsafeBytes(of: word.bigEndian) { self.bytes += $0 }
        } else {
            self.bytes.append(0x81)
            withUnsafeBytes(of: number.bigEndian) { self.bytes += $0 }
        }
    }

    mutating func put(string: some Collection<UInt8>) {
        self.put(length: string.count)
        self.bytes += string
    }

    /// Eight bytes, the lowest first.
    mutating func put(word: UInt64) { withUnsafeBytes(of: word.littleEndian) { self.bytes += $0 } }

    mutating func put(_ id: StreamID) {
        self.put(number: id.milliseconds)
        self.put(number: id.sequence)
    }

    /// What there is so far, which is not kept.
    mutating func taken() -> [UInt8] {
        defer { self.bytes.removeAll() }
        return self.bytes
    }

    var count: Int { self.bytes.count }

    /// With version and checksum.
    func sealed(version: UInt16 = RedisDump.version) -> [UInt8] {
        var out = self.bytes
        withUnsafeBytes(of: version.littleEndian) { out += $0 }
        let checksum = out.withUnsafeBytes { Self.checksum($0) }
        withUnsafeBytes(of: checksum.littleEndian) { out += $0 }
        return out
    }

    /// CRC-64 with Jones's polynomial, from its lowest bit on.
    /// - Parameter sum: of the bytes before.
    static func checksum(_ bytes: UnsafeRawBufferPointer, after sum: UInt64 = 0) -> UInt64 {
        var sum = sum
        self.table.withUnsafeBufferPointer { table in
            // Eight bytes at a time (Kounavis and Berry, 2005): each table is of a byte that so many follow.
            var at = 0
            while at + 8 <= bytes.count {
                let word = sum ^ UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: at, as: UInt64.self))
                sum = 0
                for place in 0..<8 {
                    sum ^= table[(7 - place) << 8 | Int(UInt8(truncatingIfNeeded: word >> UInt64(8 * place)))]
                }
                at += 8
            }
            for byte in bytes[at...] { sum = table[Int(UInt8(truncatingIfNeeded: sum) ^ byte)] ^ sum >> 8 }
        }
        return sum
    }

    private static let table: [UInt64] = {
        var table = (0..<256).map { byte in
            (0..<8).reduce(UInt64(byte)) { sum, _ in sum >> 1 ^ (sum & 1 == 1 ? 0x95ac_9329_ac4b_c9b5 : 0) }
        }
        for at in 256..<8 * 256 { table.append(table[Int(table[at - 256] & 0xff)] ^ table[at - 256] >> 8) }
        return table
    }()

    /// Reads what Redis, or this, has written. Nil where the bytes are something else.
    struct Reader {
        private let bytes: UnsafeRawBufferPointer
        private(set) var offset = 0
        /// Who has written a dump; nil if its version is one that both have.
        private(set) var origin: RedisFile.Origin?

        init?(_ dump: UnsafeRawBufferPointer) {
            guard dump.count >= 10 else { return nil }
            let end = dump.count - 10
            let version = UInt16(littleEndian: dump.loadUnaligned(fromByteOffset: end, as: UInt16.self))
            let checksum = UInt64(littleEndian: dump.loadUnaligned(fromByteOffset: end + 2, as: UInt64.self))
            let origin = RedisFile.Origin.allCases.first { $0.ownVersions.contains(Int64(version)) }
            guard version <= RedisDump.lastCommonVersion || origin != nil,
                checksum == 0
                    || checksum == RedisDump.checksum(UnsafeRawBufferPointer(rebasing: dump.dropLast(8)))
            else { return nil }
            self.bytes = UnsafeRawBufferPointer(rebasing: dump[..<end])
            self.origin = origin
        }

        /// Of bytes that neither version nor checksum follow.
        init(value: UnsafeRawBufferPointer) { self.bytes = value }

        /// What has been read from `start` on.
        func bytes(from start: Int) -> UnsafeRawBufferPointer {
            UnsafeRawBufferPointer(rebasing: self.bytes[start..<self.offset])
        }

        var isAtEnd: Bool { self.offset == self.bytes.count }

        mutating func byte() -> UInt8? {
            guard self.offset < self.bytes.count else { return nil }
            defer { self.offset += 1 }
            return self.bytes[self.offset]
        }

        mutating func take(_ count: Int) -> UnsafeRawBufferPointer? {
            guard count >= 0, count <= self.bytes.count - self.offset else { return nil }
            defer { self.offset += count }
            return UnsafeRawBufferPointer(rebasing: self.bytes[self.offset..<self.offset + count])
        }

        private mutating func number(_ count: Int) -> UInt64? {
            self.take(count)?.reduce(0) { $0 << 8 | UInt64($1) }
        }

        /// Eight bytes, the lowest first.
        mutating func word() -> UInt64? {
            self.take(8).map { UInt64(littleEndian: $0.loadUnaligned(as: UInt64.self)) }
        }

        mutating func id() -> StreamID? {
            guard let milliseconds = self.number(), let sequence = self.number() else { return nil }
            return StreamID(milliseconds: milliseconds, sequence: sequence)
        }

        /// A length, or how a string that has none is written.
        private mutating func numberOrEncoding() -> (number: UInt64, isEncoding: Bool)? {
            guard let first = self.byte() else { return nil }
            switch first >> 6 {
            case 0: return (UInt64(first), false)
            case 1: return self.byte().map { (UInt64(first & 0x3f) << 8 | UInt64($0), false) }
            case 3: return (UInt64(first & 0x3f), true)
            default:
                guard first == 0x80 || first == 0x81 else { return nil }
                return self.number(first == 0x80 ? 4 : 8).map { ($0, false) }
            }
        }

        mutating func number() -> UInt64? {
            guard let (number, isEncoding) = self.numberOrEncoding(), !isEncoding else { return nil }
            return number
        }

        mutating func length() -> Int? { self.number().map { Int(clamping: $0) } }

        /// How long the string to come is, which is left out.
        mutating func skipString() -> Int? {
            guard let (number, isEncoding) = self.numberOrEncoding() else { return nil }
            guard isEncoding else { return self.take(Int(clamping: number))?.count }
            switch number {
            case 0...2: return self.take(1 << number).map { _ in 20 }
            case 3:
                guard let packed = self.length(), let count = self.length(), self.take(packed) != nil else {
                    return nil
                }
                return count
            default: return nil
            }
        }

        mutating func string() -> [UInt8]? {
            guard let (number, isEncoding) = self.numberOrEncoding() else { return nil }
            guard isEncoding else { return self.take(Int(clamping: number)).map { Array($0) } }
            switch number {
            case 0...2:
                // An integer of one, two or four bytes, the lowest first.
                guard let bytes = self.take(1 << number) else { return nil }
                let shift = 64 - 8 * bytes.count
                let value = bytes.reversed().reduce(Int64(0)) { $0 << 8 | Int64($1) }
                return Array("\((value << Int64(shift)) >> Int64(shift))".utf8)
            case 3:
                guard let packed = self.length(), let count = self.length(), count <= Text.maxStringBytes else {
                    return nil
                }
                return self.take(packed).flatMap { Self.unpacked($0, count) }
            default: return nil
            }
        }

        /// LZF (M. Lehmann): runs of bytes, and references to what came before.
        private static func unpacked(_ bytes: UnsafeRawBufferPointer, _ count: Int) -> [UInt8]? {
            var out: [UInt8] = []
            var at = 0
            while at < bytes.count, out.count <= count {
                let control = Int(bytes[at])
                at += 1
                if control < 32 {
                    guard at + control < bytes.count else { return nil }
                    out += bytes[at...at + control]
                    at += control + 1
                } else {
                    var length = control >> 5
                    if length == 7 {
                        guard at < bytes.count else { return nil }
                        length += Int(bytes[at])
                        at += 1
                    }
                    guard at < bytes.count else { return nil }
                    var from = out.count - (control & 0x1f) << 8 - Int(bytes[at]) - 1
                    at += 1
                    guard from >= 0 else { return nil }
                    // What is copied may be what was copied just before.
                    for _ in 0..<length + 2 {
                        out.append(out[from])
                        from += 1
                    }
                }
            }
            return out.count == count ? out : nil
        }
    }
}
