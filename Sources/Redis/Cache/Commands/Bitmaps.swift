import Replication

extension CommandTable {
    static let bitmaps: [CommandSpec] = [
        CommandSpec(.setbit, "setbit", 4, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.getbit, "getbit", 3, .read, keys: (1, 1, 1)),
        CommandSpec(.bitcount, "bitcount", -2, .read, keys: (1, 1, 1)),
        CommandSpec(.bitpos, "bitpos", -3, .read, keys: (1, 1, 1)),
        CommandSpec(.bitop, "bitop", -4, .write, grows: true, keys: (2, -1, 1)),
        CommandSpec(.bitfield, "bitfield", -2, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.bitfieldRO, "bitfield_ro", -2, .read, keys: (1, 1, 1)),
    ]
}

/// Strings as arrays of bits, the highest of a byte first. Texts and corner cases as in Redis 7.0.15.
extension CacheMachine {
    private static let notOffset = CommandError("ERR bit offset is not an integer or out of range")

    /// `width`: of BITFIELD's type, in which `#` counts.
    private func bitOffset(at position: Int, width: Int = 0) throws(CommandError) -> Int {
        let word = self.arguments[position]
        let isCounted = width > 0 && word.first == UInt8(ascii: "#")
        let digits = isCounted ? UnsafeRawBufferPointer(rebasing: word.dropFirst()) : word
        guard let number = integer(digits) else { throw Self.notOffset }
        let (offset, overflow) = number.multipliedReportingOverflow(by: isCounted ? Int64(width) : 1)
        guard !overflow, offset >= 0 else { throw Self.notOffset }
        let length = Int(offset >> 3) + 1
        guard length <= Text.maxStringBytes else { throw self.exceed(Self.notOffset, withStringOf: length) }
        return Int(offset)
    }

    // MARK: One bit

    func setbit(_ reply: inout ReplyBuffer) throws(CommandError) {
        let offset = try self.bitOffset(at: 1)
        guard let bit = integer(self.arguments[2]), bit == 0 || bit == 1 else {
            throw CommandError("ERR bit is not an integer or out of range")
        }
        let key = self.arguments[0]
        let record = try self.string(key)
        let old = record?.value ?? .empty
        let mask = UInt8(0x80) >> UInt8(offset & 7)
        let before = offset >> 3 < old.count && old[offset >> 3] & mask != 0
        reply.integer(before ? 1 : 0)
        guard offset >> 3 >= old.count || before != (bit == 1) else { return }
        let byte = (offset >> 3)..<(offset >> 3) + 1
        self.edit(key, record, length: byte.upperBound, overwriting: CollectionOfOne(byte)) { target in
            if bit == 1 { target[offset >> 3] |= mask } else { target[offset >> 3] &= ~mask }
        }
    }

    func getbit(_ reply: inout ReplyBuffer) throws(CommandError) {
        let offset = try self.bitOffset(at: 1)
        let value = try self.string(self.arguments[0])?.value ?? .empty
        let isSet = offset >> 3 < value.count && value[offset >> 3] & (0x80 >> UInt8(offset & 7)) != 0
        reply.integer(isSet ? 1 : 0)
    }

    // MARK: Many bits

    /// Whether a range is told in bits, not in bytes.
    private func isInBits(at position: Int) throws(CommandError) -> Bool {
        guard position < self.arguments.count else { return false }
        if self.isWord(at: position, "bit") { return true }
        guard self.isWord(at: position, "byte") else { throw .syntax }
        return false
    }

    /// Calls `body` with each byte that has bits in a range, those outside it masked out, and the number of its first bit.
    private func forEachByte(
        _ value: UnsafeRawBufferPointer, _ bits: Range<Int>,
        _ body: (_ byte: UInt8, _ mask: UInt8, _ first: Int) -> Bool
    ) {
        guard !bits.isEmpty else { return }
        var walked = 0
        defer { self.budget -= walked }
        for at in bits.lowerBound >> 3...(bits.upperBound - 1) >> 3 {
            walked += 1
            var mask: UInt8 = 0xff
            if at == bits.lowerBound >> 3 { mask &= 0xff >> UInt8(bits.lowerBound & 7) }
            if at == (bits.upperBound - 1) >> 3 { mask &= 0xff << UInt8(7 - (bits.upperBound - 1) & 7) }
            guard body(value[at], mask, at << 3) else { return }
        }
    }

    func bitcount(_ reply: inout ReplyBuffer) throws(CommandError) {
        let record = try self.string(self.arguments[0])
        guard let value = record?.value else { return reply.integer(0) }
        guard self.arguments.count != 2, self.arguments.count <= 4 else { throw .syntax }
        var bits = 0..<value.count * 8
        if self.arguments.count > 2 {
            let (start, end) = (try self.number(at: 1), try self.number(at: 2))
            guard start >= 0 || end >= 0 || start <= end else { return reply.integer(0) }
            let isInBits = try self.isInBits(at: 3)
            let range = self.bitRange(start, end, of: isInBits ? value.count * 8 : value.count)
            bits = isInBits ? range : range.lowerBound * 8..<range.upperBound * 8
        }
        var count = 0
        self.forEachByte(value, bits) { byte, mask, _ in
            count += (byte & mask).nonzeroBitCount
            return true
        }
        reply.integer(Int64(count))
    }

    /// An end before the beginning of all counts as the beginning.
    private func bitRange(_ start: Int64, _ end: Int64, of count: Int) -> Range<Int> {
        let first = max(0, start < 0 ? start + Int64(count) : start)
        let last = min(Int64(count) - 1, max(0, end < 0 ? end + Int64(count) : end))
        return first <= last ? Int(first)..<Int(last) + 1 : 0..<0
    }

    func bitpos(_ reply: inout ReplyBuffer) throws(CommandError) {
        let bit = try self.number(at: 1)
        guard bit == 0 || bit == 1 else { throw CommandError("ERR The bit argument must be 1 or 0.") }
        guard let value = try self.string(self.arguments[0])?.value else { return reply.integer(bit == 1 ? -1 : 0) }
        guard self.arguments.count <= 5 else { throw .syntax }
        var bits = 0..<value.count * 8
        if self.arguments.count > 2 {
            let start = try self.number(at: 2)
            let isInBits = try self.isInBits(at: 4)
            let count = isInBits ? value.count * 8 : value.count
            let end = self.arguments.count > 3 ? try self.number(at: 3) : Int64(count) - 1
            let range = self.bitRange(start, end, of: count)
            bits = isInBits ? range : range.lowerBound * 8..<range.upperBound * 8
        }
        guard !bits.isEmpty else { return reply.integer(-1) }
        var found: Int?
        self.forEachByte(value, bits) { byte, mask, first in
            let wanted = (bit == 1 ? byte : ~byte) & mask
            if wanted != 0 { found = first + wanted.leadingZeroBitCount }
            return found == nil
        }
        // After the value there are zeros, unless somebody has said where to end.
        if found == nil, bit == 0, self.arguments.count <= 3 { found = value.count * 8 }
        reply.integer(Int64(found ?? -1))
    }

    func bitop(_ reply: inout ReplyBuffer) throws(CommandError) {
        let operations: [StaticString] = ["and", "or", "xor", "not"]
        guard let operation = operations.firstIndex(where: { self.isWord(at: 0, $0) }) else { throw .syntax }
        guard operation != 3 || self.arguments.count == 3 else {
            throw CommandError("ERR BITOP NOT must be called with a single source key.")
        }
        var values: [UnsafeRawBufferPointer] = []
        for key in self.arguments[2...] { values.append(try self.string(key)?.value ?? .empty) }
        let count = values.reduce(0) { max($0, $1.count) }
        // A key may be named a million times. Each operation gives the same for three of a value as for one.
        let repetitions = Dictionary(grouping: values, by: \.baseAddress)
        var seen: Set<UnsafeRawPointer?> = []
        values = values.filter { seen.insert($0.baseAddress).inserted }.flatMap { value in
            repeatElement(value, count: 2 - repetitions[value.baseAddress]!.count % 2)
        }
        self.budget -= count * values.count / 4
        var result = Array(values[0]) + repeatElement(0, count: count - values[0].count)
        // Loops as plain as these can be vectorized.
        result.withUnsafeMutableBytes { sum in
            if operation == 3 { for at in 0..<count { sum[at] = ~sum[at] } }
            for value in values.dropFirst() {
                switch operation {
                case 0:
                    for at in 0..<value.count { sum[at] &= value[at] }
                    for at in value.count..<count { sum[at] = 0 }
                case 1: for at in 0..<value.count { sum[at] |= value[at] }
                default: for at in 0..<value.count { sum[at] ^= value[at] }
                }
            }
        }
        if count == 0 {
            self.remove(self.arguments[1])
        } else {
            result.withUnsafeBytes { self.set(self.arguments[1], $0, expiry: nil, form: .raw) }
        }
        reply.integer(Int64(count))
    }

    // MARK: BITFIELD

    private enum Overflow { case wraps, saturates, fails }

    private struct FieldOperation {
        enum Kind { case get, set, increment }

        var kind: Kind
        var isSigned: Bool
        var width: Int
        var offset: Int
        var value: Int64 = 0
        var overflow: Overflow

        var lowest: Int128 { self.isSigned ? -(1 << Int128(self.width - 1)) : 0 }
        var highest: Int128 { 1 << Int128(self.isSigned ? self.width - 1 : self.width) - 1 }
    }

    private func fieldOperations() throws(CommandError) -> [FieldOperation] {
        var operations: [FieldOperation] = []
        var overflow = Overflow.wraps
        var at = 1
        while at < self.arguments.count {
            let left = self.arguments.count - at - 1
            let kind: FieldOperation.Kind
            if self.isWord(at: at, "get"), left >= 2 {
                kind = .get
            } else if self.isWord(at: at, "set"), left >= 3 {
                kind = .set
            } else if self.isWord(at: at, "incrby"), left >= 3 {
                kind = .increment
            } else if self.isWord(at: at, "overflow"), left >= 1 {
                if self.isWord(at: at + 1, "wrap") {
                    overflow = .wraps
                } else if self.isWord(at: at + 1, "sat") {
                    overflow = .saturates
                } else if self.isWord(at: at + 1, "fail") {
                    overflow = .fails
                } else {
                    throw CommandError("ERR Invalid OVERFLOW type specified")
                }
                at += 2
                continue
            } else {
                throw .syntax
            }
            let type = self.arguments[at + 1]
            let isSigned = type.first == UInt8(ascii: "i")
            guard isSigned || type.first == UInt8(ascii: "u"),
                let width = integer(UnsafeRawBufferPointer(rebasing: type.dropFirst())), width > 0,
                width <= (isSigned ? 64 : 63)
            else {
                throw CommandError(
                    "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.")
            }
            var operation = FieldOperation(
                kind: kind, isSigned: isSigned, width: Int(width),
                offset: try self.bitOffset(at: at + 2, width: Int(width)), overflow: overflow)
            if kind != .get { operation.value = try self.number(at: at + 3) }
            operations.append(operation)
            at += kind == .get ? 3 : 4
        }
        return operations
    }

    func bitfield(isReadOnly: Bool, _ reply: inout ReplyBuffer) throws(CommandError) {
        let operations = try self.fieldOperations()
        let end = operations.filter { $0.kind != .get }.map { ($0.offset + $0.width - 1) >> 3 + 1 }.max() ?? 0
        guard end == 0 || !isReadOnly else {
            throw CommandError("ERR BITFIELD_RO only supports the GET subcommand")
        }
        let key = self.arguments[0]
        let record = try self.string(key)
        var bytes = EditedBytes(original: record?.value ?? .empty)
        self.budget -= operations.count * Work.key
        reply.array(operations.count)
        for operation in operations {
            let old = Self.field(operation, of: bytes)
            guard operation.kind != .get else {
                reply.integer(Int64(old))
                continue
            }
            let isSet = operation.kind == .set
            // An unsigned field takes a negative number for a very high one.
            var new =
                isSet
                ? operation.isSigned ? Int128(operation.value) : Int128(UInt64(bitPattern: operation.value))
                : old + Int128(operation.value)
            if new < operation.lowest || new > operation.highest {
                switch operation.overflow {
                case .fails:
                    reply.null()
                    continue
                case .saturates: new = new < operation.lowest ? operation.lowest : operation.highest
                case .wraps:
                    new &= (1 << Int128(operation.width)) - 1
                    if new > operation.highest { new -= 1 << Int128(operation.width) }
                }
            }
            reply.integer(Int64(isSet ? old : new))
            if new != old { Self.set(operation, to: new, in: &bytes) }
        }
        guard bytes.original.count < end || !bytes.changes.isEmpty else { return }
        self.edit(key, record, length: end, overwriting: bytes.changes.keys.lazy.map { $0..<$0 + 1 }) { value in
            for (at, byte) in bytes.changes { value[at] = byte }
        }
    }

    /// A string with zeros after its end, and changes that are not stored yet.
    private struct EditedBytes {
        let original: UnsafeRawBufferPointer
        var changes: [Int: UInt8] = [:]

        subscript(at: Int) -> UInt8 {
            get { self.changes[at] ?? (at < self.original.count ? self.original[at] : 0) }
            set { self.changes[at] = newValue }
        }
    }

    private static func field(_ operation: FieldOperation, of bytes: EditedBytes) -> Int128 {
        var value: Int128 = 0
        for bit in operation.offset..<operation.offset + operation.width {
            let isSet = bytes[bit >> 3] & (0x80 >> UInt8(bit & 7)) != 0
            value = value << 1 | (isSet ? 1 : 0)
        }
        return value > operation.highest ? value - 1 << Int128(operation.width) : value
    }

    private static func set(_ operation: FieldOperation, to value: Int128, in bytes: inout EditedBytes) {
        for step in 0..<operation.width {
            let bit = operation.offset + operation.width - 1 - step
            let mask = UInt8(0x80) >> UInt8(bit & 7)
            if value >> Int128(step) & 1 == 1 { bytes[bit >> 3] |= mask } else { bytes[bit >> 3] &= ~mask }
        }
    }
}
