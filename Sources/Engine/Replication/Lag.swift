import DequeModule

/// How far members that count may be behind what their leader acknowledges: so much a crash may cut off, and no more.
public struct MaxLag: Hashable, Sendable {
    /// Commands of clients.
    public var writes: UInt64
    public var bytes: UInt64
    public var time: Nanoseconds

    public init(writes: UInt64 = 10_000, bytes: UInt64 = 16 << 20, time: Nanoseconds = .seconds(1)) {
        self.writes = writes
        self.bytes = bytes
        self.time = time
    }
}

/// What a leader has added to its log, as far as a member that counts may lack it.
struct Lag {
    /// Sums over all entries up to one.
    private struct Mark {
        var writes: UInt64
        var bytes: UInt64
        var added: Instant
    }

    /// Set with each event that time matters to.
    var now = Instant(nanoseconds: 0)
    /// Of `first` and all after it.
    private var marks: Deque<Mark> = []
    private var first: LogIndex = 0

    /// A term begins with the entry at `index`. Nothing is committed until all members that count have that entry.
    mutating func begin(after index: LogIndex) {
        self.first = index
        self.marks.removeAll(keepingCapacity: true)
        self.marks.append(Mark(writes: 0, bytes: 0, added: self.now))
    }

    /// Records the entry that the leader has just appended.
    mutating func add(writes: Int, bytes: Int) {
        guard let last = self.marks.last else { return }
        self.marks.append(
            Mark(writes: last.writes + UInt64(writes), bytes: last.bytes + UInt64(bytes), added: self.now))
    }

    /// All members that count have the entries up to `index`, so no lag is measured from an earlier one.
    mutating func forget(before index: LogIndex) {
        while self.first < index, self.marks.count > 1 {
            self.marks.removeFirst()
            self.first += 1
        }
    }

    /// Until when the entries from `index` on may stay with the leader, so that more are sent together. Nil if they go now.
    /// A rest takes at most a quarter of each limit of `max`, and at most `longestRest`.
    func restsUntil(_ index: LogIndex, _ max: MaxLag) -> Instant? {
        // The sums need the mark of the entry before `index`. Without it the lag is unknown, so the entries go now.
        guard index > self.first, index - self.first < UInt64(self.marks.count), let last = self.marks.last else {
            return nil
        }
        let at = Int(index - self.first)
        let before = self.marks[at - 1]
        guard last.writes - before.writes <= max.writes / 4,
            last.bytes - before.bytes < min(Self.longestRest.bytes, max.bytes / 4)
        else { return nil }
        let until = self.marks[at].added + min(Self.longestRest.time, max.time / 4)
        return until > self.now ? until : nil
    }

    /// A primary gathers entries that nobody waits for until they have 256 KiB, or the oldest has waited 5 ms, and then
    /// sends them. Many small appends cost the primary and every disk more than a large one.
    private static let longestRest = (bytes: UInt64(256 << 10), time: Nanoseconds.milliseconds(5))

    /// How far the leader may commit while a member has only the entries up to `index`. O(log entries).
    func reach(from index: LogIndex, _ max: MaxLag) -> LogIndex {
        // Without a mark at `index` the member's lag cannot be measured, so nothing beyond what it has is committed.
        guard index >= self.first, index - self.first < UInt64(self.marks.count) else { return index }
        let at = Int(index - self.first)
        let has = self.marks[at]
        // Once the oldest entry that the member lacks has waited for `max.time`, nothing more is committed without it.
        guard at + 1 < self.marks.count, self.now < self.marks[at + 1].added + max.time else { return index }
        var low = at
        var high = self.marks.count - 1
        while low < high {
            let middle = (low + high + 1) / 2
            let mark = self.marks[middle]
            if mark.writes - has.writes <= max.writes, mark.bytes - has.bytes <= max.bytes {
                low = middle
            } else {
                high = middle - 1
            }
        }
        return self.first + UInt64(low)
    }
}
