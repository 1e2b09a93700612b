/// The files that a mount has open, and what the cluster has to be told of them (decision 0063).
///
/// An open is noted here *before* its question is asked, and costs no entry. The state keeps an inode that loses a name
/// until every lease has reported a later mark. A report claims all files that are open and not held yet. So either an
/// open is among the claims, or it is asked after the mark was seen, and finds the name gone.
package struct OpenFiles: Sendable {
    private enum Standing {
        /// Only this mount knows of it.
        case local(InodeAddress)
        /// The state may or may not hold it.
        case claimed(InodeAddress)
        case held
    }

    private struct Use {
        var lease: UInt64
        var serial: UInt64
        var standing: Standing
        /// Closed files are released together, after a full tick.
        var closedAtTick: Int?
    }

    package static let maxCount = 1 << 16

    private var uses: [UInt64: Use] = [:]
    private var lastSerial: UInt64 = 0
    private var ticks = 0

    package init() {}

    package var isEmpty: Bool { self.uses.isEmpty }

    package func contains(_ inode: UInt64) -> Bool { self.uses[inode] != nil }

    /// Whether the file is open under a lease that has ended.
    package func hasLapsed(_ inode: UInt64, lease: UInt64?) -> Bool {
        self.uses[inode].map { $0.closedAtTick == nil && $0.lease != lease } ?? false
    }

    /// The lease has run out. If it is resumed, it holds only the files that it has locks on.
    package mutating func lapse(unless isLocked: (UInt64) -> Bool) {
        for inode in self.uses.keys where !isLocked(inode) { self.uses[inode]?.lease = MountLease.unfenced }
    }

    // MARK: Opening and closing

    /// Opens of one inode come one after the other.
    ///
    /// - Returns: false if too many files are open.
    package mutating func open(_ address: InodeAddress, under lease: UInt64) -> Bool {
        guard var use = self.uses[address.inode], use.lease == lease else {
            guard self.uses.count < Self.maxCount || self.contains(address.inode) else { return false }
            self.uses[address.inode] = Use(lease: lease, serial: self.nextSerial(), standing: .local(address))
            return true
        }
        // While it is open, its first address is known to be good. This one may be a name that it lost long ago.
        guard use.closedAtTick != nil else { return true }
        use.closedAtTick = nil
        switch use.standing {
        case .local: use.standing = .local(address)
        case .claimed: use.standing = .claimed(address)
        case .held: break
        }
        self.uses[address.inode] = use
        return true
    }

    /// Opens a file that the lease holds already.
    package mutating func reopen(_ inode: UInt64, under lease: UInt64?) -> Bool {
        guard let use = self.uses[inode], use.lease == lease, case .held = use.standing else { return false }
        self.uses[inode]?.closedAtTick = nil
        return true
    }

    package mutating func close(_ inode: UInt64) {
        if case .local? = self.uses[inode]?.standing {
            self.uses[inode] = nil
        } else {
            self.uses[inode]?.closedAtTick = self.ticks
        }
    }

    // MARK: Holds

    package mutating func nextSerial() -> UInt64 {
        self.lastSerial += 1
        return self.lastSerial
    }

    /// Nil unless the file is open under this lease, and not known to be held.
    package mutating func claim(_ inode: UInt64, under lease: UInt64) -> Claim? {
        guard let use = self.uses[inode], use.lease == lease else { return nil }
        switch use.standing {
        case .local(let address), .claimed(let address):
            self.uses[inode]?.standing = .claimed(address)
            return Claim(address, serial: use.serial)
        case .held: return nil
        }
    }

    /// An entry has opened or created the file.
    package mutating func opened(_ hold: Hold, under lease: UInt64) {
        self.uses[hold.inode] = Use(lease: lease, serial: hold.serial, standing: .held)
    }

    /// The renewal of a reporting lease: one command, or several if many files were opened. Each is to be sent only if
    /// the one before it has succeeded.
    ///
    /// - Parameter mark: of an answer that arrived before this call.
    package mutating func reports(seen mark: UInt64, under lease: UInt64) -> [InodeCommand] {
        var claims = self.uses.keys.sorted().compactMap { self.claim($0, under: lease) }[...]
        var reports: [InodeCommand] = []
        while claims.count > InodeCommand.maxClaims {
            reports.append(.report(seen: 0, Array(claims.prefix(InodeCommand.maxClaims))))
            claims = claims.dropFirst(InodeCommand.maxClaims)
        }
        return reports + [.report(seen: mark, Array(claims))]
    }

    /// A claim fails if it was made for an open that then found the file gone.
    package mutating func take(_ reply: FilesReply, to report: InodeCommand) {
        guard case .report(_, let claims) = report, case .removed(let refusals) = reply else { return }
        for (claim, refusal) in zip(claims, refusals)
        where refusal == nil && self.uses[claim.address.inode]?.serial == claim.serial {
            self.uses[claim.address.inode]?.standing = .held
        }
    }

    /// Once a second.
    ///
    /// - Returns: the holds of this lease that are to be released.
    package mutating func tick(lease: UInt64?) -> [Hold] {
        let closed = self.uses.filter { $0.value.closedAtTick ?? .max < self.ticks }.sorted { $0.key < $1.key }
        self.ticks += 1
        for (inode, _) in closed { self.uses[inode] = nil }
        return closed.compactMap { inode, use in
            if case .local = use.standing { return nil }
            return use.lease == lease ? Hold(inode, serial: use.serial) : nil
        }
    }
}
