/// The mount's side of a lease. While a program believes that it has a lock, all changes carry the lease that granted it, and that
/// lease is not replaced. Fencing only the locked file would not do:
///
/// 1. SQLite on mount A locks its database, and A pauses just before it deletes the journal.
/// 2. The lease ends. SQLite on B rolls back, and writes a journal of its own.
/// 3. A wakes, deletes B's journal, and reports a commit.
package struct MountLease: Sendable {
    /// A lease ends after six periods without a command, which is 30 to 36 s.
    ///
    /// A mount opens files without telling the state, so a deleted file keeps its room until each lease has reported or
    /// ended (decision 0063). That takes about 5 s, and up to 36 s if a mount is dead.
    package static let periods: UInt64 = 6
    /// A period lasts at least 5 s. The next one begins with the entry that finds it over.
    package static let periodNanoseconds: UInt64 = 5_000_000_000
    /// For changes that no lock protects.
    package static let unfenced: UInt64 = 0

    /// Nil if a new one is needed.
    package private(set) var number: UInt64?
    /// The lease has ended, and programs have yet to give up its locks.
    package private(set) var hasLostLocks = false
    /// Whether the cluster lets this lease's locks linger; nil until it was asked.
    package private(set) var keepsLocks: Bool?
    private var locks: [UInt64: LockTable] = [:]

    package init() {}

    /// What a change has to carry.
    package var fence: UInt64 { self.locks.isEmpty ? Self.unfenced : self.number ?? Self.unfenced }

    package func owners(of inode: UInt64) -> [FileLock.Owner] { self.locks[inode]?.locks.map(\.owner) ?? [] }

    package func exclusiveOwners(of inode: UInt64) -> [FileLock.Owner] {
        self.locks[inode]?.locks.filter { $0.mode == .exclusive }.map(\.owner) ?? []
    }

    /// Whether it is worth asking for this lease back, now that it has run out.
    package func mayResume(_ number: UInt64) -> Bool {
        self.number == number && self.keepsLocks == true && !self.locks.isEmpty && !self.hasLostLocks
    }

    package mutating func learn(keepsLocks: Bool, of number: UInt64) {
        if self.number == number { self.keepsLocks = keepsLocks }
    }

    package mutating func began(_ number: UInt64) { self.number = self.number ?? number }

    package mutating func ended(_ number: UInt64) {
        guard self.number == number else { return }
        self.hasLostLocks = !self.locks.isEmpty
        guard !self.hasLostLocks else { return }
        self.number = nil
        self.keepsLocks = nil
    }

    /// Records a grant or a release.
    ///
    /// - Returns: false if its lease is known to have ended. A grant is then void.
    @discardableResult
    package mutating func record(_ lock: FileLock, on inode: UInt64) -> Bool {
        guard lock.lease == self.number, !self.hasLostLocks || lock.mode == .unlocked else { return false }
        var table = self.locks[inode] ?? LockTable()
        table.set(lock)
        self.locks[inode] = table.locks.isEmpty ? nil : table
        guard self.hasLostLocks else { return true }
        self.ended(lock.lease)
        return false
    }
}
