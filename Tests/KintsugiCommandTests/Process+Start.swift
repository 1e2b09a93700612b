import Foundation
import Synchronization

extension Process {
    private static let starting = Mutex(())

    /// Calls `run()`, for one process at a time.
    ///
    /// Foundation learns of a child's exit when a socket closes. Another child that starts at the same moment can inherit
    /// that socket, and the first then seems to run until both have ended.
    func start() throws {
        try Self.starting.withLock { _ in try self.run() }
    }
}
