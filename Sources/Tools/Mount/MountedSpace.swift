import CFuse
import Files
import Glibc
import Locking
import Replication
import Synchronization

/// How a space is shown.
package struct MountOptions: Sendable {
    package var isReadOnly = false
    /// If not, the kernel looks up every part of every path.
    package var cachesNames = true
    /// For what has no attributes of its own, as objects that came by S3.
    package var user: UInt32
    package var group: UInt32
    /// Of this place and no other mount's, so that a later mount finds what this one left behind.
    package var name: String

    package init(user: UInt32, group: UInt32, name: String) {
        self.user = user
        self.group = group
        self.name = name
    }
}

/// What the kernel is to forget.
package enum FuseNotice: Hashable, Sendable {
    package struct Name: Hashable, Sendable {
        var parent: UInt64
        var name: [UInt8]
    }

    /// Size and times.
    case attributes(node: UInt64)
    /// These, and the contents that it has in memory.
    case contents(node: UInt64)
    /// The first page of its contents. The kernel writes it back first if a mapping has changed it.
    case firstPage(node: UInt64)
    /// That the file was shorter: this is its last byte. It waits for requests, so none may send it.
    case end(node: UInt64, offset: UInt64, byte: UInt8)
    /// The same, for a file whose last byte a program may be writing. The size is not zero.
    case size(node: UInt64, atLeast: UInt64)
    /// Which nodes these lead to.
    case names([Name])
    /// These names and their inodes, to free memory. It waits for requests, so none may send it.
    case surplus([Name])
}

/// A space of files as the kernel's FUSE protocol wants a file system: one call for each request, from any number of threads.
/// It knows neither the device nor the network, and is the place to begin reading this module.
///
/// ## Model
///
/// Consistency is close-to-open: an open asks the cluster what the file is, and a close returns once the cluster has it
/// (docs/decisions/0029-mount.md). In between, the file is a `FileImage`, which all who have it open in this mount share. A
/// write changes only the image. A *commit* gives the image's changes to the cluster, at a sync, a close, a change of locks,
/// or after a few seconds.
///
/// With a lease, a commit is a patch that the log applies to whatever the file holds by then (`MountedSpace+Patches`). Without
/// one, the mount builds the new file itself, and names the version that it replaces (`MountedSpace+Commit`).
///
/// ## Invariants of writes
///
/// - A commit is one entry of the log, so other clients see all of it or nothing.
/// - No commit is applied twice. If its outcome is unknown, the image takes no further change until `settleCommit` knows it.
/// - A refused write leaves nothing in the image, because `prepare` first does all that can fail.
/// - Data that was written under an exclusive lock is committed before the lock is given up, and only under that lock's
///   lease (`Node.fence`). Otherwise it is discarded.
/// - Data is not discarded silently. The descriptors that were open then fail every later sync, and every write
///   but a plain append (`Node.losses`).
/// - The image changes only under the node's lock, which is held throughout a commit.
package final class MountedSpace: Sendable {
    let space: Space
    let options: MountOptions
    let tree: Tree
    let handles = Handles()
    let keeper: LeaseKeeper
    let feed: FeedFollower
    let kernel: KernelNames
    private let movedDirectories: MovedDirectories
    let clock: MountClock
    let repeatedCalls = RepeatedCalls()
    let checksums = ChecksumQueue()
    let pageBudget = SeenPages.Budget()
    /// All that names something at the cluster holds it, and a directory's rename has it alone: else a file would be written under
    /// the directory's old name, and make that again.
    let names = SharedLock()
    let workers = Workers(most: 16)
    let notify: @Sendable (FuseNotice) -> Void
    let now: @Sendable () -> UInt64
    /// For the log of the mount.
    let report: @Sendable (String) -> Void
    private let started: UInt64
    /// Settled by `begin`, because the kernel asks only once who keeps the locks.
    private let abilities = Mutex((hasInodes: false, hasLease: false))
    /// Whether the kernel can pass on an appending write in one piece.
    let appendsDirectly = Atomic(false)

    /// Whether the cluster's agreed version has them. If not, files are addressed by key and replaced as a whole.
    var hasInodes: Bool { self.abilities.withLock { $0.hasInodes } }
    /// A lease also needs the right to write.
    var hasLease: Bool { self.abilities.withLock { $0.hasLease } }

    /// How long the kernel goes on with what it was told. An open asks anyway.
    static let validity = NameCache.validity
    private static let maxMoves = 3
    package static let maxWrite = 1 << 20

    /// - Parameters:
    ///   - now: nanoseconds since 1970.
    ///   - notify: called while a request is answered; what it tells may wait for other requests' ends.
    package convenience init(
        _ store: any MountStore, _ options: MountOptions, now: @escaping @Sendable () -> UInt64,
        notify: @escaping @Sendable (FuseNotice) -> Void, report: @escaping @Sendable (String) -> Void
    ) {
        self.init(store, options, clock: .system, now: now, notify: notify, report: report)
    }

    init(
        _ store: any MountStore, _ options: MountOptions, clock: MountClock, now: @escaping @Sendable () -> UInt64,
        notify: @escaping @Sendable (FuseNotice) -> Void, report: @escaping @Sendable (String) -> Void
    ) {
        self.options = options
        self.clock = clock
        self.now = now
        self.notify = notify
        self.report = report
        self.started = now()
        self.tree = Tree(
            Attributes(
                mode: Attributes.directory | 0o755, user: options.user, group: options.group, modified: self.started))
        let kernel = KernelNames(notify: notify)
        self.kernel = kernel
        self.feed = FeedFollower(store, uptime: clock.uptime) { kernel.expire(after: $0) }
        self.space = Space(store: self.feed, uploadKey: MountRequest.uploadPrefix + options.name.utf8)
        self.keeper = LeaseKeeper(self.feed, report: report)
        self.movedDirectories = MovedDirectories(self.tree, self.feed, clock: clock)
    }

    /// Looks whether the space is there, and throws away what an earlier mount in its place had begun to write.
    ///
    /// - Returns: whether anything can be written: a key may be good for reading alone.
    package func begin() throws(PosixError) -> Bool {
        _ = try self.space.usage()
        let hasInodes = try self.space.capacity() != nil
        if !hasInodes { self.report("locks hold only within this mount: mount again once all nodes are upgraded") }
        if hasInodes, try !self.feed.begin(), !self.options.isReadOnly {
            self.report("every open and stat asks the cluster: mount again once all nodes are upgraded")
        }
        let mayWrite = self.options.isReadOnly ? false : try self.clearUploads()
        let hasLease = hasInodes && (mayWrite || (try? self.keeper.withLease { $0 }) != nil)
        self.abilities.withLock { $0 = (hasInodes, hasLease) }
        return mayWrite
    }

    private func clearUploads() throws(PosixError) -> Bool {
        do throws(PosixError) {
            try self.space.abortOldUploads()
            // No upload has this number. It shows whether the key may write, also where the bucket is full.
            try self.space.abort(0)
            return true
        } catch {
            guard error.code == EACCES else { throw error }
            return false
        }
    }

    /// Once the kernel asks for nothing more: what was written by way of memory that is mapped may have had no other end.
    package func end() {
        for node in self.tree.openNodes { node.lock.withLock { self.finish(node, unlocking: []) } }
        self.space.store.end(lease: self.keeper.lease.number)
    }

    package func answer(_ request: FuseRequest) -> FuseReply {
        do throws(PosixError) {
            defer {
                switch request.operation {
                case .getattr, .getxattr, .lookup: break
                default: self.repeatedCalls.end()
                }
            }
            return try self.carryOutFollowingMoves(request)
        } catch {
            if error.code == ESTALE { self.expectRepeat(of: request) }
            return Self.failure(error)
        }
    }

    private func carryOutFollowingMoves(_ request: FuseRequest) throws(PosixError) -> FuseReply {
        for _ in 0..<Self.maxMoves {
            do throws(PosixError) { return try self.carryOut(request) } catch {
                guard error.code == ESTALE, self.feed.isFollowing else { throw error }
                let name: [UInt8]? = if case .lookup(let name) = request.operation { name } else { nil }
                do throws(PosixError) {
                    try self.movedDirectories.follow(self.directories(of: request), lookingUp: name)
                } catch {
                    // The caller may have come by a name in another directory than the one that is gone.
                    throw error.code == ENOENT && self.hasSeveralPaths(request) ? PosixError(ESTALE) : error
                }
            }
        }
        throw PosixError(ESTALE)
    }

    static func failure(_ error: PosixError) -> FuseReply {
        .failure(error == LeaseKeeper.ended ? EIO : error.code)
    }

    /// For work outside a request, which holds `names` already.
    func withLocked<Value>(_ node: Node, _ body: () throws(PosixError) -> Value) throws(PosixError) -> Value {
        try self.names.with(alone: false) { () throws(PosixError) in try node.lock.withLock(body) }
    }

    private func carryOut(_ request: FuseRequest) throws(PosixError) -> FuseReply {
        switch request.operation {
        case .forget(let lookups):
            self.forget(request.node, lookups: lookups)
            return .none
        case .batchForget(let all):
            for (node, lookups) in all { self.forget(node, lookups: lookups) }
            return .none
        case .interrupt: return .none
        case .initialise(let kernel): return try self.initialise(kernel)
        case .destroy: return .done
        case .malformed: throw PosixError(EINVAL)
        case .other: throw PosixError(ENOSYS)
        case .rename(let name, let newParent, let newName, let flags):
            try self.checkWritable()
            let noReplace: UInt32 = 1
            guard flags == 0 || flags == noReplace && self.hasLease else { throw PosixError(EINVAL) }
            let (parent, newParent) = (try self.node(request.node), try self.node(newParent))
            let isDirectory = self.tree.child(parent, name)?.isDirectory ?? true
            try self.names.with(alone: isDirectory) { () throws(PosixError) in
                try self.rename(name, in: parent, to: newName, in: newParent, mayReplace: flags == 0)
            }
            return .done
        default:
            let node = try self.node(request.node)
            return try self.names.with(alone: false) { () throws(PosixError) in try self.carryOut(request, on: node) }
        }
    }

    private func carryOut(_ request: FuseRequest, on node: Node) throws(PosixError) -> FuseReply {
        let (id, owner) = (request.node, (request.user, request.group))
        switch request.operation {
        case .lookup(let name): return self.announcing(try self.lookupNotingRepeat(name, in: node))
        case .getattr: return try self.answerGetattr(of: node, id)
        case .setattr(let change):
            try self.checkWritable()
            if change.valid & UInt32(FATTR_SIZE) == 0 { try self.confirmPathUnlessOpen(to: node, id) }
            var out = try self.setattr(node, id, change)
            if !self.adjust(&out.attr, for: id, isEntry: false) { (out.attr_valid, out.attr_valid_nsec) = (0, 0) }
            guard change.valid & UInt32(FATTR_SIZE) == 0 else { return .value(out) }
            return self.announcing(size: out.attr.size, of: id, in: .value(out))
        case .readlink: return .bytes(try self.readlink(node, id))
        case .symlink(let name, let target):
            try self.checkWritable()
            return .value(try self.make(name, in: node, mode: Attributes.link | 0o777, owner, target).entry)
        case .link(let target, let name):
            try self.checkWritable()
            let file = try self.node(target)
            self.repeatedCalls.noteLink()
            try file.lock.withLock { () throws(PosixError) in try self.confirmPath(to: file, target) }
            return self.announcing(try self.link(file, as: name, in: node))
        case .getxattr(let name, let room): return try self.getxattr(name, of: node, id, room: room)
        case .setxattr(let name, let value, let flags):
            try self.checkWritable()
            try self.confirmPathUnlessOpen(to: node, id)
            try self.setxattr(name, to: value, of: node, flags: flags)
            return .done
        case .testLock(let lock): return .value(try self.testLock(lock, on: node))
        case .lock(let lock, let handle, let waits):
            let answer = self.answerLock(lock, on: node, by: handle, waits: waits)
            if let probed = self.probingMappings(of: node, before: lock, then: answer) { return probed }
            guard lock.mode == .unlocked else { return answer }
            // An unlock waits for no other program, and must not be refused for lack of threads.
            try self.unlock(lock, on: node)
            return .done
        case .mknod(let name, let mode, let device):
            try self.checkWritable()
            return .value(try self.make(name, in: node, mode: mode, owner, device: device).entry)
        case .mkdir(let name, let mode):
            try self.checkWritable()
            return .value(try self.make(name, in: node, mode: Attributes.directory | mode & 0o7777, owner).entry)
        case .unlink(let name), .rmdir(let name):
            try self.checkWritable()
            try self.unlink(name, in: node)
            return .done
        case .open(let flags): return try self.answerOpen(of: node, id, flags)
        case .create(let name, let mode, let flags):
            try self.checkWritable()
            let (entry, opened) = try self.create(name, in: node, mode: mode, flags, owner)
            let reply = FuseReply.bytes([UInt8](value: entry) + [UInt8](value: opened))
            return self.refreshingPages(
                of: try self.node(entry.nodeid), entry.nodeid,
                then: self.announcing(size: entry.attr.size, of: entry.nodeid, in: reply))
        case .read(let handle, let offset, let size):
            return .bytes(try self.read(node, id, try self.handles.file(handle), offset, min(size, Self.maxWrite)))
        case .write(let handle, let offset, let flags, let dropsPrivileges, let bytes):
            let isDirect = try self.handles.file(handle).isDirect
            // The kernel adds an `fsync` only to writes that pass through its cache.
            let syncs = isDirect && flags & O_DSYNC != 0
            // A write that syncs has to report the loss, as `fsync` does.
            let appends = flags & O_APPEND != 0 && flags & O_DSYNC == 0
            let reply = try self.answerWrite(of: bytes.count, to: node, by: handle, appends: appends) {
                () throws(PosixError) in
                if dropsPrivileges { try self.dropSetIDBits(of: node, id) }
                try self.write(node, id, flags & O_APPEND != 0 ? nil : offset, expected: offset, syncs: syncs, bytes)
            }
            guard isDirect else { return reply }
            return self.droppingPages(endingBefore: offset &+ UInt64(bytes.count), of: id, then: reply)
        case .writeBack(let handle, let offset, let bytes):
            return try self.answerWrite(of: bytes.count, to: node, by: handle) { () throws(PosixError) in
                try self.writeBack(node, id, offset, bytes)
            }
        case .statfs: return .value(try self.statfs())
        case .flush(let handle, let owner):
            try self.flush(node, handle, by: FileLock.Owner(owner, isFlock: false))
            return .done
        case .fsync(let handle):
            try self.sync(node, handle, unlocking: [])
            return self.settlingMappings(of: node, beside: id) { .done }
        case .release(let handle):
            self.release(node, id, handle)
            return .done
        case .opendir: return .value(try self.opendir(node))
        case .readdir(let handle, let offset, let size, let withAttributes):
            let directory = try self.handles.directory(handle)
            return .bytes(try self.readdir(node, directory, offset, min(size, Self.maxWrite), withAttributes))
        case .releasedir(let handle):
            self.handles.remove(handle)
            return .done
        case .fsyncdir: return .done
        case .fallocate(let handle, let offset, let length, let mode):
            try self.allocate(node, id, offset, length, mode)
            try self.syncIfSynchronous(node, handle)
            return .done
        case .copy(let offset, let target, let handle, let newOffset, let length):
            let copied = try self.copy(node, offset, to: try self.node(target), target, newOffset, length)
            try self.syncIfSynchronous(try self.node(target), handle)
            return .value(copied)
        case .forget, .batchForget, .interrupt, .initialise, .destroy, .malformed, .other, .rename:
            throw PosixError(ENOSYS)
        }
    }

    func node(_ id: UInt64) throws(PosixError) -> Node {
        guard let node = self.kernel[id]?.node ?? self.tree.node(id) else { throw PosixError(ESTALE) }
        return node
    }

    /// For the log.
    func path(of node: Node) -> String { String(decoding: self.tree.key(of: node), as: UTF8.self) }

    func forget(_ id: UInt64, lookups: UInt64) {
        guard let node = try? self.node(id) else { return }
        self.kernel.with { $0.forget(id, lookups: lookups) }
        self.tree.forget(node.id, lookups: lookups)
    }

    private func checkWritable() throws(PosixError) {
        if self.options.isReadOnly { throw PosixError(EROFS) }
    }

    // MARK: Beginning

    private func initialise(_ kernel: fuse_init_in) throws(PosixError) -> FuseReply {
        // From 7.31 (Linux 5.4) on it has all that is asked for here.
        guard kernel.major == FUSE_KERNEL_VERSION, kernel.minor >= 31 else { throw PosixError(EPROTO) }
        // Every listing brings the attributes, so it always renews them: that spares a lookup for each name.
        let wanted =
            UInt32(FUSE_ASYNC_READ) | UInt32(FUSE_ATOMIC_O_TRUNC) | UInt32(FUSE_BIG_WRITES)
            | UInt32(FUSE_DO_READDIRPLUS) | UInt32(FUSE_PARALLEL_DIROPS)
            | UInt32(FUSE_MAX_PAGES)
        var out = fuse_init_out()
        out.major = UInt32(FUSE_KERNEL_VERSION)
        out.minor = min(kernel.minor, UInt32(FUSE_KERNEL_MINOR_VERSION))
        out.max_readahead = kernel.max_readahead
        let locks = self.hasLease ? UInt32(FUSE_POSIX_LOCKS) | UInt32(FUSE_FLOCK_LOCKS) : 0
        out.flags = kernel.flags & (wanted | locks)
        out.max_background = 64
        out.congestion_threshold = 48
        out.max_write = UInt32(Self.maxWrite)
        out.max_pages = UInt16(Self.maxWrite / 4096)
        out.time_gran = 1
        let later = LaterFlags(of: kernel).intersection(.mapsDirectFiles)
        later.add(to: &out)
        self.appendsDirectly.store(later.contains(.mapsDirectFiles), ordering: .relaxed)
        return .value(out)
    }

    private func statfs() throws(PosixError) -> fuse_statfs_out {
        let (files, bytes) = try self.space.usage()
        var out = fuse_statfs_out()
        out.st.bsize = 4096
        out.st.frsize = 4096
        out.st.namelen = UInt32(Self.maxName)
        // An older cluster does not tell: a petabyte, as others say who do not know.
        let disk = self.hasInodes ? try self.space.capacity() : nil
        out.st.bfree = (disk?.free ?? 1 << 50) / 4096
        out.st.bavail = out.st.bfree
        out.st.blocks = disk.map { $0.total / 4096 } ?? out.st.bfree + bytes / 4096
        out.st.ffree = 1 << 40
        out.st.files = out.st.ffree + files
        return out
    }

    // MARK: What the cluster says of a node

    /// - Parameter entry: as the cluster has it.
    func attributes(of entry: FilesReply.Entry) -> Attributes {
        self.attributes(of: entry.file, isDirectory: entry.name.last == UInt8(ascii: "/"))
    }

    func attributes(of file: FileDescription?, isDirectory: Bool) -> Attributes {
        let standard = Attributes(
            mode: isDirectory ? Attributes.directory | 0o755 : Attributes.file | 0o644, user: self.options.user,
            group: self.options.group, modified: file?.modified.nanoseconds ?? self.started)
        var attributes = Attributes(file?.metadata ?? [], standard: standard)
        attributes.changed = file?.status?.changed
        if let touched = file?.status?.touched, touched != 0 { attributes.modified = touched }
        return attributes
    }

    /// A file is found wherever it is: see `confirmPath`. A directory must still be where the program has named it.
    func address(of node: Node) -> InodeAddress {
        var address = self.tree.address(of: node)
        if !self.feed.isFollowing || node.isDirectory { address.route = nil }
        return address
    }

    /// What a change of one of its names is checked against.
    func number(ofParent parent: Node) -> UInt64? { self.feed.isFollowing ? parent.number : nil }

    func number(of entry: FilesReply.Entry) -> UInt64 {
        entry.name.last == UInt8(ascii: "/") ? entry.directory : entry.file.map(Space.number) ?? 0
    }

    /// Takes over what the cluster said when it was asked at `asked`; with the node's lock.
    func learn(_ entry: FilesReply.Entry, asked: UInt64, _ node: Node) {
        guard node.changed < asked else { return }
        if let file = entry.file, file.status != nil {
            // Of two lookups, the later one can have read the earlier state.
            if let known = node.file, !node.isDirectory, known.tag != file.tag, known.number > file.number { return }
            return self.learn(file, node, asked: asked)
        }
        guard !node.isUnlinked, !node.isDirty else { return }
        let isNew = node.file?.number != entry.file?.number
        node.file = entry.file
        node.attributes = self.attributes(of: entry)
        guard isNew, let file = entry.file, node.image != nil else { return }
        // Somebody else has written to it: who has it open goes on with what it is now.
        node.image?.revert(to: file.size)
        self.noteForeignChange(of: node)
    }

    /// The same for a file with a status.
    ///
    /// - Parameter asked: nil if the node's lock has been held since.
    func learn(_ file: FileDescription, _ node: Node, asked: UInt64? = nil) {
        // The file may or may not have the writes of that commit.
        guard node.uncertainCommit == nil else { return }
        let new = self.attributes(of: file, isDirectory: node.isDirectory)
        if node === self.tree.root {
            // Where the cluster has no owner or mode for the root, those of this mount stay.
            let stored = Attributes(file.metadata, standard: node.attributes)
            node.attributes.mode = stored.mode
            node.attributes.user = stored.user
            node.attributes.group = stored.group
            if file.status != node.file?.status {
                node.attributes.modified = new.modified
                node.attributes.changed = new.changed
            }
        } else if !node.isDirty {
            node.attributes = new
        } else if self.hasLease {
            node.attributes.mode = new.mode
            node.attributes.user = new.user
            node.attributes.group = new.group
        }
        if let old = node.file, old.tag != file.tag, !node.isDirectory {
            if node.image?.isChanged == true {
                node.image?.rebase(from: old.size, to: file.size)
            } else {
                node.image?.revert(to: file.size)
            }
            self.noteForeignChange(of: node, sizes: (old.size, file.size))
        }
        self.changed(node, to: file)
        if let asked { node.changed = asked }
    }

    /// Takes over what came of a change that was made here; with the node's lock.
    func changed(_ node: Node, to file: FileDescription) {
        if node.cachedVersion == node.file?.number { node.cachedVersion = file.number }
        node.file = file
        if !node.isDirectory { self.tree.renumber(node, Space.number(of: file)) }
        node.changed = self.tree.tick()
    }

    /// Asks what the node is now; with its lock.
    ///
    /// - Parameter byName: it must still have the name by which it was found.
    func refresh(_ node: Node, byName: Bool = false) throws(PosixError) {
        if self.feed.isFollowing {
            let address = node.isDirectory ? self.tree.address(of: node) : self.address(of: node)
            let finding = try self.feed.ask([.status(address, byName: byName)])[0]
            return self.learn(try Space.file(in: Space.checked(finding)), node)
        }
        if self.hasInodes {
            return self.learn(
                try Space.file(in: self.space.ask(.inode(.status(self.address(of: node), byName: byName)))), node)
        }
        guard node !== self.tree.root, !node.isUnlinked else { return }
        let asked = self.tree.tick()
        guard let entry = try self.space.find(self.tree.key(of: node)), self.number(of: entry) == node.number else {
            // Gone, or another file has the name: the kernel looks the name up anew.
            throw PosixError(ESTALE)
        }
        self.learn(entry, asked: asked, node)
    }

    func attr(_ node: Node) -> fuse_attr {
        var attr = node.attributes.attr(number: node.number, size: node.size)
        if let status = node.file?.status {
            attr.nlink = UInt32(clamping: status.links)
            if !node.isDirty { attr.blocks -= min(attr.blocks, status.holeBytes / 512) }
        }
        if node.isUnlinked { attr.nlink = 0 }
        return attr
    }

    /// An empty file may be in the making elsewhere, and is not cached: SQLite takes an empty journal for none.
    ///
    /// - Parameter expiry: of what comes from memory. The kernel gets only the time that is left.
    func validity(of node: Node, until expiry: Nanoseconds? = nil) -> Nanoseconds {
        let isEmptyFile = node.attributes.mode & Attributes.kind == Attributes.file && node.size == 0
        if isEmptyFile, node.openCount == 0, self.keeper.lease.fence != MountLease.unfenced { return 0 }
        return expiry.map { $0 - min($0, self.clock.uptime()) } ?? Self.validity
    }
}

extension Nanoseconds {
    /// As the kernel takes a length of time.
    var split: (seconds: UInt64, nanoseconds: UInt32) { (self / .seconds(1), UInt32(self % .seconds(1))) }
}
