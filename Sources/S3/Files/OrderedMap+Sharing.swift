internal import Glibc

/// Copies share the leaves that neither has changed since. They are told by their place in memory, so that what is shared costs
/// next to nothing; what follows from it does not depend on it, as replicas share differently.
extension OrderedMap {
    /// What makes this map of another one: the entries that differ, each as a leaf has it, and with an empty value those that this
    /// map does not have. Equal maps give equal bytes, however much is shared.
    ///
    /// - Precondition: no entry has an empty value.
    struct Difference {
        private struct Place {
            var (run, leaf, entry) = (0, 0, 0)

            mutating func skip(leaves: Int = 1, in map: OrderedMap) {
                self.leaf = self.leaf + leaves
                self.entry = 0
                if self.leaf == map.runs[self.run].count { (self.run, self.leaf) = (self.run + 1, 0) }
            }
        }

        private let map: OrderedMap
        private let other: OrderedMap
        private var place = Place()
        private var otherPlace = Place()

        init(of map: OrderedMap, from other: OrderedMap) {
            self.map = map
            self.other = other
            if map.isSame(as: other) { (self.place.run, self.otherPlace.run) = (map.runs.count, other.runs.count) }
        }

        /// Appends what the next leaves bring, be it nothing; false after the last ones.
        mutating func append(into out: inout [UInt8]) -> Bool {
            let run = self.place.run < self.map.runs.count ? self.map.runs[self.place.run] : nil
            let otherRun = self.otherPlace.run < self.other.runs.count ? self.other.runs[self.otherPlace.run] : nil
            if run == nil, otherRun == nil { return false }
            if let run, let otherRun, self.place.entry == 0, self.otherPlace.entry == 0 {
                let shared = sharedLeaves(run, from: self.place.leaf, otherRun, from: self.otherPlace.leaf)
                if shared > 0 {
                    self.place.skip(leaves: shared, in: self.map)
                    self.otherPlace.skip(leaves: shared, in: self.other)
                    return true
                }
            }
            let leaf = run?[self.place.leaf]
            let otherLeaf = otherRun?[self.otherPlace.leaf]
            self.merge(leaf, otherLeaf, into: &out)
            if let leaf, self.place.entry == leaf.count { self.place.skip(in: self.map) }
            if let otherLeaf, self.otherPlace.entry == otherLeaf.count { self.otherPlace.skip(in: self.other) }
            return true
        }

        /// Until one of them ends.
        private mutating func merge(_ leaf: Leaf?, _ otherLeaf: Leaf?, into out: inout [UInt8]) {
            while self.place.entry < leaf?.count ?? .max, self.otherPlace.entry < otherLeaf?.count ?? .max {
                if let leaf, let otherLeaf {
                    let equal = leaf.equalEntries(from: self.place.entry, otherLeaf, from: self.otherPlace.entry)
                    self.place.entry += equal
                    self.otherPlace.entry += equal
                    if equal > 0 { continue }
                }
                let order =
                    if let leaf, let otherLeaf {
                        leaf.compare(self.place.entry, with: otherLeaf.key(at: self.otherPlace.entry))
                    } else {
                        leaf == nil ? 1 : -1
                    }
                if let leaf, order <= 0 {
                    out += leaf.entry(at: self.place.entry)
                    self.place.entry += 1
                }
                if let otherLeaf, order >= 0 {
                    if order > 0 {
                        let key = otherLeaf.key(at: self.otherPlace.entry)
                        out += [UInt8(truncatingIfNeeded: key.count), UInt8(key.count >> 8), 0, 0, 0, 0] + key
                    }
                    self.otherPlace.entry += 1
                }
            }
        }
    }

    private func isSame(as other: OrderedMap) -> Bool { areSame(self.runs, other.runs) }

    /// Bytes of the leaf that a change at `key` touches, if `other` has the same one and keeps it as it is.
    func sharedBytes(at key: [UInt8], with other: OrderedMap) -> Int {
        guard let place = self.leaf(for: key), let otherPlace = other.leaf(for: key) else { return 0 }
        let leaf = self.runs[place.run][place.leaf]
        return areSame(leaf.bytes, other.runs[otherPlace.run][otherPlace.leaf].bytes) ? leaf.bytes.count : 0
    }

    /// Bytes of the leaves that `other` does not share. O(runs + leaves that differ).
    func ownBytes(besides other: OrderedMap) -> Int {
        var bytes = 0
        var (run, leaf, otherRun, otherLeaf) = (0, 0, 0, 0)
        while run < self.runs.count {
            guard otherRun < other.runs.count else {
                bytes += self.runs[run][leaf...].reduce(0) { $0 + $1.bytes.count }
                run = run + 1
                leaf = 0
                continue
            }
            let shared = sharedLeaves(self.runs[run], from: leaf, other.runs[otherRun], from: otherLeaf)
            leaf = leaf + shared
            otherLeaf = otherLeaf + shared
            if shared == 0 {
                let (mine, theirs) = (self.runs[run][leaf], other.runs[otherRun][otherLeaf])
                let order = mine.compare(mine.count - 1, with: theirs.lastKey)
                if order <= 0 {
                    bytes += mine.bytes.count
                    leaf += 1
                }
                if order >= 0 { otherLeaf += 1 }
            }
            if leaf == self.runs[run].count { (run, leaf) = (run + 1, 0) }
            if otherLeaf == other.runs[otherRun].count { (otherRun, otherLeaf) = (otherRun + 1, 0) }
        }
        return bytes
    }
}

/// How many leaves in a row are the same ones, from two places in their runs on. A leaf is two arrays, so it is two addresses.
private func sharedLeaves(_ run: [Leaf], from at: Int, _ other: [Leaf], from otherAt: Int) -> Int {
    let count = min(run.count - at, other.count - otherAt)
    if at == otherAt, areSame(run, other) { return count }
    return run.withUnsafeBytes { run in
        other.withUnsafeBytes { other in
            let size = MemoryLayout<Leaf>.stride
            func isShared(_ next: Int) -> Bool {
                memcmp(run.baseAddress! + (at + next) * size, other.baseAddress! + (otherAt + next) * size, size) == 0
            }
            var shared = 0
            while shared < count, isShared(shared) { shared += 1 }
            return shared
        }
    }
}

/// Whether both are one array in memory.
private func areSame<Element>(_ one: [Element], _ other: [Element]) -> Bool {
    one.withUnsafeBufferPointer { one in
        other.withUnsafeBufferPointer { $0.baseAddress == one.baseAddress && $0.count == one.count }
    }
}
