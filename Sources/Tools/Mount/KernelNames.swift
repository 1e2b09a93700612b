import Files
import Replication
import Synchronization

/// The kernel keeps the names of files until the feed says that they have changed. It then asks only for attributes,
/// which come from memory, and every lookup can go to the cluster. A lookup does not say what it is for, so from
/// memory:
///
/// 1. Mount A removes a lock file, and tells B.
/// 2. On B, `open` with `O_EXCL` looks the name up, finds it, and fails without a further request.
final class KernelNames: Sendable {
    private struct Repeats {
        var due: [FuseNotice.Name] = []
        var later: Set<FuseNotice.Name> = []
    }

    static let validity = Nanoseconds.seconds(24 * 3600)

    private let inodes = Mutex(KernelInodes())
    private let notify: @Sendable (FuseNotice) -> Void
    private let repeats = Mutex(Repeats())

    init(notify: @escaping @Sendable (FuseNotice) -> Void) { self.notify = notify }

    subscript(id: UInt64) -> KernelInodes.Inode? { self.with { $0[id] } }

    func with<Value: Sendable>(_ body: (inout KernelInodes) -> Value) -> Value { self.inodes.withLock { body(&$0) } }

    /// Has the kernel drop the oldest files that are not open, once it remembers more than 65,536. Those are looked up
    /// again when they are needed. So many files take about 160 MB, together with the cache of names. The kernel lets
    /// go of inodes by itself only when the machine is short of memory.
    func trim(to limit: Int = 1 << 16) {
        let names = self.with { $0.surplus(over: limit) }
        if !names.isEmpty { self.notify(.surplus(names)) }
    }

    func expire(after staleness: NameCache.Staleness) { self.expire(self.with { $0.take(staleness) }) }

    func expire(_ names: [FuseNotice.Name]) {
        guard !names.isEmpty else { return }
        self.notify(.names(names))
        self.repeats.withLock { $0.later.formUnion(names) }
    }

    /// A notice is lost if it overtakes the reply that gives the kernel the name. So each is sent once more, by the
    /// second call after it.
    func repeatNotices() {
        let due = self.repeats.withLock { repeats in
            defer { repeats = Repeats(due: Array(repeats.later)) }
            return repeats.due
        }
        if !due.isEmpty { self.notify(.names(due)) }
    }
}
