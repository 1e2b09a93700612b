import Glibc
import Replication

extension CommandTable {
    static let hyperLogLogs: [CommandSpec] = [
        CommandSpec(.pfadd, "pfadd", -2, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.pfcount, "pfcount", -2, .read, keys: (1, -1, 1)),
        CommandSpec(.pfmerge, "pfmerge", -2, .write, grows: true, keys: (1, -1, 1)),
    ]
}

/// HyperLogLog (Flajolet et al., 2007) with the estimator of Ertl (2017), as in Redis 7.0.15: the same registers, and the same bytes
/// in a string, which Redis reads as well.
private struct HyperLogLog {
    private static let count = 16384
    /// Bits of a hash that do not choose the register.
    private static let restBits = 50
    private static let header = 16
    /// Redis's `hll-sparse-max-bytes`.
    private static let maxPackedBytes = 3000
    private static let denseBytes = Self.count * 6 / 8

    private(set) var registers = [UInt8](repeating: 0, count: Self.count)

    init() {}

    init(_ value: UnsafeRawBufferPointer) throws(CommandError) {
        guard value.count >= Self.header, value.starts(with: "HYLL".utf8), value[4] <= 1,
            value[4] == 1 || value.count == Self.header + Self.denseBytes
        else { throw CommandError("WRONGTYPE Key is not a valid HyperLogLog string value.") }
        let body = UnsafeRawBufferPointer(rebasing: value[Self.header...])
        guard value[4] == 1 else {
            for at in 0..<Self.count { self.registers[at] = Self.register(at, inDense: body) }
            return
        }
        guard self.unpack(body) else { throw CommandError("INVALIDOBJ Corrupted HLL object detected") }
    }

    private static func register(_ at: Int, inDense body: UnsafeRawBufferPointer) -> UInt8 {
        let bit = at * 6
        let low = UInt16(body[bit >> 3])
        let high = bit >> 3 + 1 < body.count ? UInt16(body[bit >> 3 + 1]) : 0
        return UInt8(truncatingIfNeeded: (low | high << 8) >> UInt16(bit & 7)) & 63
    }

    /// Whether the value is dense, and the elements would change none of its registers. O(elements).
    static func covers(_ elements: ArraySlice<UnsafeRawBufferPointer>, _ value: UnsafeRawBufferPointer) -> Bool {
        guard value.count == Self.header + Self.denseBytes, value.starts(with: "HYLL\0".utf8) else { return false }
        let body = UnsafeRawBufferPointer(rebasing: value[Self.header...])
        return elements.lazy.map(Self.place).allSatisfy { Self.register($0.register, inDense: body) >= $0.rank }
    }

    /// Runs: `00nnnnnn` and `01nnnnnn nnnnnnnn` of zeros, `1vvvvvnn` of a value.
    private mutating func unpack(_ body: UnsafeRawBufferPointer) -> Bool {
        var (register, at) = (0, 0)
        while at < body.count {
            let byte = Int(body[at])
            var (value, length) = (0, byte & 63 + 1)
            if byte & 0x80 != 0 {
                value = byte >> 2 & 31 + 1
                length = byte & 3 + 1
            } else if byte & 0x40 != 0 {
                at += 1
                guard at < body.count else { return false }
                length = (byte & 63) << 8 | Int(body[at]) + 1
            }
            guard register + length <= Self.count else { return false }
            for _ in 0..<length {
                self.registers[register] = UInt8(value)
                register += 1
            }
            at += 1
        }
        return register == Self.count
    }

    private var packed: [UInt8]? {
        var out: [UInt8] = []
        var at = 0
        while at < Self.count {
            let value = self.registers[at]
            guard value <= 32, out.count <= Self.maxPackedBytes else { return nil }
            var length = 1
            let longest = value == 0 ? Self.count : 4
            while length < longest, at + length < Self.count, self.registers[at + length] == value { length += 1 }
            if value > 0 {
                out.append(0x80 | (value - 1) << 2 | UInt8(length - 1))
            } else if length <= 64 {
                out.append(UInt8(length - 1))
            } else {
                out += [0x40 | UInt8((length - 1) >> 8), UInt8((length - 1) & 0xff)]
            }
            at += length
        }
        return out.count <= Self.maxPackedBytes ? out : nil
    }

    var bytes: [UInt8] {
        let packed = self.packed
        // The last byte before the registers: no number is kept beside them.
        let head = Array("HYLL".utf8) + [packed == nil ? 0 : 1] + [UInt8](repeating: 0, count: 10) + [0x80]
        if let packed { return head + packed }
        var body = [UInt8](repeating: 0, count: Self.denseBytes)
        for (at, value) in self.registers.enumerated() {
            let bit = at * 6
            let word = UInt16(value) << UInt16(bit & 7)
            body[bit >> 3] |= UInt8(truncatingIfNeeded: word)
            if word > 0xff { body[bit >> 3 + 1] |= UInt8(word >> 8) }
        }
        return head + body
    }

    private static func place(of element: UnsafeRawBufferPointer) -> (register: Int, rank: UInt8) {
        let hash = Self.hash(element)
        let rank = (hash >> 14 | 1 << UInt64(Self.restBits)).trailingZeroBitCount + 1
        return (Int(hash & UInt64(Self.count - 1)), UInt8(rank))
    }

    /// Whether a register has changed.
    mutating func add(_ element: UnsafeRawBufferPointer) -> Bool {
        let (register, rank) = Self.place(of: element)
        guard self.registers[register] < rank else { return false }
        self.registers[register] = rank
        return true
    }

    mutating func merge(_ other: HyperLogLog) {
        for at in 0..<Self.count { self.registers[at] = max(self.registers[at], other.registers[at]) }
    }

    var estimate: Int64 {
        var histogram = [Double](repeating: 0, count: 64)
        for value in self.registers { histogram[Int(value)] += 1 }
        let m = Double(Self.count)
        var z = m * Self.tau((m - histogram[Self.restBits + 1]) / m)
        for rank in stride(from: Self.restBits, through: 1, by: -1) { z = (z + histogram[rank]) * 0.5 }
        z += m * Self.sigma(histogram[0] / m)
        // A client can write registers that no number of elements would give.
        return Int64(exactly: (0.721347520444481703680 * m * m / z).rounded()) ?? .max
    }

    private static func tau(_ value: Double) -> Double {
        guard value != 0, value != 1 else { return 0 }
        var (x, y, z) = (value, 1.0, 1 - value)
        while true {
            let before = z
            x = x.squareRoot()
            y *= 0.5
            z -= (1 - x) * (1 - x) * y
            if z == before { return z / 3 }
        }
    }

    private static func sigma(_ value: Double) -> Double {
        guard value != 1 else { return .infinity }
        var (x, y, z) = (value, 1.0, value)
        while true {
            let before = z
            x *= x
            z += x * y
            y += y
            if z == before { return z }
        }
    }

    /// MurmurHash64A (A. Appleby) with Redis's seed.
    private static func hash(_ bytes: UnsafeRawBufferPointer) -> UInt64 {
        let m: UInt64 = 0xc6a4_a793_5bd1_e995
        var hash = 0xadc8_3b19 ^ UInt64(bytes.count) &* m
        var at = 0
        while at + 8 <= bytes.count {
            var word = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: at, as: UInt64.self)) &* m
            word = (word ^ word >> 47) &* m
            hash = (hash ^ word) &* m
            at += 8
        }
        if at < bytes.count {
            for rest in at..<bytes.count { hash ^= UInt64(bytes[rest]) << UInt64(8 * (rest - at)) }
            hash = hash &* m
        }
        hash = (hash ^ hash >> 47) &* m
        return hash ^ hash >> 47
    }
}

extension CacheMachine {
    private func hyperLogLog(_ record: Record?) throws(CommandError) -> HyperLogLog? {
        self.budget -= 16384
        guard let record else { return nil }
        return try HyperLogLog(record.value)
    }

    func pfadd(_ reply: inout ReplyBuffer) throws(CommandError) {
        let key = self.arguments[0]
        let record = try self.string(key)
        if let record, HyperLogLog.covers(self.arguments.dropFirst(), record.value) { return reply.integer(0) }
        let old = try self.hyperLogLog(record)
        var log = old ?? HyperLogLog()
        var isChanged = old == nil
        for element in self.arguments.dropFirst() where log.add(element) { isChanged = true }
        if isChanged { self.keep(log, at: key) }
        reply.integer(isChanged ? 1 : 0)
    }

    private func keep(_ log: HyperLogLog, at key: UnsafeRawBufferPointer) {
        let expiry = self.lookup(key)?.expiry
        log.bytes.withUnsafeBytes { self.set(key, $0, expiry: expiry, form: .raw) }
    }

    func pfcount(_ reply: inout ReplyBuffer) throws(CommandError) {
        var sum = HyperLogLog()
        for key in self.arguments { if let log = try self.hyperLogLog(self.string(key)) { sum.merge(log) } }
        reply.integer(sum.estimate)
    }

    func pfmerge(_ reply: inout ReplyBuffer) throws(CommandError) {
        var sum = HyperLogLog()
        for key in self.arguments { if let log = try self.hyperLogLog(self.string(key)) { sum.merge(log) } }
        self.keep(sum, at: self.arguments[0])
        reply.ok()
    }
}
