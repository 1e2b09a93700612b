import Formats
package import Replication

/// What every replica of a database has: its pages, and who may write. A value, so who has one keeps it as it is.
package struct DatabaseState: Sendable {
    /// Bytes that the parts of one commit may take.
    package static let maxPartBytes = 512 << 20

    package var pages: PageTable
    package var lane = Lane()
    package var locks = AdvisoryLocks()
    package internal(set) var reservation = Reservation()
    package private(set) var notices = Notices()
    /// Commits since the database was made.
    package var version: UInt64 = 0
    /// Tells these pages from all others, also from those of commits that a crash cut off. Counts do not:
    ///
    /// 1. Node 1 commits under primary-backup, and hands the lane on. Node 2 begins tenure 5, on those pages.
    /// 2. The primary dies, and the next one has none of that. Node 1 is passed over, and node 2 gets tenure 5 again.
    /// 3. Its first commit arrives. It was made on pages that never were.
    ///
    /// 0 until the first commit in version 5 of entries.
    package internal(set) var stamp: UInt64 = 0
    /// Of a commit that is larger than a command, and its number.
    var parts: [[UInt8]] = []
    var partsID: UInt64 = 0
    /// Its checkpoints name the pages, and do not hold them: from the first command in version 6 of entries on.
    var isPaged = false

    package init(cache: PageCache? = nil) { self.pages = PageTable(cache: cache) }

    /// Total: the same bytes do the same on every replica, or nothing.
    /// - Parameters:
    ///   - version: of the entry.
    ///   - index: of the entry.
    package mutating func apply(_ bytes: UnsafeRawBufferPointer, version: UInt16, index: LogIndex) -> DatabaseReply {
        if version >= Feature.pagedSnapshots.version { self.isPaged = true }
        let stamps = version >= Feature.stampedCommits.version || self.stamp != 0
        guard let command = try? DatabaseCommand(bytes), version >= command.firstVersion,
            stamps || bytes[0] < DatabaseCommand.hasStamp
        else {
            return DatabaseReply(status: .refused, record: nil)
        }
        let (tenure, commits) = (self.lane.holder?.tenure, self.version)
        let status = self.carryOut(command, index)
        if stamps, self.version != commits { self.stamp(with: command) }
        if self.lane.holder?.tenure != tenure { self.parts = [] }
        return DatabaseReply(status: status, record: self.lane.record(of: command.writer))
    }

    /// No process gives two commits the same number. Mixed as by SplitMix64.
    private mutating func stamp(with commit: DatabaseCommand) {
        for word in [UInt64(commit.writer.node.rawValue), commit.writer.instance, commit.basis.id] {
            var mixed = (self.stamp ^ word) &+ 0x9e37_79b9_7f4a_7c15
            mixed = (mixed ^ mixed >> 30) &* 0xbf58_476d_1ce4_e5b9
            mixed = (mixed ^ mixed >> 27) &* 0x94d0_49bb_1331_11eb
            self.stamp = (mixed ^ mixed >> 31) | 1
        }
    }

    private mutating func carryOut(_ command: DatabaseCommand, _ index: LogIndex) -> DatabaseReply.Status {
        if command.action == .ask {
            self.lane.ask(command.writer)
            return .done
        }
        if command.action == .notify { return self.notices.take(command.changes) }
        if command.action == .lock {
            guard let change = AdvisoryLocks.Command(command.changes) else { return .refused }
            // Nor does anything take effect that it wrote while it believed to have them.
            if case .forget(let gone) = change, self.lane.holder?.writer == gone { self.lane.end() }
            return self.locks.carryOut(change, by: command.writer)
        }
        guard let holder = self.lane.holder, holder.tenure == command.tenure,
            holder.writer == command.writer || command.action == .seize
        else { return .over }
        switch command.action {
        case .ask, .lock, .notify:
            break
        case .keep:
            self.lane.keep()
        case .release, .seize:
            self.lane.end()
        case .reserve:
            guard let reservation = try? Reservation(command.changes) else { return .refused }
            self.reservation = reservation
        case .releaseReserved:
            self.reservation = Reservation()
            self.lane.end()
        case .part:
            if command.basis.parts == 0 {
                self.parts = []
                self.partsID = command.basis.id
            }
            guard self.fits(command.basis, holder) else { return .over }
            guard self.parts.reduce(command.changes.count, { $0 + $1.count }) <= Self.maxPartBytes else {
                self.parts = []
                return .refused
            }
            self.parts.append(Array(command.changes))
            self.lane.keep()
        case .commit, .commitAndRelease:
            if command.basis.parts == 0 { self.parts = [] }
            guard self.fits(command.basis, holder) else { return .over }
            guard self.change(command.changes, index) else { return .refused }
            self.lane.committed()
            if command.action == .commitAndRelease { self.lane.end() }
        }
        return .done
    }

    private func fits(_ basis: DatabaseCommand.Basis, _ holder: Lane.Record) -> Bool {
        basis.stamp == self.stamp && basis.commits == holder.commits && Int(basis.parts) == self.parts.count
            && (basis.parts == 0 || basis.id == self.partsID)
    }

    private mutating func change(_ changes: UnsafeRawBufferPointer, _ index: LogIndex) -> Bool {
        let parts = self.parts
        self.parts = []
        // All or nothing.
        guard parts.allSatisfy({ $0.withUnsafeBytes(PageChanges.parses) }), PageChanges.parses(changes) else {
            return false
        }
        for part in parts { part.withUnsafeBytes { self.write($0, index) } }
        self.write(changes, index)
        self.version += 1
        return true
    }

    private mutating func write(_ parsed: UnsafeRawBufferPointer, _ index: LogIndex) {
        for number in try! PageChanges.apply(parsed, to: &self.pages, index: index) {
            self.pages.noteDifference(in: number)
        }
    }
}
