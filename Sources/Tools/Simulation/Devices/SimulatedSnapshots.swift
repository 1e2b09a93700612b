import Formats
import NodeCore
import PageStore
import Replication

/// A node's snapshot files on a simulated disk: what `SnapshotStore` does on its thread, one piece of work at a time.
struct SimulatedSnapshots {
    enum Done {
        case result(SnapshotResult)
        /// All blocks in order; nil where the file is gone or bad.
        case loaded(GroupID, LogIndex, number: UInt64, blocks: [[UInt8]]?, digest: Hash128, pages: StoredPages?)
        case peerRunsReplaced(UInt64, isDurable: Bool)
        case openIncidentsReplaced(UInt64, isDurable: Bool)
        case rewritten(NodeFile, bytes: Int?)
    }

    enum Work {
        case action(SnapshotRequest)
        /// The journal durably names the snapshot at the index: older ones go.
        case removeOlder(GroupID, than: LogIndex, keeping: [LogIndex])
        /// Both copies of `peer.runs` are replaced by what has this number, one after the other.
        case peerRuns([UInt8], version: UInt64)
        case secondPeerRuns([UInt8], version: UInt64)
        /// The older copy of the open incidents is written over, then synced.
        case openIncidents([UInt8], number: UInt64)
        case syncIncidents(SimulatedDisk.File, number: UInt64)
        /// A small file that rotted is replaced.
        case rewrite(NodeFile, [UInt8])
    }

    private struct Writing {
        var group: GroupID
        var mark: SnapshotMark
        var name: String
        var file: SimulatedDisk.File
        var framing: SnapshotFraming
        var digest: SnapshotDigest
        var hasFailed: Bool
        var pages: PageWriteBack?
    }

    private struct Staging {
        var group: GroupID
        var index: LogIndex
        var name: String
        var file: SimulatedDisk.File
        var arrival: SnapshotArrival
    }

    /// Bytes of a file sent at once. Small, so that transfers take several steps.
    static let stretchBytes = 6 << 10
    /// As in production. Otherwise they are small, so that a small snapshot has several.
    var readsFullPieces = false
    static let refusal = "the disk refuses"

    let disk: SimulatedDisk
    let hashKey: HashKey
    let shelves: PageShelves
    var repairing: [Repairing] = []
    private var work: [Work] = []
    private var writing: [Writing] = []
    private var staging: [Staging] = []

    init(disk: SimulatedDisk, hashKey: HashKey, bug: PlantedBug?) {
        self.shelves = PageShelves(
            in: SimulatedPageDirectory(disk: disk, skipsSyncs: bug == .namesUnsyncedPages), key: hashKey)
        self.disk = disk
        self.hashKey = hashKey
        for name in disk.list("snapshots/") where name.hasSuffix(".part") { disk.remove(name) }
    }

    mutating func add(_ work: Work) { self.work.append(work) }
    var hasWork: Bool { !self.work.isEmpty }

    static func name(_ group: GroupID, _ index: LogIndex) -> String {
        SimulatedPageDirectory.path + SnapshotFormat.name(group, index)
    }

    /// Does the oldest piece of work.
    mutating func perform() -> Done? {
        guard !self.work.isEmpty else { return nil }
        switch self.work.removeFirst() {
        case .peerRuns(let bytes, let version):
            guard self.replace(NodeFile.peerRunsA.rawValue, bytes) else {
                return .peerRunsReplaced(version, isDurable: false)
            }
            self.work.insert(.secondPeerRuns(bytes, version: version), at: 0)
            return nil
        case .secondPeerRuns(let bytes, let version):
            return .peerRunsReplaced(version, isDurable: self.replace(NodeFile.peerRunsB.rawValue, bytes))
        case .openIncidents(let bytes, let number):
            let name = NodeFile.incidents(number).rawValue
            guard self.disk.condition == .well, let file = self.disk.file(name) else {
                return .openIncidentsReplaced(number, isDurable: self.replace(name, bytes))
            }
            self.disk.write(file, bytes, at: 0)
            self.work.insert(.syncIncidents(file, number: number), at: 0)
            return nil
        case .syncIncidents(let file, let number):
            guard self.disk.condition == .well else { return .openIncidentsReplaced(number, isDurable: false) }
            self.disk.syncUnfailing(file)
            return .openIncidentsReplaced(number, isDurable: true)
        case .rewrite(let file, let bytes):
            return .rewritten(file, bytes: self.replace(file.rawValue, bytes) ? bytes.count : nil)
        case .removeOlder(let group, let index, let kept):
            self.removeOlder(group, than: index, keeping: kept)
            self.shelves.tidy(group, isDropped: index == .max)
            return nil
        case .action(.load(let group, let mark, let number)):
            return self.load(group, mark, number)
                ?? .loaded(group, mark.index, number: number, blocks: nil, digest: .zero, pages: nil)
        case .action(let action):
            return self.perform(action).map(Done.result)
        }
    }

    private func replace(_ name: String, _ bytes: [UInt8]) -> Bool {
        guard self.disk.condition == .well else { return false }
        self.disk.replace(name, with: bytes)
        return true
    }

    private mutating func perform(_ action: SnapshotRequest) -> SnapshotResult? {
        switch action {
        case .begin(let group, let mark):
            self.drop(group)
            let name = Self.name(group, mark.index) + ".part"
            let file = self.disk.create(name)
            let header = SnapshotFormat.header(mark)
            self.disk.write(file, header, at: 0)
            self.writing.append(
                Writing(
                    group: group, mark: mark, name: name, file: file, framing: SnapshotFraming(header: header),
                    digest: SnapshotDigest(key: self.hashKey),
                    hasFailed: !self.disk.takesSnapshots))
            return nil
        case .block(let group, let bytes):
            if let at = self.writing.firstIndex(where: { $0.group == group }) {
                if !self.disk.takesSnapshots { self.writing[at].hasFailed = true }
                Self.append(bytes, to: &self.writing[at], on: self.disk)
            }
            return .blockWritten(group)
        case .pages(let group, let stretch):
            if let at = self.writing.firstIndex(where: { $0.group == group && !$0.hasFailed }) {
                do {
                    let pages = try self.writing[at].pages ?? PageWriteBack(on: self.shelves.shelf(of: group))
                    self.writing[at].pages = pages
                    try pages.write(stretch)
                } catch {
                    self.writing[at].hasFailed = true
                }
            }
            return .blockWritten(group)
        case .finish(let group):
            return self.finish(group)
        case .abandon(let group):
            self.drop(group)
            return nil
        case .read(let group, let index, let offset, let member, _, let limit):
            let (bytes, size) = self.piece(group, index, at: offset, atMost: self.readsFullPieces ? limit : nil)
            return .read(group, index, offset: offset, size: UInt64(size), bytes: bytes, for: member)
        case .stage(let piece):
            return self.stage(piece)
        case .abandonStaging(let group):
            for file in self.staging where file.group == group { self.disk.remove(file.name) }
            self.staging.removeAll { $0.group == group }
            return nil
        case .load: fatalError("a load has several results")
        case .setAside(let group, let index), .drop(let group, let index):
            self.disk.remove(Self.name(group, index))
            self.disk.syncDirectory()
            self.shelves.tidy(group)
            return nil
        case .keepTail(let group, let index, let name, let bytes):
            return .tailKept(
                group, after: index, failure: self.replace("quarantine/" + name, bytes) ? nil : Self.refusal)
        case .keepCopy(let group, let index, let name, let bytes):
            return .tailKept(group, after: index, failure: self.replace(name + ".log", bytes) ? nil : Self.refusal)
        case .copyTail(let name, let bytes):
            return .tailCopied(name: name, failure: self.replace("quarantine/" + name, bytes) ? nil : Self.refusal)
        case .lendTail(let name, let offset, let node):
            let file = self.disk.file("quarantine/" + name)?.bytes ?? []
            // In small pieces, so that most files take several.
            let piece = Array(file.dropFirst(Int(offset)).prefix(2048))
            return .tailLent(name: name, offset: offset, size: UInt64(file.count), bytes: piece, to: node)
        case .dropTail(let name):
            self.disk.remove("quarantine/" + name)
            self.disk.syncDirectory()
            return nil
        case .repair, .lent, .abandonRepair, .lend:
            return self.performRepair(action)
        case .spool(let group, let number, let offset, let bytes):
            let name = Self.spoolName(group)
            guard self.disk.takesSnapshots, let file = offset == 0 ? self.disk.create(name) : self.disk.file(name)
            else {
                return .spooled(group, number: number, failure: Self.refusal)
            }
            self.disk.write(file, bytes, at: offset)
            return .spooled(group, number: number, failure: nil)
        case .unspool(let group, let number, let offset, let count):
            let bytes = self.disk.file(Self.spoolName(group))?.bytes.dropFirst(offset).prefix(count)
            return .unspooled(group, number: number, bytes: bytes?.count == count ? bytes.map(Array.init) : nil)
        case .dropSpool(let group):
            self.disk.remove(Self.spoolName(group))
            return nil
        }
    }

    static func spoolName(_ group: GroupID) -> String { SimulatedPageDirectory.path + SpoolFormat.name(group) }

    private func load(_ group: GroupID, _ mark: SnapshotMark, _ number: UInt64) -> Done? {
        guard let file = self.disk.file(Self.name(group, mark.index)), let found = Self.contents(of: file.bytes),
            found.mark == mark
        else { return nil }
        var digest = SnapshotDigest(key: self.hashKey)
        for block in found.blocks { digest.add(block) }
        var pages: StoredPages?
        if !found.list.isEmpty {
            for block in found.list.blocks { digest.add(block) }
            pages = try? self.shelves.shelf(of: group).pages(of: found.list, at: mark.index)
            if pages == nil { return nil }
        }
        return .loaded(group, mark.index, number: number, blocks: found.blocks, digest: digest.value, pages: pages)
    }

    private static func append(_ block: [UInt8], to file: inout Writing, on disk: SimulatedDisk) {
        file.digest.add(block)
        disk.write(file.file, file.framing.frame(block), at: file.file.bytes.count)
    }

    private mutating func finish(_ group: GroupID) -> SnapshotResult? {
        guard let at = self.writing.firstIndex(where: { $0.group == group }) else { return nil }
        var done = self.writing.remove(at: at)
        let pages = done.hasFailed ? nil : try? done.pages?.finish(at: done.mark.index)
        guard !done.hasFailed, self.disk.takesSnapshots, pages != nil || done.pages == nil else {
            self.disk.remove(done.name)
            return .failed(group, done.mark.index, Self.refusal)
        }
        if let pages { for block in pages.list.blocks { Self.append(block, to: &done, on: self.disk) } }
        self.disk.write(done.file, done.framing.footer, at: done.file.bytes.count)
        self.publish(done.file, done.name, group, done.mark.index)
        return .durable(group, done.mark.index, digest: done.digest.value, pages: pages)
    }

    func publish(_ file: SimulatedDisk.File, _ part: String, _ group: GroupID, _ index: LogIndex) {
        self.disk.syncUnfailing(file)
        self.disk.rename(part, Self.name(group, index))
        self.disk.syncDirectory()
    }

    private func removeOlder(_ group: GroupID, than index: LogIndex, keeping kept: [LogIndex]) {
        let prefix = "snapshots/\(group.rawValue)-"
        for name in self.disk.list(prefix) where name.hasSuffix(".snapshot") {
            if let other = LogIndex(name.dropFirst(prefix.count).dropLast(".snapshot".count)), other < index,
                !kept.contains(other)
            {
                self.disk.remove(name)
            }
        }
    }

    private mutating func drop(_ group: GroupID) {
        for file in self.writing where file.group == group { self.disk.remove(file.name) }
        self.writing.removeAll { $0.group == group }
    }

    private mutating func stage(_ piece: SnapshotPiece) -> SnapshotResult {
        let index = piece.mark.index
        let part = Self.name(piece.group, index) + ".part"
        guard self.disk.takesSnapshots else {
            self.staging.removeAll { $0.group == piece.group }
            return .notStaged(piece.group, index, Self.refusal)
        }
        if piece.offset == 0 {
            for file in self.staging where file.group == piece.group && file.index != index {
                self.disk.remove(file.name)
            }
            self.staging.removeAll { $0.group == piece.group }
            self.staging.append(
                Staging(
                    group: piece.group, index: index, name: part, file: self.disk.create(part),
                    arrival: SnapshotArrival(of: piece)))
        }
        guard let at = self.staging.firstIndex(where: { $0.group == piece.group && $0.index == index }) else {
            return .staged(piece.group, index, nextOffset: 0, isWhole: false, isDamaged: true)
        }
        do {
            if self.staging[at].arrival.isInFile {
                self.disk.write(self.staging[at].file, piece.bytes, at: Int(piece.offset))
            }
            if case .more(let next) = try self.staging[at].arrival.take(piece, on: self.shelves) {
                return .staged(piece.group, index, nextOffset: next, isWhole: false, isDamaged: false)
            }
            self.publish(self.staging.remove(at: at).file, part, piece.group, index)
            return .staged(piece.group, index, nextOffset: piece.size, isWhole: true, isDamaged: false)
        } catch {
            self.disk.remove(self.staging.remove(at: at).name)
            guard error is MalformedBytes else { return .notStaged(piece.group, index, Self.refusal) }
            return .staged(piece.group, index, nextOffset: 0, isWhole: false, isDamaged: true)
        }
    }

    /// Of the file, or of the pages that follow it. Bytes nil where they are bad, or beyond the end.
    func piece(_ group: GroupID, _ index: LogIndex, at offset: UInt64, atMost limit: Int? = nil) -> (
        bytes: [UInt8]?, size: Int
    ) {
        guard let file = self.disk.file(Self.name(group, index))?.bytes else { return (nil, 0) }
        let pages = self.shelves.pages(of: group, at: index)
        let bytes =
            offset < UInt64(file.count)
            ? Array(file[Int(offset)...].prefix(limit ?? Self.stretchBytes))
            : pages?.bytes(at: offset - UInt64(file.count), atMost: limit ?? 2 * Self.stretchBytes)
        return (bytes, file.count + (pages?.count ?? 0) * PageName.pageBytes)
    }

    /// Of a good file.
    static func contents(of file: [UInt8]) -> (mark: SnapshotMark, blocks: [[UInt8]], list: PageList)? {
        var list = PageList()
        guard let found = try? SnapshotFormat.read(file), let blocks = try? found.blocks.filter({ try !list.take($0) })
        else { return nil }
        return (found.mark, blocks, list)
    }
}
