/// An advisory lock on a range of a file, or a request for one.
package struct FileLock: Hashable, Sendable {
    package enum Mode: UInt8, Sendable { case unlocked, shared, exclusive }

    package struct Owner: Hashable, Sendable {
        /// The kernel's number for a process or an open file.
        package var number: UInt64
        /// As on Linux, `flock` and `fcntl` locks do not see each other.
        package var isFlock: Bool

        package init(_ number: UInt64, isFlock: Bool) {
            self.number = number
            self.isFlock = isFlock
        }
    }

    package var lease: UInt64 = 0
    package var owner: Owner
    package var mode: Mode
    package var range: ClosedRange<UInt64>
    package var process: UInt32

    package init(
        _ owner: Owner, _ mode: Mode, _ range: ClosedRange<UInt64> = 0...UInt64(Int64.max), process: UInt32 = 0
    ) {
        self.owner = owner
        self.mode = mode
        self.range = range
        self.process = process
    }

    /// Its range includes those beyond the largest offset, which mounts use for themselves.
    package init(unlockingAllOf owner: Owner) { self.init(owner, .unlocked, 0...UInt64.max) }

    fileprivate func hasOwner(of other: FileLock) -> Bool { self.lease == other.lease && self.owner == other.owner }

    fileprivate func touches(_ other: FileLock) -> Bool {
        self.range.overlaps(other.range)
            || max(self.range.lowerBound, other.range.lowerBound) - min(self.range.upperBound, other.range.upperBound)
                == 1
    }

    fileprivate func covering(_ range: ClosedRange<UInt64>) -> FileLock {
        var lock = self
        lock.range = range
        return lock
    }
}

/// The locks on one file, by the rules of POSIX.
package struct LockTable: Sendable {
    package internal(set) var locks: [FileLock] = []

    static let maxLocks = 1024

    package init() {}

    func conflicts(with wanted: FileLock) -> [FileLock] {
        guard wanted.mode != .unlocked else { return [] }
        return self.locks.filter {
            !$0.hasOwner(of: wanted) && $0.owner.isFlock == wanted.owner.isFlock && $0.range.overlaps(wanted.range)
                && ($0.mode == .exclusive || wanted.mode == .exclusive)
        }
    }

    /// Replaces what the owner has in the range, splitting and merging as needed.
    package mutating func set(_ new: FileLock) {
        var (first, last) = (new.range.lowerBound, new.range.upperBound)
        var kept: [FileLock] = []
        for old in self.locks {
            if !old.hasOwner(of: new) || !old.touches(new) {
                kept.append(old)
            } else if old.mode == new.mode {
                first = min(first, old.range.lowerBound)
                last = max(last, old.range.upperBound)
            } else {
                if old.range.lowerBound < new.range.lowerBound {
                    kept.append(old.covering(old.range.lowerBound...new.range.lowerBound - 1))
                }
                if old.range.upperBound > new.range.upperBound {
                    kept.append(old.covering(new.range.upperBound + 1...old.range.upperBound))
                }
            }
        }
        if new.mode != .unlocked { kept.append(new.covering(first...last)) }
        self.locks = kept
    }
}
