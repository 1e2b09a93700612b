import CKintsugi
import Formats
import Glibc
package import PageStore
package import Platform
package import Replication
import Synchronization

/// Snapshot files of a node's groups, written and read by a thread of their own.
///
/// A file is `KSNP`, u32 version, u32 length of the mark, the mark, u32 checksum of all that; then for each block u32 length,
/// u32 CRC32C seeded with that of the header and of the block's own place, its bytes; then u32 0xffffffff, u32 checksum of
/// the header's and the blocks' checksums, u64 count of blocks. Nothing in it is a node's own: equal states give equal files,
/// so that a bad block may come from a peer. Pages that a file names lie beside it (`PageShelf`).
package final class SnapshotStore: Sendable {
    private enum Work: Sendable {
        case request(SnapshotRequest)
        case doubt(GroupID, [PagePlace], @Sendable (Bool) -> Void)
        case loadMore(GroupID, number: UInt64)
        case remove(GroupID, below: LogIndex, keeping: [LogIndex])
        case other(@Sendable () throws -> Void)
        case loans(@Sendable (inout SnapshotLoans, PageShelves) -> Void)
        case close
    }

    let directory: String
    /// Of the cluster's hashes: seeds the digests.
    let hashKey: HashKey
    private let work = Mutex<[Work]>([])
    private let signal = Signal()
    private let thread = JoinableThread()
    let completion: @Sendable (SnapshotResult) -> Void

    /// - Parameter completion: called on the store's thread.
    package init(
        directory: String, hashKey: HashKey, completion: @escaping @Sendable (SnapshotResult) -> Void
    ) throws(FileError) {
        self.directory = directory
        self.hashKey = hashKey
        self.completion = completion
        try Files.makeDirectory(directory)
        self.thread.start(name: "snapshots") { [self] in self.run() }
    }

    /// What a process that has ended was writing. Before a node's journal is opened, which may need the room.
    package static func removeUnfinished(in directory: String) {
        for name in Files.list(directory) where name.hasSuffix(".part") { unlink(directory + "/" + name) }
    }

    package func submit(_ request: SnapshotRequest) { self.add(.request(request)) }
    /// See `PageShelves.doubt`. Waits for the store's thread, a few seconds at most.
    package func doubt(_ places: [PagePlace], of group: GroupID) -> Bool {
        let matters = Atomic(false)
        let done = Signal()
        self.add(
            .doubt(group, places) {
                matters.store($0, ordering: .relaxed)
                done.raise()
            })
        return done.wait(atMost: .seconds(5)) && matters.load(ordering: .relaxed)
    }
    /// A block that was loaded has been taken in: the next may come.
    package func loadMore(_ group: GroupID, number: UInt64) { self.add(.loadMore(group, number: number)) }
    /// Files of snapshots before `index`, but for those that are named, are not needed any more: the journal durably names a
    /// newer one.
    package func remove(_ group: GroupID, below index: LogIndex, keeping kept: [LogIndex] = []) {
        self.add(.remove(group, below: index, keeping: kept))
    }
    /// Gives a snapshot's file another name, under which it stays as it is until whoever asked removes it, or the next start does.
    /// - Parameter completion: called on the store's thread; nil: the file is gone.
    package func keep(
        _ group: GroupID, index: LogIndex, as name: String, _ completion: @escaping @Sendable (String?) -> Void
    ) {
        let (path, other) = (self.path(group, index), "\(self.directory)/\(name).part")
        self.perform { completion(link(path, other) == 0 ? other : nil) }
    }
    /// Other small file work that must not hold up the core loop.
    package func perform(_ work: @escaping @Sendable () throws -> Void) { self.add(.other(work)) }
    func withLoans(_ work: @escaping @Sendable (inout SnapshotLoans, PageShelves) -> Void) { self.add(.loans(work)) }

    /// Does not wait long for a disk that does not answer: what is cut short here is made anew after the next start.
    package func close() {
        self.add(.close)
        _ = self.thread.join(within: .seconds(1))
    }

    private func add(_ item: Work) {
        self.work.withLock { $0.append(item) }
        self.signal.raise()
    }

    // MARK: On the thread

    /// Bytes that are handed to the disk together. A journal's sync waits behind what is in the disk's queue, so it is little.
    static let stretch = 256 << 10

    /// The file of a snapshot that is not needed any more, kept for the next one to be written over it. To make a large file,
    /// and to remove one, are changes of the file system that other files' syncs wait for, the journal's among them: some 50 ms
    /// for 140 MB where the disk is told what is free. Where checkpoints come seldom it goes all the same, after a while, and a
    /// piece at a time.
    private static let spareName = "spare.part"
    private static let spareFor = Nanoseconds.seconds(30)
    private static let sparePiece = (bytes: 8 << 20, pause: Nanoseconds.milliseconds(50))
    /// Smaller ones are not worth it.
    private static let minSpareBytes = 4 << 20

    private var sparePath: String { self.directory + "/" + Self.spareName }
    private static var now: Instant { Instant(nanoseconds: bootTime()) }

    private struct Spare {
        /// Only its own group writes over it: another's would be cut down to its own size.
        var group: GroupID
        var shrinksAt: Instant
    }

    private struct Writing {
        var group: GroupID
        var mark: SnapshotMark
        var path: String
        var fd: Int32
        var framing: SnapshotFraming
        var digest: SnapshotDigest
        /// As far as the system was told to write back.
        var flushed = 0
        var pages: PageWriteBack?
    }

    private func run() {
        var writing: [Writing] = []
        var staging: [Staging] = []
        var repairing: [Repairing] = []
        var readings: [Reading] = []
        var spare: Spare?
        var loans = SnapshotLoans()
        let directory = SnapshotDirectory(path: self.directory) { [self] fd in self.perform { Glibc.close(fd) } }
        let shelves = PageShelves(in: directory, key: self.hashKey)
        while true {
            self.shrink(&spare)
            loans.endIdle()
            if let spare {
                self.signal.wait(atMost: spare.shrinksAt - Self.now)
            } else if !loans.isEmpty {
                self.signal.wait(atMost: .seconds(1))
            } else {
                self.signal.wait()
            }
            let items = self.work.withLock { items in
                defer { items.removeAll() }
                return items
            }
            for item in items {
                switch item {
                case .request(.begin(let group, let mark)): self.begin(group, mark, &writing, &spare)
                case .request(.block(let group, let bytes)): self.block(group, bytes, &writing)
                case .request(.pages(let group, let stretch)): self.write(stretch, of: group, &writing, shelves)
                case .doubt(let group, let places, let answer): answer(shelves.doubt(places, of: group))
                case .request(.finish(let group)): self.finish(group, &writing)
                case .request(.abandon(let group)): Self.drop(group, &writing)
                case .request(.read(let group, let index, let offset, let member, _, let limit)):
                    self.read(group, index, offset, atMost: limit, member, shelves)
                case .request(.stage(let piece)):
                    if spare.take() != nil { unlink(self.sparePath) }
                    self.stage(piece, &staging, shelves)
                case .request(.load(let group, let mark, let number)):
                    self.beginReading(group, mark, number, &readings, shelves)
                case .loadMore(let group, let number): self.readOn(group, number, &readings, shelves)
                case .request(.repair(let group, let mark, let usesOld)):
                    self.beginRepair(group, mark, usesOld: usesOld, &repairing, shelves)
                case .request(.lent(let group, let index, let offset, let bytes)):
                    self.continueRepair(group, index, offset, bytes, &repairing, shelves)
                case .request(.lend(let group, let index, let offset, let member)):
                    self.lend(group, index, offset, member, shelves)
                case .request(.abandonRepair(let group)): Self.dropRepair(group, &repairing)
                case .request(.abandonStaging(let group)): Self.dropStaging(group, &staging)
                case .request(.setAside(let group, let index)):
                    self.setAside(group, index)
                    shelves.tidy(group)
                case .request(.drop(let group, let index)):
                    self.retire(self.path(group, index), of: group, &spare)
                    shelves.tidy(group)
                case .request(.keepTail(let group, let index, let name, let bytes)):
                    self.completion(.tailKept(group, after: index, failure: self.writeTail(name, bytes)))
                case .request(.keepCopy(let group, let index, let name, let bytes)):
                    self.completion(.tailKept(group, after: index, failure: self.keepCopy(group, index, name, bytes)))
                case .request(.copyTail(let name, let bytes)):
                    self.completion(.tailCopied(name: name, failure: self.writeTail(name, bytes)))
                case .request(.lendTail(let name, let offset, let node)): self.lendTail(name, offset: offset, to: node)
                case .request(.dropTail(let name)): self.dropTail(name)
                case .request(.spool(let group, let number, let offset, let bytes)):
                    self.spool(bytes, at: offset, of: group, number: number)
                case .request(.unspool(let group, let number, let offset, let count)):
                    self.unspool(count, at: offset, of: group, number: number)
                case .request(.dropSpool(let group)): self.dropSpool(of: group)
                case .remove(let group, let index, let kept):
                    self.removeOlder(group, than: index, keeping: kept, &spare)
                    shelves.tidy(group, isDropped: index == .max)
                case .other(let work): try? work()
                case .loans(let work): work(&loans, shelves)
                case .close:
                    loans.endAll()
                    for file in writing { Glibc.close(file.fd) }
                    for file in staging { Glibc.close(file.fd) }
                    for file in repairing { file.close() }
                    for file in readings { Glibc.close(file.fd) }
                    return
                }
            }
        }
    }

    package func path(of group: GroupID, _ index: LogIndex) -> String { self.path(group, index) }

    package func pathSetAside(of group: GroupID, _ index: LogIndex) -> String {
        self.path(group, index).dropLast(".snapshot".count) + ".diverged"
    }

    func path(_ group: GroupID, _ index: LogIndex) -> String {
        self.directory + "/" + SnapshotFormat.name(group, index)
    }

    /// What a finished file's name says; nil where it is no such name.
    static func parse(_ name: String) -> (GroupID, LogIndex)? {
        guard name.hasSuffix(".snapshot") else { return nil }
        let parts = name.dropLast(".snapshot".count).split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let group = UInt64(parts[0]), let index = LogIndex(parts[1]) else { return nil }
        return (GroupID(rawValue: group), index)
    }

    private func begin(
        _ group: GroupID, _ mark: SnapshotMark, _ writing: inout [Writing], _ spare: inout Spare?
    ) {
        Self.drop(group, &writing)
        let path = self.path(group, mark.index) + ".part"
        let header = SnapshotFormat.header(mark)
        var file = Writing(
            group: group, mark: mark, path: path, fd: -1, framing: SnapshotFraming(header: header),
            digest: SnapshotDigest(key: self.hashKey))
        let isReused = spare?.group == group && Glibc.rename(self.sparePath, path) == 0
        if isReused { spare = nil }
        do {
            file.fd = try Files.create(path, truncates: !isReused)
            writing.append(file)
            try Files.write(file.fd, header, at: 0, path: path)
        } catch {
            self.fail(group, mark.index, error, &writing)
        }
    }

    /// At once, also while more of it is still to come: where the disk is full it is the first to give room back.
    private func fail(_ group: GroupID, _ index: LogIndex, _ error: any Error, _ writing: inout [Writing]) {
        Self.drop(group, &writing)
        self.completion(.failed(group, index, "\(error)"))
    }

    private func block(_ group: GroupID, _ bytes: [UInt8], _ writing: inout [Writing]) {
        defer { self.completion(.blockWritten(group)) }
        guard let at = writing.firstIndex(where: { $0.group == group }) else { return }
        do { try Self.append(bytes, to: &writing[at]) } catch {
            self.fail(group, writing[at].mark.index, error, &writing)
        }
    }

    private static func append(_ block: [UInt8], to file: inout Writing) throws(FileError) {
        let offset = file.framing.offset
        file.digest.add(block)
        try Files.write(file.fd, file.framing.frame(block), at: offset, path: file.path)
        while file.framing.offset - file.flushed >= Self.stretch {
            try Files.writeBack(file.fd, from: file.flushed, count: Self.stretch, path: file.path)
            file.flushed += Self.stretch
        }
    }

    private func write(_ stretch: PageStretch, of group: GroupID, _ writing: inout [Writing], _ shelves: PageShelves) {
        defer { self.completion(.blockWritten(group)) }
        guard let at = writing.firstIndex(where: { $0.group == group }) else { return }
        do {
            if writing[at].pages == nil { writing[at].pages = PageWriteBack(on: try shelves.shelf(of: group)) }
            try writing[at].pages!.write(stretch)
        } catch {
            self.fail(group, writing[at].mark.index, error, &writing)
        }
    }

    private func finish(_ group: GroupID, _ writing: inout [Writing]) {
        guard var file = writing.first(where: { $0.group == group }) else { return }
        do {
            let pages = try file.pages?.finish(at: file.mark.index)
            if let pages { for block in pages.list.blocks { try Self.append(block, to: &file) } }
            try Files.write(file.fd, file.framing.footer, at: file.framing.offset, path: file.path)
            let size = file.framing.offset + file.framing.footer.count
            if Files.size(file.fd) > size, ftruncate(file.fd, off_t(size)) != 0 {
                throw FileError(call: "ftruncate", path: file.path, code: errno)
            }
            try Files.sync(file.fd, path: file.path)
            try Files.rename(file.path, self.path(group, file.mark.index), directory: self.directory)
            Glibc.close(file.fd)
            writing.removeAll { $0.group == group }
            self.completion(.durable(group, file.mark.index, digest: file.digest.value, pages: pages))
        } catch {
            self.fail(group, file.mark.index, error, &writing)
        }
    }

    private static func drop(_ group: GroupID, _ writing: inout [Writing]) {
        writing.removeAll { file in
            guard file.group == group else { return false }
            if file.fd >= 0 { Glibc.close(file.fd) }
            unlink(file.path)
            return true
        }
    }

    private func removeOlder(
        _ group: GroupID, than index: LogIndex, keeping kept: [LogIndex], _ spare: inout Spare?
    ) {
        let prefix = "\(group.rawValue)-"
        for name in Files.list(self.directory, prefix: prefix) where name.hasSuffix(".snapshot") {
            if let other = LogIndex(name.dropFirst(prefix.count).dropLast(".snapshot".count)), other < index,
                !kept.contains(other)
            {
                // A space that is dropped gives its room back at once.
                let path = self.directory + "/" + name
                if index == .max { unlink(path) } else { self.retire(path, of: group, &spare) }
            }
        }
    }

    private func retire(_ path: String, of group: GroupID, _ spare: inout Spare?) {
        // One that is being copied elsewhere is not written over.
        if spare == nil, Self.size(path) >= Self.minSpareBytes, Self.links(path) == 1,
            Glibc.rename(path, self.sparePath) == 0
        {
            spare = Spare(group: group, shrinksAt: Self.now + Self.spareFor)
        } else {
            unlink(path)
        }
    }

    private func shrink(_ spare: inout Spare?) {
        guard let due = spare?.shrinksAt, Self.now >= due else { return }
        let size = Self.size(self.sparePath) - Self.sparePiece.bytes
        if size > 0, truncate(self.sparePath, off_t(size)) == 0 {
            spare!.shrinksAt = Self.now + Self.sparePiece.pause
        } else {
            unlink(self.sparePath)
            spare = nil
        }
    }

    private static func links(_ path: String) -> Int {
        var status = stat()
        return stat(path, &status) == 0 ? Int(status.st_nlink) : 0
    }

    private static func size(_ path: String) -> Int {
        var status = stat()
        return stat(path, &status) == 0 ? Int(status.st_size) : 0
    }

    private func setAside(_ group: GroupID, _ index: LogIndex) {
        let prefix = "\(group.rawValue)-"
        for name in Files.list(self.directory, prefix: prefix) where name.hasSuffix(".diverged") {
            unlink(self.directory + "/" + name)
        }
        try? Files.rename(
            self.path(group, index), self.pathSetAside(of: group, index), directory: self.directory)
    }
}
