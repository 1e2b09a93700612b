import Formats
import Journal
import NIOCore
import NodeCore
import PageStore
import Platform
import Replication
import Synchronization

/// Brings the answers of the disk's threads to the core loop.
final class Inbox: Sendable {
    private let loop: any EventLoop
    private let runtime = Mutex<NIOLoopBound<Runtime>?>(nil)

    init(loop: any EventLoop) { self.loop = loop }

    func attach(_ runtime: Runtime) {
        let bound = NIOLoopBound(runtime, eventLoop: self.loop)
        self.runtime.withLock { $0 = bound }
    }

    /// What comes from here on is nobody's.
    func detach() { self.runtime.withLock { $0 = nil } }

    func journal(_ completion: JournalCompletion) {
        guard let runtime = self.runtime.withLock({ $0 }) else { return }
        self.loop.execute { runtime.value.journalCompleted(completion) }
    }

    func peerRuns(_ version: UInt64, _ error: FileError?) {
        guard let runtime = self.runtime.withLock({ $0 }) else { return }
        self.loop.execute { runtime.value.peerRunsWritten(version, error) }
    }

    func keysSaved(failure: String?) {
        guard let runtime = self.runtime.withLock({ $0 }) else { return }
        self.loop.execute { runtime.value.keysSaved(failure: failure) }
    }

    func rot(_ rot: Rot) {
        guard let runtime = self.runtime.withLock({ $0 }) else { return }
        self.loop.execute { runtime.value.found(rot) }
    }

    func contents(_ damage: ContentDamage) {
        guard let runtime = self.runtime.withLock({ $0 }) else { return }
        self.loop.execute { runtime.value.found(damage) }
    }

    func rewritten(_ file: NodeFile, bytes: Int?) {
        guard let runtime = self.runtime.withLock({ $0 }) else { return }
        self.loop.execute { runtime.value.rewritten(file, bytes: bytes) }
    }

    func rewritten(named name: String) {
        guard let runtime = self.runtime.withLock({ $0 }) else { return }
        self.loop.execute { runtime.value.rewritten(named: name) }
    }

    func openIncidents(_ number: UInt64, _ error: FileError?) {
        guard let runtime = self.runtime.withLock({ $0 }) else { return }
        self.loop.execute { runtime.value.openIncidentsWritten(number, error) }
    }

    func checkedDirectory(isFull: Bool, room: DiskRoom) {
        guard let runtime = self.runtime.withLock({ $0 }) else { return }
        self.loop.execute { runtime.value.checkedDirectory(isFull: isFull, room: room) }
    }

    func fetchPeerReports(within patience: Nanoseconds, _ answer: @escaping @Sendable ([[UInt8]]) -> Void) {
        guard let runtime = self.runtime.withLock({ $0 }) else { return answer([]) }
        self.loop.execute {
            // The core loop cannot wake the caller's, whose descriptors are not in its table.
            let serverLoop = runtime.value.serverLoop
            runtime.value.fetchPeerReports(within: patience) { reports in serverLoop.execute { answer(reports) } }
        }
    }

    func snapshot(_ done: SnapshotResult) {
        guard let runtime = self.runtime.withLock({ $0 }) else { return }
        self.loop.execute { runtime.value.snapshotDone(done) }
    }
}
