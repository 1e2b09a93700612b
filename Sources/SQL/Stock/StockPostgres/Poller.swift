import CKintsugi
import Glibc
import PostgresRelay
import Replication

/// Waits for many sockets, level-triggered. For one thread.
final class Poller {
    struct Interest: Equatable {
        static let nothing = Interest(reads: false, writes: false)
        static let reading = Interest(reads: true, writes: false)

        var reads: Bool
        var writes: Bool
    }

    private static let maxEvents = 256

    private let descriptor: Int32
    private var events = [epoll_event](repeating: epoll_event(), count: Poller.maxEvents)

    init() throws {
        let descriptor = epoll_create1(O_CLOEXEC)
        guard descriptor >= 0 else { throw Failure(call: "epoll_create1") }
        self.descriptor = descriptor
    }

    deinit { close(self.descriptor) }

    /// A socket without an interest is taken out, because its end would be reported all the same.
    func change(_ socket: Int32, from old: Interest, to new: Interest) throws {
        guard new != old else { return }
        var event = epoll_event()
        event.events = (new.reads ? EPOLLIN.rawValue : 0) | (new.writes ? EPOLLOUT.rawValue : 0)
        event.data.fd = socket
        let operation = old == .nothing ? EPOLL_CTL_ADD : new == .nothing ? EPOLL_CTL_DEL : EPOLL_CTL_MOD
        guard epoll_ctl(self.descriptor, operation, socket, &event) == 0 else { throw Failure(call: "epoll_ctl") }
    }

    /// Returns how many sockets are ready. The subscript has them.
    func wait(atMost length: Nanoseconds) -> Int {
        let milliseconds = Int32(length / .milliseconds(1))
        return max(0, Int(epoll_wait(self.descriptor, &self.events, Int32(Self.maxEvents), milliseconds)))
    }

    subscript(index: Int) -> Int32 { self.events[index].data.fd }
}
