internal import Replication

/// Mounts with a reporting lease open files without telling the state (see `OpenFiles`). So an inode that loses a name
/// is *displaced*: it is tracked as if it were open, until each of those leases has reported its mark or has ended.
extension FilesMachine {
    /// In the place of a lease among the openers of a displaced inode.
    private static let anyReporter = MountLease.unfenced
    /// Inodes that are let go with one entry.
    private static let displacedWork = 256

    /// The lowest mark that a live lease has reported; nil if none reports.
    private var seenByAll: UInt64? { self.firstKey(in: Key.reporters).map { Key.number(in: $0, from: 1) } }

    var mayHaveUnknownOpens: Bool { self.seenByAll != nil }
    var hasDisplacedInodes: Bool { self.firstKey(in: Key.displacements) != nil }

    /// To be called before a file loses its name.
    func displace(_ file: UInt64, _ record: FileRecord, from key: [UInt8]) {
        guard key.last != NameTree.slash, self.mayHaveUnknownOpens else { return }
        let inode = record.inode.number ?? file
        if self.firstKey(in: Key.links(of: inode)) == nil { self.track(Link(file: file, key: []), of: inode) }
        if let earlier = self.mark(of: inode) { self.map[Key.displacement(earlier)] = nil }
        let mark = self.newFile()
        self.map[Key.displacement(mark)] = [UInt8](words: inode)
        self.map[Key.opener(inode, Self.anyReporter)] = [UInt8](words: mark)
    }

    private func mark(of inode: UInt64) -> UInt64? { self.map[Key.opener(inode, Self.anyReporter)]?.word(at: 0) }

    /// Whether it would not be tracked but for its displacement.
    func isOnlyDisplaced(_ inode: UInt64) -> Bool {
        guard self.mark(of: inode) != nil, self.links(of: inode, limit: 2).count == 1 else { return false }
        let next = self.map.first(from: Key.opener(inode, Self.anyReporter) + [0])
        return next?.key.starts(with: Key.openers(of: inode)) != true
    }

    /// The oldest displacement, if no lease has yet to report it.
    var settledDisplacement: [UInt8]? {
        self.firstKey(in: Key.displacements).flatMap {
            Key.number(in: $0, from: 1) <= self.seenByAll ?? .max ? $0 : nil
        }
    }

    func releaseDisplacedInodes() {
        for _ in 0..<Self.displacedWork {
            guard let key = self.settledDisplacement, let inode = self.map[key]?.word(at: 0) else { return }
            self.map[key] = nil
            self.map[Key.opener(inode, Self.anyReporter)] = nil
            self.untrackIfIdle(inode)
        }
    }

    /// - Returns: the outcome of each claim.
    func report(_ claims: [Claim], seen mark: UInt64, by lease: UInt64) throws(FilesReply.Refusal) -> FilesReply {
        guard claims.count <= InodeCommand.maxClaims, lease != MountLease.unfenced else { throw .malformed }
        let refusals = claims.map { claim -> FilesReply.Refusal? in
            do throws(FilesReply.Refusal) {
                try self.open(claim.address, serial: claim.serial, byName: false, lease: lease)
                return nil
            } catch { return error }
        }
        self.noteSeen(min(mark, self.lastNumber), by: lease)
        return .removed(refusals)
    }
}
