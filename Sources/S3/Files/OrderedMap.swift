internal import Glibc
package import Replication

/// Byte strings in order, each with a value.
///
/// Entries lie packed in leaves, and a leaf ends after a key whose hash ends in six zero bits, or in four. So where leaves end follows
/// from the content alone, not from its history: equal maps have equal leaves. The hash is keyed, as somebody could
/// otherwise pick keys that never end a leaf.
///
/// A copy costs O(1), and each change after it what it touches. A look-up or a change is O(log count).
package struct OrderedMap: Sendable {
    /// Keys beyond it have no place in a leaf's format.
    package static let maxKeyLength = Int(UInt16.max)

    /// Leaves in order, in runs of limited length, so that neither a change nor a copy moves all of them. No run is empty.
    private(set) var runs: [[Leaf]] = []
    private let hashKey: HashKey
    /// That a key's hash ends in, after which a leaf ends.
    private let leafMask: UInt64
    private let maxLeavesInRun: Int
    package private(set) var count = 0
    /// Of keys and values, with 6 bytes for each entry.
    package private(set) var byteCount = 0

    /// - Parameter isCopied: copies are kept for long, while this map changes in many places: what is copied then is smaller.
    package init(hashKey: HashKey, isCopied: Bool = false) {
        self.hashKey = hashKey
        self.leafMask = isCopied ? 15 : 63
        self.maxLeavesInRun = isCopied ? 128 : 512
    }

    private func endsLeaf(_ key: [UInt8]) -> Bool {
        var hasher = SipHasher128(key: self.hashKey)
        key.withUnsafeBytes { hasher.combine($0) }
        return hasher.finalize().low & self.leafMask == 0
    }

    package subscript(key: [UInt8]) -> [UInt8]? {
        get {
            guard let place = self.leaf(for: key) else { return nil }
            let leaf = self.runs[place.run][place.leaf]
            let at = leaf.position(of: key)
            return at < leaf.count && leaf.hasKey(key, at: at) ? leaf.value(at: at) : nil
        }
        set {
            if let newValue { self.set(key, newValue) } else { self.remove(key) }
        }
    }

    /// The first entry whose key is `key` or comes after it.
    package func first(from key: [UInt8]) -> (key: [UInt8], value: [UInt8])? {
        guard let place = self.leaf(for: key) else { return nil }
        let leaf = self.runs[place.run][place.leaf]
        let at = leaf.position(of: key)
        return (leaf.key(at: at), leaf.value(at: at))
    }

    /// Entries whose keys begin with `prefix`, in order, from `start` on, until `body` says false.
    func forEach(in prefix: [UInt8], from start: [UInt8]? = nil, _ body: ([UInt8], [UInt8]) -> Bool) {
        var next = start ?? prefix
        while let (key, value) = self.first(from: next), key.starts(with: prefix), body(key, value) { next = key + [0] }
    }

    /// The leaf that has the first key not before `key`.
    func leaf(for key: [UInt8]) -> (run: Int, leaf: Int)? {
        let run = firstIndex(below: self.runs.count) { !self.runs[$0][self.runs[$0].count - 1].ends(before: key) }
        guard run < self.runs.count else { return nil }
        return (run, firstIndex(below: self.runs[run].count) { !self.runs[run][$0].ends(before: key) })
    }

    private mutating func set(_ key: [UInt8], _ value: [UInt8]) {
        invariant(key.count <= Self.maxKeyLength, "a key of \(key.count) bytes")
        let place: (run: Int, leaf: Int)
        if let found = self.leaf(for: key) {
            place = found
        } else if let run = self.runs.indices.last, !self.endsLeaf(self.runs[run][self.runs[run].count - 1].lastKey) {
            place = (run, self.runs[run].count - 1)
        } else {
            if self.runs.isEmpty { self.runs.append([]) }
            place = (self.runs.count - 1, self.runs[self.runs.count - 1].count)
            self.runs[place.run].append(Leaf())
        }
        let before = self.runs[place.run][place.leaf].bytes.count
        let (at, isNew) = self.runs[place.run][place.leaf].set(key, value)
        self.byteCount += self.runs[place.run][place.leaf].bytes.count - before
        if isNew {
            self.count += 1
            if self.endsLeaf(key) {
                if at + 1 < self.runs[place.run][place.leaf].count {
                    let rest = self.runs[place.run][place.leaf].split(after: at)
                    self.runs[place.run].insert(rest, at: place.leaf + 1)
                }
                // Keys come in order, as a rule: nothing will be added to it soon.
                self.runs[place.run][place.leaf].fit()
            }
        }
        if self.runs[place.run].count > self.maxLeavesInRun {
            let half = self.runs[place.run].count / 2
            self.runs.insert(Array(self.runs[place.run][half...]), at: place.run + 1)
            self.runs[place.run].removeSubrange(half...)
        }
    }

    private mutating func remove(_ key: [UInt8]) {
        guard let (run, leaf) = self.leaf(for: key) else { return }
        let at = self.runs[run][leaf].position(of: key)
        guard self.runs[run][leaf].hasKey(key, at: at) else { return }
        let isLast = at == self.runs[run][leaf].count - 1
        self.count -= 1
        self.byteCount -= self.runs[run][leaf].remove(at: at)
        // Its leaf ended with it: what is left of it now belongs to the next one.
        if isLast, self.runs[run][leaf].count > 0, self.endsLeaf(key) {
            if leaf + 1 < self.runs[run].count {
                let next = self.runs[run].remove(at: leaf + 1)
                self.runs[run][leaf].append(next)
            } else if run + 1 < self.runs.count {
                let next = self.runs[run + 1].removeFirst()
                self.runs[run][leaf].append(next)
                if self.runs[run + 1].isEmpty { self.runs.remove(at: run + 1) }
            }
        }
        if self.runs[run][leaf].count == 0 { self.runs[run].remove(at: leaf) }
        if self.runs[run].isEmpty { self.runs.remove(at: run) }
    }

    // MARK: Leaves

    /// Names a leaf for as long as the map does not change.
    package struct LeafPosition {
        fileprivate var run = 0
        fileprivate var leaf = 0
        package init() {}
    }

    /// The bytes of a leaf, entry after entry (u16 length of the key, u32 of the value, both), and moves on to the next one;
    /// nil after the last.
    package func leaf(at position: inout LeafPosition) -> [UInt8]? {
        guard position.run < self.runs.count else { return nil }
        defer {
            position.leaf += 1
            if position.leaf == self.runs[position.run].count {
                position = LeafPosition(run: position.run + 1, leaf: 0)
            }
        }
        return self.runs[position.run][position.leaf].bytes
    }
}

extension OrderedMap {
    /// How many bytes of a leaf belong to keys that come before all that begin with `first`.
    static func bytes(before first: UInt8, inLeaf leaf: [UInt8]) -> Int {
        var at = 0
        while at < leaf.count, leaf[at + Leaf.headerLength] < first {
            let value = (2..<Leaf.headerLength).reversed().reduce(0) { $0 << 8 | Int(leaf[at + $1]) }
            at += Leaf.headerLength + Int(leaf[at]) + Int(leaf[at + 1]) << 8 + value
        }
        return at
    }
}

extension OrderedMap.LeafPosition {
    fileprivate init(run: Int, leaf: Int) {
        self.run = run
        self.leaf = leaf
    }
}

/// The lowest index below `end` for which `condition` is true, as it is for all after it; `end` where there is none.
func firstIndex(below end: Int, where condition: (Int) -> Bool) -> Int {
    var low = 0
    var high = end
    while low < high {
        let middle = (low + high) / 2
        if condition(middle) { high = middle } else { low = middle + 1 }
    }
    return low
}

struct Leaf {
    /// u16 length of the key, u32 of the value, both; for each entry.
    private(set) var bytes: [UInt8] = []
    /// Where each entry ends.
    private var ends: [UInt32] = []

    static let headerLength = 6

    var count: Int { self.ends.count }
    var lastKey: [UInt8] { self.key(at: self.count - 1) }

    private func start(_ at: Int) -> Int { at == 0 ? 0 : Int(self.ends[at - 1]) }

    private func keyRange(_ at: Int) -> Range<Int> {
        let start = self.start(at)
        let length = Int(self.bytes[start]) | Int(self.bytes[start + 1]) << 8
        return start + Self.headerLength..<start + Self.headerLength + length
    }

    func key(at: Int) -> [UInt8] { Array(self.bytes[self.keyRange(at)]) }
    func value(at: Int) -> [UInt8] { Array(self.bytes[self.keyRange(at).upperBound..<Int(self.ends[at])]) }

    /// As it lies in the leaf.
    func entry(at: Int) -> ArraySlice<UInt8> { self.bytes[self.start(at)..<Int(self.ends[at])] }

    /// Below 0, 0 or above it as the key at `at` comes before, is, or comes after `key`.
    func compare(_ at: Int, with key: [UInt8]) -> Int {
        let range = self.keyRange(at)
        return self.bytes.withUnsafeBytes { bytes in
            key.withUnsafeBytes { key in
                let common = min(range.count, key.count)
                if common > 0 {
                    let order = memcmp(bytes.baseAddress! + range.lowerBound, key.baseAddress!, common)
                    if order != 0 { return Int(order) }
                }
                return range.count - key.count
            }
        }
    }

    /// How many entries in a row are the same, byte by byte.
    func equalEntries(from at: Int, _ other: Leaf, from otherAt: Int) -> Int {
        let (start, otherStart) = (self.start(at), other.start(otherAt))
        let count = min(self.bytes.count - start, other.bytes.count - otherStart)
        let equal = self.bytes.withUnsafeBytes { bytes in
            other.bytes.withUnsafeBytes { other in
                var equal = 0
                while equal + 8 <= count,
                    bytes.loadUnaligned(fromByteOffset: start + equal, as: UInt64.self)
                        == other.loadUnaligned(fromByteOffset: otherStart + equal, as: UInt64.self)
                { equal += 8 }
                while equal < count, bytes[start + equal] == other[otherStart + equal] { equal += 1 }
                return equal
            }
        }
        // Equal bytes say where entries end as well.
        return firstIndex(below: self.count - at) { Int(self.ends[at + $0]) > start + equal }
    }

    func hasKey(_ key: [UInt8], at: Int) -> Bool { self.compare(at, with: key) == 0 }
    func ends(before key: [UInt8]) -> Bool { self.compare(self.count - 1, with: key) < 0 }
    func position(of key: [UInt8]) -> Int { firstIndex(below: self.count) { self.compare($0, with: key) >= 0 } }

    mutating func set(_ key: [UInt8], _ value: [UInt8]) -> (at: Int, isNew: Bool) {
        let at = self.position(of: key)
        let isNew = at == self.count || !self.hasKey(key, at: at)
        var entry: [UInt8] = []
        entry.reserveCapacity(Self.headerLength + key.count + value.count)
        withUnsafeBytes(of: UInt16(key.count).littleEndian) { entry.append(contentsOf: $0) }
        withUnsafeBytes(of: UInt32(value.count).littleEndian) { entry.append(contentsOf: $0) }
        entry.append(contentsOf: key)
        entry.append(contentsOf: value)
        let start = self.start(at)
        let old = isNew ? start : Int(self.ends[at])
        self.bytes.replaceSubrange(start..<old, with: entry)
        if isNew { self.ends.insert(UInt32(start), at: at) }
        let growth = entry.count - (old - start)
        for later in at..<self.ends.count where !(isNew && later == at) {
            self.ends[later] = UInt32(Int(self.ends[later]) + growth)
        }
        if isNew { self.ends[at] = UInt32(start + entry.count) }
        return (at, isNew)
    }

    /// - Returns: the bytes that it took.
    mutating func remove(at: Int) -> Int {
        let start = self.start(at)
        let length = Int(self.ends[at]) - start
        self.bytes.removeSubrange(start..<start + length)
        self.ends.remove(at: at)
        for later in at..<self.ends.count { self.ends[later] -= UInt32(length) }
        return length
    }

    mutating func split(after at: Int) -> Leaf {
        let end = Int(self.ends[at])
        var rest = Leaf()
        rest.bytes = Array(self.bytes[end...])
        rest.ends = self.ends[(at + 1)...].map { $0 - UInt32(end) }
        self.bytes.removeSubrange(end...)
        self.ends.removeSubrange((at + 1)...)
        return rest
    }

    /// Takes no more memory than it needs: arrays that grew have up to as much again.
    mutating func fit() {
        self.bytes = self.bytes.withUnsafeBytes { Array($0) }
        self.ends = self.ends.withUnsafeBufferPointer { Array($0) }
    }

    mutating func append(_ next: Leaf) {
        let offset = UInt32(self.bytes.count)
        self.bytes.append(contentsOf: next.bytes)
        self.ends.append(contentsOf: next.ends.map { $0 + offset })
    }
}
