import Synchronization

/// The tunnel ports of other nodes that a dial has not reached. They are probed until they answer, or no session needs them.
package final class PortWatch: Sendable {
    package struct Address: Hashable, Sendable {
        let host: String
        let port: Int

        package init(_ peer: (host: String, port: Int)) { (self.host, self.port) = peer }
    }

    private static let probesUntilClosed = 2

    private let failedProbes = Mutex<[Address: Int]>([:])

    package var isEmpty: Bool { self.failedProbes.withLock { $0.isEmpty } }

    package func isClosed(_ address: Address) -> Bool {
        self.failedProbes.withLock { $0[address] ?? 0 } >= Self.probesUntilClosed
    }

    /// Returns those to probe, and forgets the others.
    package func suspects(among needed: Set<Address>) -> [Address] {
        self.failedProbes.withLock { counts in
            counts = counts.filter { needed.contains($0.key) }
            return Array(counts.keys)
        }
    }

    func answered(_ address: Address) { self.failedProbes.withLock { $0[address] = nil } }
    func dialFailed(_ address: Address) { self.failedProbes.withLock { $0[address] = $0[address] ?? 0 } }

    /// Returns whether this probe is the one that finds the port closed.
    func probeFailed(_ address: Address) -> Bool {
        self.failedProbes.withLock { counts in
            counts[address]? += 1
            return counts[address] == Self.probesUntilClosed
        }
    }
}
