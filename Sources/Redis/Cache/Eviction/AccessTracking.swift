package import Replication

/// When a key was used, in ticks of 50 ms. It wraps around after 6.8 years.
struct AccessTime {
    static let ticksPerSecond = 20

    let ticks: UInt32

    /// 0 if `earlier` is later.
    func ticks(since earlier: AccessTime) -> Int { max(0, Int(Int32(bitPattern: self.ticks &- earlier.ticks))) }

    /// How many minutes have begun since. Counting whole ones would never age a key that is used every 59 seconds.
    func minutes(since earlier: AccessTime) -> Int {
        let minute = 60 * Self.ticksPerSecond
        return (Int(earlier.ticks) % minute + self.ticks(since: earlier)) / minute
    }
}

extension AccessTime {
    init(_ time: WallTime) {
        self.ticks = UInt32(truncatingIfNeeded: time.nanoseconds / UInt64(1_000_000_000 / Self.ticksPerSecond))
    }
}

/// What one replica keeps to choose victims. None of it is replicated state.
struct AccessTracking {
    /// A `KeyReference` and the u8 frequency.
    static let hintBytes = KeyReference.bytes + 1
    /// At most this many hints are kept between two calls of `takeHints`. Further ones are dropped, which makes LRU and
    /// LFU less exact.
    static let maxHints = 4096

    /// The policy is LRU or LFU.
    var isOn = false
    var hints: [UInt8] = []
    var hand = TableCursor()
    var random = Random(seed: 0x6576_6963_74)
    /// The record that a write has just looked up. Replacing it is the same use.
    var counted: UnsafeMutableRawPointer?
    /// A moving average, in sixteenths of a tick.
    private var victimIdleTime = 16 * 16

    mutating func noteVictim(idle ticks: Int) { self.victimIdleTime += min(ticks, 4096) - self.victimIdleTime / 16 }

    /// An epoch is a power of two ticks, up to a quarter of the victims' idle time.
    func isSameEpoch(_ a: AccessTime, _ b: AccessTime) -> Bool {
        let shift = Int.bitWidth - 1 - max(1, self.victimIdleTime / 64).leadingZeroBitCount
        return a.ticks >> shift == b.ticks >> shift
    }
}

/// Reads are not in the log, so replicas tell each other about them in hints. A key's first read in each epoch is hinted. Going by
/// its idle time would fail:
///
/// 1. Node 2 reads a key constantly, so it is never idle there, and never hinted.
/// 2. The leader sees no use of it, and evicts it.
extension CacheMachine {
    @inline(never)
    func noteUse(of record: Record, hash: UInt64) {
        let (time, before) = (AccessTime(self.readClock), record.accessed)
        let hasRisen = self.countUse(of: record, at: time)
        guard self.isReading else { return self.access.counted = record.base }
        guard hasRisen || !self.access.isSameEpoch(time, before),
            self.access.hints.count < AccessTracking.maxHints * AccessTracking.hintBytes
        else { return }
        KeyReference(area: self.area(of: self.firstShard), hash: hash).append(to: &self.access.hints)
        self.access.hints.append(record.frequency)
    }

    /// A write keeps the key's frequency.
    @inline(never)
    func noteReplacement(of old: Record, by new: Record) {
        guard self.isAlive(old) else { return }
        if self.access.counted.take() != old.base { _ = self.countUse(of: old, at: new.accessed) }
        new.frequency = old.frequency
    }

    /// Returns whether the frequency rose. As in Redis, it is a logarithmic counter (Morris, 1978).
    private func countUse(of record: Record, at time: AccessTime) -> Bool {
        defer { record.accessed = time }
        guard self.eviction.policy.order == .frequency else { return false }
        let frequency = self.frequency(of: record, at: time)
        let odds = max(0, Int(frequency) - Int(Record.initialFrequency)) * self.eviction.logFactor + 1
        let rises = frequency < .max && self.access.random.below(UInt64(odds)) == 0
        record.frequency = rises ? frequency + 1 : frequency
        return rises
    }

    /// The counter, less its decay since the last use.
    func frequency(of record: Record, at time: AccessTime) -> UInt8 {
        guard self.eviction.decayMinutes > 0 else { return record.frequency }
        return UInt8(
            clamping: Int(record.frequency) - time.minutes(since: record.accessed) / self.eviction.decayMinutes)
    }

    package func takeHints() -> [UInt8] {
        defer { self.access.hints = [] }
        return self.access.hints
    }

    package func note(hints: [UInt8], at time: WallTime) {
        let (time, size) = (AccessTime(time), AccessTracking.hintBytes)
        hints.prefix(AccessTracking.maxHints * size).withUnsafeBytes { hints in
            for offset in stride(from: 0, through: hints.count - size, by: size) {
                guard let (shard, slot) = self.find(KeyReference(hints, at: offset), where: { _ in true }) else {
                    continue
                }
                let record = self.shards[shard].record(at: slot)!
                record.frequency = max(self.frequency(of: record, at: time), hints[offset + KeyReference.bytes])
                record.accessed = time
            }
        }
    }
}
