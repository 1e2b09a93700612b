/// When the fields of a hash expire, as `Timescale` describes: the hash's second tree. A field is named by its key in the
/// first tree, and has two elements here:
///
/// 1. the byte 0 and its key, with the time as the value;
/// 2. the byte 1, the time and its key, so that the second half of the tree is in the order of the times.
///
/// Times have their highest byte first, so all steady times come before all dates. All operations take O(log n), and for each field that they give.
struct FieldExpiries {
    /// The last moments at which the first field, and any field, is alive. `UInt64.max` is for ever.
    struct Span: BitwiseCopyable {
        var first: UInt64
        var last: UInt64
    }

    /// The latest time that Redis takes, in the year 4199.
    static let latest: UInt64 = 1 << 46 - 1
    private static let byField: UInt8 = 0
    private static let byTime: UInt8 = 1
    private static let timeBytes = 8

    var tree: PackedTree

    static func mayHave(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
        switch key.first {
        case Self.byField: value.count == Self.timeBytes && Self.isPossible(Self.time(value))
        case Self.byTime: key.count > Self.timeBytes && Self.isPossible(Self.entry(key).time)
        default: false
        }
    }

    private static func isPossible(_ expiry: UInt64) -> Bool { expiry & ~Timescale.dateFlag <= Self.latest }

    /// What an element of the first half says; nil for one of the second.
    static func expiry(in element: TreeElement) -> (field: [UInt8], time: UInt64)? {
        element.key.first == Self.byField ? (Array(element.key.dropFirst()), Self.time(element.value)) : nil
    }

    private static func time(_ bytes: UnsafeRawBufferPointer) -> UInt64 {
        UInt64(bigEndian: bytes.loadUnaligned(as: UInt64.self))
    }

    private static func bytes(_ time: UInt64) -> [UInt8] { withUnsafeBytes(of: time.bigEndian) { Array($0) } }

    /// Of the second half.
    private static func entry(_ key: UnsafeRawBufferPointer) -> (time: UInt64, field: UnsafeRawBufferPointer) {
        let rest = UnsafeRawBufferPointer(rebasing: key.dropFirst())
        return (Self.time(rest), UnsafeRawBufferPointer(rebasing: rest.dropFirst(Self.timeBytes)))
    }

    /// Of the first field that expires at this time or later.
    private func position(from time: UInt64) -> Int {
        ([Self.byTime] + Self.bytes(time)).withUnsafeBytes { self.tree.find($0).position }
    }

    subscript(field: some Sequence<UInt8>) -> UInt64? {
        guard !self.tree.isEmpty else { return nil }
        return ([Self.byField] + field).withUnsafeBytes { self.tree.value(of: $0).map(Self.time) }
    }

    private func span(of positions: Range<Int>) -> Span? {
        guard let first = positions.first, let last = positions.last else { return nil }
        return Span(first: Self.entry(self.tree[first].key).time, last: Self.entry(self.tree[last].key).time)
    }

    /// Of the fields that expire at a steady time, or never.
    ///
    /// - Parameter fields: how many the hash has.
    func span(ofFields fields: Int) -> Span {
        let first = self.position(from: 0)
        var span = self.span(of: first..<self.position(from: Timescale.dateFlag)) ?? Span(first: .max, last: 0)
        if self.tree.count - first < fields { span.last = .max }
        return span
    }

    /// Of the fields that expire at a date. Nil if there are none.
    var spanOfDates: Span? { self.span(of: self.position(from: Timescale.dateFlag)..<self.tree.count) }

    /// Of the fields that are over at a steady time: those with a steady time, and those with a date.
    private func positions(before time: UInt64, _ timescale: Timescale) -> [Range<Int>] {
        guard !self.tree.isEmpty else { return [] }
        let date = timescale.date(ofSteadyTime: time) | Timescale.dateFlag
        return [
            self.position(from: 0)..<self.position(from: time),
            self.position(from: Timescale.dateFlag)..<self.position(from: date),
        ]
    }

    func count(before time: UInt64, _ timescale: Timescale) -> Int {
        self.positions(before: time, timescale).reduce(0) { $0 + $1.count }
    }

    /// In the tree's order.
    func fields(before time: UInt64, _ timescale: Timescale, atMost limit: Int) -> [(field: [UInt8], time: UInt64)] {
        var fields: [(field: [UInt8], time: UInt64)] = []
        for positions in self.positions(before: time, timescale) where !positions.isEmpty {
            self.tree.walk(positions.prefix(limit - fields.count)) { element, _ in
                let entry = Self.entry(element.key)
                fields.append((Array(entry.field), entry.time))
                return true
            }
        }
        return fields
    }

    /// - Parameter time: nil: it does not expire.
    mutating func set(_ field: [UInt8], to time: UInt64?, _ nodes: TreeNodes) {
        if let old = self[field] { self.remove(field, at: old, nodes) }
        guard let time = time.map(Self.bytes) else { return }
        ([Self.byField] + field).withUnsafeBytes { key in time.withUnsafeBytes { _ = self.tree.set(key, $0, nodes) } }
        ([Self.byTime] + time + field).withUnsafeBytes { _ = self.tree.set($0, .empty, nodes) }
    }

    mutating func remove(_ field: [UInt8], at time: UInt64, _ nodes: TreeNodes) {
        for key in [[Self.byField] + field, [Self.byTime] + Self.bytes(time) + field] {
            key.withUnsafeBytes { _ = self.tree.remove($0, nodes) }
        }
    }
}

extension Aggregate {
    /// Of a hash that is not packed. Its form follows from whether there are any.
    var expiries: FieldExpiries {
        get { FieldExpiries(tree: self.second) }
        set {
            self.second = newValue.tree
            self.form = newValue.tree.isEmpty ? .hash : .expiringHash
        }
    }
}
