import CKintsugi
package import Formats
import Glibc
import PageStore
import Platform
package import Replication

/// What a stopped node's disk has, of a cluster whose majority is gone for good. Reading it changes nothing.
package struct Survivor: Sendable {
    package let path: String
    package let identity: NodeIdentity
    /// Where the others reached this node.
    package let address: (host: String, port: Int)
    package private(set) var groups: [RecoveredGroup]
    /// With which `default` was founded.
    package let strategy: Strategy
    /// The cluster's first nodes; nil if the seed cannot be read.
    package let founders: [MemberID]?
    /// Why its journal may lack more than its groups can tell.
    package let damage: String?
    /// Of the seed that it was formatted from; nil if that cannot be read.
    package let clusterKey: [UInt8]?
    /// The cluster's certificate authority, as it last knew it.
    package let authority: ClusterSeed.Authority
    /// The cluster's seed with the key that it last used; nil if that cannot be read.
    fileprivate let lastSeed: ClusterSeed?
    /// What it knew of all nodes' starts, its own too; of some no more than that there were any.
    fileprivate let runs: PeerRuns
    /// The names of its files of chunks.
    fileprivate let segments: [String]

    /// - Parameter path: of a data directory, or of one that was put aside within it (`lost-*`).
    package init(at path: String) throws(DirectoryRefused) {
        do {
            let (identity, _, lock) = try DataDirectory.look(at: path)
            defer { if lock >= 0 { close(lock) } }
            guard let identity else { throw DirectoryRefused("Neither copy of node.identity in \(path) can be read.") }
            let seed = (DataDirectory.seed(path: path) ?? DataDirectory.seed(path: path + "/.."))?.seed
            let own = seed?.peers.first { $0.node == identity.node }
            self.path = path
            self.identity = identity
            self.strategy = seed?.strategy ?? .consensus
            self.clusterKey = seed?.key
            let seedFolder = DataDirectory.seed(path: path) == nil ? path + "/.." : path
            self.lastSeed = seed.map { DataDirectory.present($0, path: seedFolder) }
            self.authority = seed.map { DataDirectory.present($0, path: path).authority } ?? .init()
            self.address = (own?.host ?? "127.0.0.1", own?.port ?? 7100 + Int(identity.node.rawValue))
            self.founders = seed?.peers.map(\.member)
            let journal = try Journal.recover(directory: path + "/journal", identity: identity.journal).0
            self.groups = journal.groups.filter { !$0.isDropped }
            self.damage = journal.lost
            var runs =
                PeerRuns.read(copies: Salvage.runFiles.compactMap { try? Files.read(path + "/" + $0) }).runs
                ?? PeerRuns()
            runs.add(identity.member, identity.history.last)
            for node in seed.map({ $0.peers + DataDirectory.present($0, path: path).nodes }) ?? [] {
                runs.add(node.member, .none)
            }
            self.runs = runs
            let contents = try Files.names(in: path).contains("chunks") ? Files.names(in: path + "/chunks") : []
            self.segments = contents.filter { $0.hasSuffix(".chunks") }
        } catch let refused as DirectoryRefused {
            throw refused
        } catch {
            throw DirectoryRefused("\(path) cannot be read: \(error).")
        }
    }

    fileprivate subscript(group: GroupID) -> RecoveredGroup? { self.groups.first { $0.group == group } }

    /// Term and index of the last entry that can be read: of two survivors the one with more has all that the other was
    /// promised.
    package func end(of group: GroupID) -> (Term, LogIndex) {
        guard let found = self[group] else { return (0, 0) }
        let last = found.readable.last.map { ($0.term, $0.index) }
        return last ?? found.snapshot.map { ($0.term, $0.index) } ?? (0, 0)
    }

    /// With its corrupt entries replaced by sound copies from the others.
    package func mended(from all: [Survivor]) -> Survivor {
        var mended = self
        for (at, group) in self.groups.enumerated() where !group.holes.isEmpty {
            mended.groups[at].fillHoles(from: all.flatMap { $0[group.group]?.entries ?? [] })
        }
        return mended
    }

    /// Whether damage hides entries here that may be later than all that can be read on any survivor.
    package func hidesEntries(of id: GroupID, among all: [Survivor]) -> Bool {
        guard let group = self[id] else { return false }
        let end = group.end
        let term: Term = end.term == 0 ? group.hardState.term : end.term
        return group.isEndUncertain || !group.holes.isEmpty && all.allSatisfy { $0.end(of: id) < (term, end.index) }
    }
}

extension RecoveredGroup {
    /// It goes backwards, because an entry has the hash of the one before it.
    fileprivate mutating func fillHoles(from copies: [Entry]) {
        let copies = Dictionary(grouping: copies, by: \.index)
        var known: [LogIndex: Entry] = [:]
        for entry in self.entries { known[entry.index] = entry }
        for var hole in self.holes.reversed() {
            hole.hash = hole.hash ?? known[hole.index + 1]?.previousHash
            known[hole.index] = copies[hole.index]?.first(where: hole.matches)
        }
        self.entries = known.values.sorted { $0.index < $1.index }
        self.holes.removeAll { known[$0.index] != nil }
    }

    /// The entries up to the first that is missing.
    package var readable: ArraySlice<Entry> {
        guard let hole = self.holes.first else { return self.entries[...] }
        return self.entries.prefix { $0.index < hole.index }
    }
}

/// A new cluster of one node, made of a survivor's log and snapshots, which stay as they are.
///
/// The log's end stays too, committed or not: it may have been acknowledged. Behind it goes an entry by which this node alone
/// votes. Key and incarnation are new, so that no node of the old cluster can come back into this one; the cluster's id, which
/// seeds all hashes, is the old one.
package enum Salvage {
    fileprivate static let runFiles = [NodeFile.peerRunsA.rawValue, NodeFile.peerRunsB.rawValue]

    /// The new node's directory before its journal is written.
    package struct Draft {
        package let path: String
        package let identity: NodeIdentity
        /// The most recent copy of each group that any survivor has.
        package private(set) var groups: [RecoveredGroup]
        /// Commands for a group's state machine, which go behind its log.
        package var decisions: [GroupID: [[UInt8]]] = [:]
        /// The new cluster keeps the old one's certificate authority, so that its clients trust it.
        package private(set) var authority = ClusterSeed.Authority()
        fileprivate var fenceOrder: FenceOrder?

        init(path: String, identity: NodeIdentity, groups: [RecoveredGroup]) {
            self.path = path
            self.identity = identity
            self.groups = groups
        }

        /// The newest of those that are offered counts.
        package mutating func offer(_ authority: ClusterSeed.Authority) {
            if authority.version > self.authority.version { self.authority = authority }
        }

        /// The new node will stop the nodes of the heir's cluster that call it. False if no survivor has their key.
        package mutating func fenceCluster(of heir: Survivor, beside others: [Survivor]) -> Bool {
            let all = ([heir] + others).filter { $0.founders == heir.founders }
            guard let seed = all.compactMap(\.lastSeed).max(by: { $0.keyVersion < $1.keyVersion }) else { return false }
            let members = Set(all.flatMap { $0.runs.members.map(\.member) }).sorted()
            self.fenceOrder = FenceOrder(recovery: self.identity.incarnation, key: seed.key, members: members)
            return true
        }

        /// With its snapshot and its pages.
        package mutating func remove(_ group: GroupID) throws {
            self.groups.removeAll { $0.group == group }
            let directory = self.path + "/snapshots/"
            for name in Files.list(directory, prefix: "\(group.rawValue)-") + [PageList.heapName(group)] {
                unlink(directory + name)
            }
            try Files.syncDirectory(directory)
        }

        /// The blocks of a state without pages take the place of the group's snapshot and log.
        package mutating func replace(_ id: GroupID, with blocks: [[UInt8]], at mark: SnapshotMark) throws {
            var group = RecoveredGroup(group: id)
            group.hardState = self.groups.first { $0.group == id }?.hardState ?? .initial
            group.snapshot = mark
            try self.remove(id)
            var bytes = SnapshotFormat.header(mark)
            var framing = SnapshotFraming(header: bytes)
            for block in blocks { bytes += framing.frame(block) }
            let directory = self.path + "/snapshots"
            try Files.replace(
                "\(directory)/\(SnapshotFormat.name(id, mark.index))", with: bytes + framing.footer,
                directory: directory)
            self.groups.insert(group, at: 0)
        }

        /// Its blocks; empty if the group has no snapshot.
        package func snapshot(of group: RecoveredGroup) throws -> [[UInt8]] {
            guard let mark = group.snapshot else { return [] }
            var blocks: [[UInt8]] = []
            try SnapshotFile.read("\(self.path)/snapshots/\(SnapshotFormat.name(group.group, mark.index))") {
                blocks.append($0)
            }
            return blocks
        }
    }

    /// What the new node takes over from the old cluster.
    package struct Heritage {
        var cluster: ClusterID
        var node: NodeID
        /// Where the other nodes are to reach it.
        var address: (host: String, port: Int)
        /// With which `default` was founded.
        var strategy: Strategy
        /// The old cluster's members, each with the latest start that is known of it.
        var runs: [(member: MemberID, run: Run)]
        /// Their snapshots are in the new directory.
        var groups: [RecoveredGroup]

        package init(
            cluster: ClusterID, node: NodeID, address: (host: String, port: Int), strategy: Strategy,
            runs: [(member: MemberID, run: Run)], groups: [RecoveredGroup]
        ) {
            self.cluster = cluster
            self.node = node
            self.address = address
            self.strategy = strategy
            self.runs = runs
            self.groups = groups
        }
    }

    /// Makes it if it is not there yet.
    package static func requireEmpty(_ path: String) throws {
        try Files.makeDirectory(path)
        guard try Files.names(in: path).allSatisfy(DataDirectory.isBystander) else {
            throw DirectoryRefused("The directory \(path) is not empty: choose another with --dir.")
        }
    }

    /// Copies the most recent snapshot of each group, and all chunks.
    ///
    /// - Parameter survivor: whose number and address the new node takes.
    package static func gather(from survivor: Survivor, beside others: [Survivor], into path: String) throws -> Heritage
    {
        let all = [survivor] + others
        var groups: [RecoveredGroup] = []
        var sources: [Survivor] = []
        for id in Set(all.flatMap { $0.groups.map(\.group) }).sorted() {
            let source = all.filter { $0[id] != nil }.max { $0.end(of: id) < $1.end(of: id) }!
            if let mark = source[id]!.snapshot {
                try Self.copySnapshot(id, mark, from: source.path, to: path, beside: all)
            }
            groups.append(source[id]!)
            if !sources.map(\.path).contains(source.path) { sources.append(source) }
        }
        // Chunks do not pass through the log, so any survivor may have the only copy. Of two copies the later one counts.
        let rest = all.filter { !sources.map(\.path).contains($0.path) }
        try Self.copyContents(from: rest + sources, to: path + "/chunks")
        let runs = all.flatMap(\.runs.members).map { (member: $0.member, run: $0.marks.map(\.run).max() ?? 0) }
        return Heritage(
            cluster: survivor.identity.cluster, node: survivor.identity.node, address: survivor.address,
            strategy: survivor.strategy, runs: runs, groups: groups)
    }

    /// - Parameters:
    ///   - path: an empty directory, or one that is not there yet.
    ///   - gather: puts the snapshots and the chunks there.
    ///   - complete: adds what the logs alone do not carry over.
    package static func make(
        at path: String, gather: () throws -> Heritage, complete: (inout Draft) throws -> Void
    ) throws {
        func random() -> UInt64 { UInt64.random(in: 0 ... .max) }
        let key = (0..<32).map { _ in UInt8.random(in: 0 ... .max) }
        try Self.requireEmpty(path)
        try Files.makeDirectory(path + "/snapshots")
        let old = try gather()
        let (runs, lastRun) = Self.runs(after: old.runs, but: old.node)
        var identity = NodeIdentity(
            cluster: old.cluster, node: old.node, incarnation: Incarnation(high: random(), low: random()),
            run: lastRun)
        identity.history = RunHistory()
        var draft = Draft(path: path, identity: identity, groups: old.groups)
        try complete(&draft)
        let groups = draft.groups
        let (journal, _) = try Journal.open(
            directory: path + "/journal", identity: identity.journal, segmentBytes: 16 << 20
        ) { _ in }
        for (ticket, group) in groups.enumerated() {
            let records = Self.records(of: group, deciding: draft.decisions[group.group] ?? [], for: identity)
            journal.submit(records, ticket: UInt64(ticket) + 1)
        }
        guard journal.close() else { throw DirectoryRefused("The disk under \(path) does not answer.") }
        // What is there is what counts.
        let written = try Journal.recover(directory: path + "/journal", identity: identity.journal).0
        guard written.groups.count == groups.count, written.lost == nil,
            written.groups.allSatisfy({ $0.entries.last?.kind == .membership && $0.holes.isEmpty })
        else { throw DirectoryRefused("The disk under \(path) did not take the whole journal: is it full?") }
        var seed = ClusterSeed(cluster: old.cluster, alone: identity.member, at: old.address, key: key)
        seed.strategy = old.strategy
        seed.authority = draft.authority
        for name in DataDirectory.seeds {
            try Files.replace(path + "/" + name, with: Array(seed.text.utf8), directory: path)
        }
        for name in Self.runFiles { try Files.replace(path + "/" + name, with: runs.file, directory: path) }
        if let order = draft.fenceOrder {
            try Files.replace(path + "/" + FenceOrder.fileName, with: order.file, directory: path)
        }
        // Last: before it the directory is nobody's.
        try DataDirectory.write(identity, path: path)
    }

    /// The logs have sessions of the old cluster's runs. So all runs of the new one come after those, also after such that no
    /// survivor had noted yet:
    ///
    /// 1. The old node 1 wrote 50 commands in its run 1.
    /// 2. A new node 1 joins, and begins with run 1. Its first 50 commands count as done already.
    ///
    /// - Returns: what the new cluster remembers of the nodes but one, and the run that all of them are taken to have had.
    private static func runs(after known: [(member: MemberID, run: Run)], but node: NodeID) -> (PeerRuns, Run) {
        let last = (known.map(\.run).max() ?? 0) + 10_000
        var runs = PeerRuns()
        // It founds the new cluster. Otherwise it would wait to hear from the old nodes, once a snapshot has named them.
        runs.isComplete = true
        for member in known.map(\.member) where member.node != node {
            runs.add(member, RunMark(run: last, token: 0))
            runs.retire(member)
        }
        return (runs, last)
    }

    private static func records(
        of group: RecoveredGroup, deciding decisions: [[UInt8]], for identity: NodeIdentity
    ) -> [JournalRecord] {
        var entries = Array(group.readable)
        let term = max(group.hardState.term, entries.last?.term ?? 0, group.snapshot?.term ?? 0) + 1
        func append(_ kind: EntryKind, _ payload: [UInt8]) {
            let last = entries.last
            entries.append(
                Entry(
                    group: group.group, index: (last?.index ?? group.snapshot?.index ?? 0) + 1, term: term,
                    time: last?.time ?? group.snapshot?.time ?? WallTime(nanoseconds: 0), kind: kind, payload: payload,
                    previousHash: last?.hash ?? group.snapshot?.hash ?? .zero, key: HashKey(identity.cluster)))
        }
        for decision in decisions { append(.decision, decision) }
        append(.membership, Membership(voters: [identity.member]).encoded())
        var records: [JournalRecord] = [.hardState(group.group, HardState(term: term, votedFor: nil))]
        if let mark = group.snapshot { records.append(.snapshot(group.group, mark, .confirmed)) }
        return records + entries.map { .entry($0) }
    }

    private static func copySnapshot(
        _ group: GroupID, _ mark: SnapshotMark, from: String, to: String, beside all: [Survivor]
    ) throws {
        let (from, to, name) = (from + "/snapshots/", to + "/snapshots/", SnapshotFormat.name(group, mark.index))
        let ofPages = [PageList.slotsName(group, mark.index), PageList.heapName(group)]
        for name in [name] + ofPages.filter(Files.list(from).contains) { try Self.copy(from + name, to: to + name) }
        try Files.syncDirectory(to)
        do {
            try Self.mendPages(of: group, mark.index, in: to, from: all)
            _ = try SnapshotFile.verifyWithPages(name, in: to)
        } catch {
            // So that the directory may be named again.
            for name in Files.list(to) { unlink(to + name) }
            rmdir(to)
            throw DirectoryRefused("The snapshot \(from + name) is corrupted (\(error)): try another survivor.")
        }
    }

    /// A bad page is taken from any survivor whose snapshot has that very one.
    private static func mendPages(of group: GroupID, _ index: LogIndex, in directory: String, from all: [Survivor])
        throws
    {
        guard Files.list(directory).contains(PageList.heapName(group)) else { return }
        let list = try SnapshotFile.pageList(of: directory + SnapshotFormat.name(group, index))
        guard !list.isEmpty else { return }
        var bad = try SnapshotFile.badPages(of: list, group, index, in: directory) { _ in }
        let path = directory + PageList.heapName(group)
        let heap = try Files.open(path, O_WRONLY)
        defer { close(heap) }
        for survivor in all where !bad.isEmpty {
            let other = survivor.path + "/snapshots/"
            guard let index = survivor[group]?.snapshot?.index,
                let list = try? SnapshotFile.pageList(of: other + SnapshotFormat.name(group, index)),
                let slots = try? list.slots(in: Files.read(other + PageList.slotsName(group, index))),
                let reader = try? DirectReader(other + PageList.heapName(group), pace: { _ in })
            else { continue }
            try bad.removeAll { place in
                guard list.has(place) else { return false }
                let page = try reader.read(
                    at: Int(slots[place.position]) * PageName.pageBytes, count: PageName.pageBytes)
                guard place.fits(page) else { return false }
                try Files.write(heap, page, at: Int(place.slot) * PageName.pageBytes, path: path)
                return true
            }
        }
        try Files.sync(heap, path: path)
    }

    /// Large contents of files, of all survivors. The segments are renumbered; the first start drops duplicate chunks.
    private static func copyContents(from survivors: [Survivor], to: String) throws {
        try Files.makeDirectory(to)
        var count = 0
        for survivor in survivors {
            for name in survivor.segments {
                count += 1
                let number = String(100_000_000 + count).dropFirst()
                try Self.copy("\(survivor.path)/chunks/\(name)", to: "\(to)/\(number)\(name.drop(while: \.isNumber))")
            }
        }
        try Files.syncDirectory(to)
    }

    private static let zeros = [UInt8](repeating: 0, count: 1 << 20)

    /// Durably, but for the file's name.
    package static func copy(_ from: String, to path: String) throws {
        let source = try Files.open(from, O_RDONLY)
        defer { close(source) }
        let target = try Files.open(path, O_WRONLY | O_CREAT | O_TRUNC)
        defer { close(target) }
        var offset = 0
        while true {
            let bytes = try Files.read(source, at: offset, count: Self.zeros.count, path: from)
            guard !bytes.isEmpty else { break }
            // Much of a segment of chunks can be holes.
            if memcmp(bytes, Self.zeros, bytes.count) != 0 { try Files.write(target, bytes, at: offset, path: path) }
            offset += bytes.count
        }
        guard ftruncate(target, off_t(offset)) == 0 else { throw FileError(call: "truncate", path: path, code: errno) }
        try Files.sync(target, path: path)
    }
}
