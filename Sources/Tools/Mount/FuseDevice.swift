import CFuse
import Glibc
import Locking
import Platform
import Synchronization

/// The kernel's side of a mount: requests are read from `/dev/fuse` by some threads, each of which answers what it has read before it
/// reads the next.
package final class FuseDevice: Sendable {
    private let descriptor: Int32
    private let notices = NoticeQueue()
    /// Of their own: the kernel takes one only when no request holds the directory, which can be a long time.
    private let nameNotices = NoticeQueue()
    private let waiting = Mutex(Waiting())

    private struct Waiting {
        /// By request.
        var isInterrupted: [UInt64: Bool] = [:]
        /// The last interruptions of other requests: one can overtake its request on another thread.
        var early: [UInt64] = []
    }

    private static let maxWaiting = 1024

    /// As many requests are under way at once. A program waits for one at a time, the kernel reads ahead with several.
    private static let threads = 24

    /// - Parameter descriptor: of a mounted file system; it belongs to this object.
    package init(descriptor: Int32) { self.descriptor = descriptor }

    deinit { close(self.descriptor) }

    /// Answers until the file system is unmounted.
    package func run(_ answer: @escaping @Sendable (FuseRequest) -> FuseReply) {
        let queues = [self.notices, self.nameNotices]
        let notifiers = queues.map { queue in
            let notifier = JoinableThread()
            notifier.start(name: "mount notices") {
                while let (notice, told) = queue.next() {
                    self.tell(notice)
                    told?()
                }
            }
            return notifier
        }
        let threads = (0..<Self.threads).map { _ in
            let thread = JoinableThread()
            thread.start(name: "mount") { self.serve(answer) }
            return thread
        }
        for thread in threads { thread.join() }
        for queue in queues { queue.end() }
        for notifier in notifiers { notifier.join() }
    }

    private func serve(_ answer: (FuseRequest) -> FuseReply) {
        let room = UnsafeMutableRawBufferPointer.allocate(byteCount: MountedSpace.maxWrite + 65536, alignment: 4096)
        defer { room.deallocate() }
        while true {
            let count = read(self.descriptor, room.baseAddress, room.count)
            guard count > 0 else {
                // ENOENT: a request was given up before it was read. ENODEV: unmounted.
                if count < 0, errno == EINTR || errno == EAGAIN || errno == ENOENT { continue }
                return
            }
            guard let request = FuseRequest(UnsafeRawBufferPointer(rebasing: room[..<count])) else { continue }
            if case .interrupt(let id) = request.operation { self.interrupt(id) }
            let reply = Caller.$began.withValue(MountClock.system.uptime()) {
                Caller.$thread.withValue(request.thread) { answer(request) }
            }
            self.send(reply, to: request.id, of: request.thread)
        }
    }

    private func send(_ reply: FuseReply, to id: UInt64, of thread: UInt32) {
        switch reply {
        case .none: break
        case .failure(let code): self.write(id: id, error: -code, [])
        case .bytes(let bytes): self.write(id: id, error: 0, bytes)
        case .after(let notice, let finish):
            // Behind the earlier ones: the kernel ignores the answer to a getattr that a notice overtakes.
            self.notices.add(notice) { self.send(finish(), to: id, of: thread) }
        case .later(let work):
            let isAdmitted = self.waiting.withLock { waiting in
                guard waiting.isInterrupted.count < Self.maxWaiting else { return false }
                waiting.isInterrupted[id] = waiting.early.contains(id)
                return true
            }
            guard isAdmitted else { return self.write(id: id, error: -ENOLCK, []) }
            startDetached(name: "mount lock") {
                let reply = Caller.$thread.withValue(thread) {
                    work { self.waiting.withLock { $0.isInterrupted[id] == true } }
                }
                self.waiting.withLock { $0.isInterrupted[id] = nil }
                self.send(reply, to: id, of: thread)
            }
        }
    }

    private func interrupt(_ id: UInt64) {
        self.waiting.withLock { waiting in
            if waiting.isInterrupted[id] == nil {
                waiting.early = waiting.early.suffix(Self.maxWaiting) + [id]
            } else {
                waiting.isInterrupted[id] = true
            }
        }
    }

    /// - Parameter unreadable: so many more bytes are announced, at an address that the kernel cannot read.
    private func write(id: UInt64, error: Int32, _ bytes: [UInt8], unreadable: Int = 0) {
        var head = fuse_out_header(
            len: UInt32(MemoryLayout<fuse_out_header>.size + bytes.count + unreadable), error: error, unique: id)
        withUnsafeMutableBytes(of: &head) { head in
            bytes.withUnsafeBytes { bytes in
                let parts = [
                    iovec(iov_base: head.baseAddress, iov_len: head.count),
                    iovec(iov_base: UnsafeMutableRawPointer(mutating: bytes.baseAddress), iov_len: bytes.count),
                    iovec(iov_base: nil, iov_len: unreadable),
                ]
                // A request that was given up meanwhile wants no answer, which the kernel says by ENOENT.
                _ = writev(self.descriptor, parts, unreadable > 0 ? 3 : bytes.isEmpty ? 1 : 2)
            }
        }
    }

    /// Attributes are forgotten when this returns. Contents go later: the kernel waits for pages that are being read, perhaps by the
    /// request that this comes from.
    package func notify(_ notice: FuseNotice) {
        switch notice {
        case .attributes, .end, .size, .surplus: self.tell(notice)
        case .contents, .firstPage: self.notices.add(notice)
        case .names: self.nameNotices.add(notice)
        }
    }

    private func tell(_ notice: FuseNotice) {
        switch notice {
        case .attributes(let node): self.invalidate(node, from: -1)
        case .contents(let node): self.invalidate(node, from: 0)
        case .firstPage(let node): self.invalidate(node, from: 0, length: 1)
        case .names(let names): for name in names { self.invalidate(name, flags: Self.expireOnly) }
        case .surplus(let names): for name in names { self.invalidate(name, flags: 0) }
        case .end(let node, let offset, let byte):
            let what = fuse_notify_store_out(nodeid: node, offset: offset, size: 1, padding: 0)
            self.write(id: 0, error: Int32(FUSE_NOTIFY_STORE.rawValue), [UInt8](value: what) + [byte])
            // Only the size is to stay.
            self.invalidate(node, from: Int64(clamping: offset))
        case .size(let node, let size):
            // The kernel takes the size before it copies the byte. The copy fails, and so overwrites nothing.
            let what = fuse_notify_store_out(nodeid: node, offset: size - 1, size: 1, padding: 0)
            self.write(id: 0, error: Int32(FUSE_NOTIFY_STORE.rawValue), [UInt8](value: what), unreadable: 1)
            self.invalidate(node, from: 0)
        }
    }

    /// `FUSE_EXPIRE_ONLY`: the name is looked up before its next use. Linux before 6.2 drops it instead.
    private static let expireOnly: UInt32 = 1

    private func invalidate(_ name: FuseNotice.Name, flags: UInt32) {
        var what = [UInt8](value: name.parent)
        what.append(value: UInt32(name.name.count))
        what.append(value: flags)
        self.write(id: 0, error: Int32(FUSE_NOTIFY_INVAL_ENTRY.rawValue), what + name.name + [0])
    }

    /// - Parameter length: 0 for all that follows.
    private func invalidate(_ node: UInt64, from offset: Int64, length: Int64 = 0) {
        let what = fuse_notify_inval_inode_out(ino: node, off: offset, len: length)
        self.write(id: 0, error: Int32(FUSE_NOTIFY_INVAL_INODE.rawValue), [UInt8](value: what))
    }
}

/// For one thread that takes them.
private final class NoticeQueue: @unchecked Sendable {
    private let lock = Lock()
    private let signal = Signal()
    private var notices: [(FuseNotice, told: (@Sendable () -> Void)?)] = []
    private var isEnded = false

    func add(_ notice: FuseNotice, told: (@Sendable () -> Void)? = nil) {
        self.lock.withLock {
            // A writer can outrun the kernel.
            let isWaiting = told == nil && self.notices.suffix(8).contains { $0.0 == notice }
            guard !self.isEnded, !isWaiting else { return }
            self.notices.append((notice, told))
            self.signal.raise()
        }
    }

    func end() {
        self.lock.withLock { self.isEnded = true }
        self.signal.raise()
    }

    func next() -> (FuseNotice, told: (@Sendable () -> Void)?)? {
        while true {
            self.signal.wait()
            let (notice, isEnded) = self.lock.withLock {
                (self.notices.isEmpty ? nil : self.notices.removeFirst(), self.isEnded)
            }
            if let notice { return notice }
            if isEnded { return nil }
        }
    }
}
