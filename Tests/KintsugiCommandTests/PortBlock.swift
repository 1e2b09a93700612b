import Foundation
import LocalCluster
import Synchronization

/// The ports of one cluster, reserved while their owner lives: those of a killed node look free, and are not.
///
/// A test process has the thousand ports from `BASE_PORT`. A block is ten of each hundred.
final class PortBlock {
    private static let first = ProcessInfo.processInfo.environment["BASE_PORT"].flatMap { Int($0) } ?? 20000
    private static let width = 10
    /// The one that has been unused for longest comes first.
    private static let unused = Mutex(Array(stride(from: PortBlock.first, to: PortBlock.first + 100, by: width)))

    let base: Int

    init() throws {
        self.base = try Self.unused.withLock { unused in
            guard let at = unused.firstIndex(where: Self.isFree) else {
                throw Failure("no block of ports is free from \(Self.first): set BASE_PORT, and use --no-parallel")
            }
            return unused.remove(at: at)
        }
    }

    deinit { Self.unused.withLock { [base] in $0.append(base) } }

    private static func isFree(_ base: Int) -> Bool {
        let offsets = Array(stride(from: 200, to: 1000, by: 100))
        return (try? LocalCluster.choosePorts(count: Self.width - 1, from: base, offsets: offsets)) != nil
    }
}
