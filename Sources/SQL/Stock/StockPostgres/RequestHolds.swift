import Locking
import Replication
import Synchronization

/// Keeps clients' requests from a primary for an instant (docs/decisions/0080-one-moment.md).
///
/// Each hold ends by the clock, so that it does not depend on the core loop.
final class RequestHolds: Sendable {
    private static let maxHolds = 8

    /// When each ends, by its token.
    private let ends = Locked<[UInt64: Instant]>([:])
    /// The latest of them, so that a request takes no lock.
    private let lastEnd = Atomic<UInt64>(0)

    /// To be asked after a request was received. If false, it was sent before any hold that is to come.
    var isHolding: Bool { self.remainder > 0 }

    private var remainder: Nanoseconds {
        let end = self.lastEnd.load(ordering: .sequentiallyConsistent)
        return end == 0 ? 0 : end - min(end, Instant.now.nanoseconds)
    }

    func begin(_ token: UInt64, for length: Nanoseconds) {
        self.change { if $0.count < Self.maxHolds { $0[token] = .now + length } }
    }

    /// Returns false if that hold has ended by itself, or never began.
    func release(_ token: UInt64) -> Bool { self.change { $0.removeValue(forKey: token) != nil } }

    func awaitEnd() {
        while case let remainder = self.remainder, remainder > 0 {
            self.ends.wait(atMost: remainder) { _ in self.isHolding ? nil : true }
        }
    }

    private func change<Result>(_ body: (inout [UInt64: Instant]) -> Result) -> Result {
        self.ends.change { ends in
            let now = Instant.now
            ends = ends.filter { $0.value > now }
            defer { self.lastEnd.store(ends.values.max()?.nanoseconds ?? 0, ordering: .sequentiallyConsistent) }
            return body(&ends)
        }
    }
}
