package import Replication

/// An entry that a node knew to be agreed. In one history that stays true for ever.
package struct Landmark: Sendable, Equatable {
    package var index: LogIndex
    package var term: Term
    package var hash: Hash128

    package init(index: LogIndex, term: Term, hash: Hash128) {
        self.index = index
        self.term = term
        self.hash = hash
    }

    /// Whether no log can hold both: a log has one entry at each index, and its terms never fall.
    ///
    /// Different eras prove nothing, because an operator may have begun the later one from an older copy.
    package func contradicts(_ other: Landmark) -> Bool {
        guard self.term.era == other.term.era else { return false }
        if self.index == other.index { return self != other }
        return self.index < other.index ? self.term > other.term : self.term < other.term
    }
}

/// The opening and the last agreed entry of each term of a group's current era, as far as a node has seen them. They outlast
/// the log, so two histories can be told apart long after the entries at their fork are gone.
package struct Landmarks: Sendable, Equatable {
    /// Beyond it the oldest are forgotten.
    package static let limit = 512
    /// The entries of a term's opening. Two histories can begin a term with the same entry, because that one has no time of
    /// its own.
    package static let opening = 3
    package static let fileName = "landmarks"

    /// By index.
    package private(set) var all: [Landmark] = []

    package init() {}

    package var last: Landmark? { self.all.last }

    /// All that a peer needs for a comparison: the end, the opening of its term, and the entry before that.
    package var newest: Landmarks {
        var newest = Landmarks()
        newest.all = self.all.suffix(Self.opening + 2)
        return newest
    }

    /// One that is not beyond the last is ignored.
    package mutating func add(_ landmark: Landmark) {
        if let last {
            if landmark.term.era > last.term.era {
                self.all.removeAll()
            } else if landmark.index <= last.index || landmark.term < last.term {
                return
            }
        }
        if self.ends(with: Self.opening + 1, of: landmark.term) { self.all.removeLast() }
        self.all.append(landmark)
        if self.all.count > Self.limit { self.all.removeFirst() }
    }

    package func hasOpening(of term: Term) -> Bool { self.ends(with: Self.opening, of: term) }

    private func ends(with count: Int, of term: Term) -> Bool {
        self.all.count >= count && self.all[self.all.count - count].term == term
    }

    package func contradict(_ landmark: Landmark) -> Bool { self.all.contains(where: landmark.contradicts) }

    /// Those that the journal bears out, with its snapshot. The file may have been written ahead of the journal.
    package func held(by group: RecoveredGroup) -> Landmarks {
        var held = Landmarks()
        let base = group.snapshot.map { Landmark(index: $0.index, term: $0.term, hash: $0.hash) }
        if let base {
            for landmark in self.all where landmark.index < base.index && landmark.term <= base.term {
                held.add(landmark)
            }
            held.add(base)
        }
        var entries = group.entries[...]
        for landmark in self.all {
            entries = entries.drop { $0.index < landmark.index }
            if entries.first?.hash == landmark.hash { held.add(landmark) }
        }
        return held
    }
}

/// The landmarks of several groups, for a peer or for the file.
package struct LandmarkTable: Sendable, Equatable {
    private static let magic: UInt32 = 0x4b4d_4c4b

    package var groups: [GroupID: Landmarks]

    package init(_ groups: [GroupID: Landmarks] = [:]) { self.groups = groups }

    /// u32 count, then for each group u64 group, u16 count, and for each landmark u64 index, u64 term, hash.
    func encode(into out: inout [UInt8]) {
        out.append(littleEndian: UInt32(self.groups.count))
        for (group, landmarks) in self.groups.sorted(by: { $0.key < $1.key }) {
            out.append(littleEndian: group.rawValue)
            out.append(littleEndian: UInt16(landmarks.all.count))
            for landmark in landmarks.all {
                out.append(littleEndian: landmark.index)
                out.append(littleEndian: landmark.term)
                out.append(landmark.hash)
            }
        }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.groups = [:]
        for _ in 0..<(try reader.read(UInt32.self)) {
            let group = GroupID(rawValue: try reader.read(UInt64.self))
            var landmarks = Landmarks()
            for _ in 0..<(try reader.read(UInt16.self)) {
                let index = try reader.read(UInt64.self)
                let term = try reader.read(UInt64.self)
                landmarks.add(Landmark(index: index, term: term, hash: try reader.hash()))
            }
            self.groups[group] = landmarks
        }
    }

    /// u32 checksum of what follows, "KLMK", the table.
    package var file: [UInt8] { CheckedFile.bytes(magic: Self.magic, self.encode) }

    /// Empty if the file is corrupt. The node then knows no more than its snapshots tell.
    package init(file bytes: [UInt8]) {
        self = CheckedFile.read(bytes, magic: Self.magic) { try LandmarkTable(&$0) } ?? LandmarkTable()
    }
}
