import Replication

/// Writes or reads the ledger's values, so that one list of fields serves both ways (docs/internals/wire-format.md).
struct LedgerCoder {
    private var bytes: [UInt8] = []
    /// Nil while it writes.
    private var input: FieldReader?
    private(set) var isValid = true

    var isReading: Bool { self.input != nil }

    static func encode(_ value: some LedgerCoded) -> [UInt8] {
        var coder = LedgerCoder()
        var value = value
        coder.code(&value)
        return coder.bytes
    }

    /// Nil unless the rest of the bytes are exactly one value.
    static func decode<Value: LedgerCoded>(_ reader: inout FieldReader) -> Value? {
        var coder = LedgerCoder(input: reader)
        var value = Value.blank
        coder.code(&value)
        reader = coder.input!
        return coder.isValid && reader.isAtEnd ? value : nil
    }

    mutating func code(_ value: inout some LedgerCoded) { value.code(&self) }

    mutating func require(_ holds: @autoclosure () -> Bool) { if self.isReading, !holds() { self.isValid = false } }

    /// LEB128. Returns what was written or read.
    mutating func number(_ value: UInt64) -> UInt64 {
        guard self.isReading else {
            var rest = value
            while rest >= 0x80 {
                self.bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
                rest >>= 7
            }
            self.bytes.append(UInt8(rest))
            return value
        }
        var read: UInt64 = 0
        // A number that is cut short, or has more bytes than 64 bits need, makes the whole input invalid.
        for shift in stride(from: 0, to: 64, by: 7) {
            guard let byte = self.input?.take(UInt8.self) else { break }
            read |= UInt64(byte & 0x7f) << shift
            if byte < 0x80 { return read }
        }
        self.isValid = false
        return 0
    }
}

protocol LedgerCoded {
    /// What a value is read into.
    static var blank: Self { get }

    mutating func code(_ coder: inout LedgerCoder)
}

extension LedgerCoded where Self: UnsignedInteger {
    static var blank: Self { 0 }

    mutating func code(_ coder: inout LedgerCoder) {
        if let value = Self(exactly: coder.number(UInt64(self))) { self = value } else { coder.require(false) }
    }
}

extension UInt8: LedgerCoded {}
extension UInt32: LedgerCoded {}
extension UInt64: LedgerCoded {}

extension LedgerCoded where Self: RawRepresentable, RawValue: LedgerCoded {
    mutating func code(_ coder: inout LedgerCoder) {
        var raw = self.rawValue
        coder.code(&raw)
        if let value = Self(rawValue: raw) { self = value } else { coder.require(false) }
    }
}

extension Bool: LedgerCoded {
    static var blank: Bool { false }

    mutating func code(_ coder: inout LedgerCoder) { self = coder.number(self ? 1 : 0) != 0 }
}

extension String: LedgerCoded {
    static var blank: String { "" }

    mutating func code(_ coder: inout LedgerCoder) {
        var bytes = Array(self.utf8)
        coder.code(&bytes)
        if coder.isReading { self = String(decoding: bytes, as: UTF8.self) }
    }
}

extension Optional: LedgerCoded where Wrapped: LedgerCoded {
    static var blank: Wrapped? { nil }

    mutating func code(_ coder: inout LedgerCoder) {
        if coder.number(self == nil ? 0 : 1) != 0, coder.isReading { self = Wrapped.blank }
        self?.code(&coder)
    }
}

extension Array: LedgerCoded where Element: LedgerCoded {
    static var blank: [Element] { [] }

    mutating func code(_ coder: inout LedgerCoder) {
        let count = coder.number(UInt64(self.count))
        guard coder.isReading else {
            for var element in self { coder.code(&element) }
            return
        }
        self = []
        // The count comes from outside. So no room is reserved for it, and the loop ends when the bytes do.
        while coder.isValid, self.count < count {
            self.append(.blank)
            coder.code(&self[self.count - 1])
        }
    }
}
