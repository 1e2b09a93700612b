import Formats
import Glibc
import Replication

/// Notices files that were deleted under a running node. A file counts as missing when two looks in a row expect it and do not
/// find it: at a single look the node may just have replaced it.
struct MissingFiles {
    static let interval = Nanoseconds.seconds(2)

    private var lookedAt: UInt64 = 0
    /// For each path, the number of looks in a row that did not find it.
    private var misses: [String: Int] = [:]

    private var seen: Set<String> = []

    /// For files that a node writes only some time after its first start, and never removes.
    mutating func hasExisted(_ path: String) -> Bool {
        if !self.seen.contains(path), access(path, F_OK) == 0 { self.seen.insert(path) }
        return self.seen.contains(path)
    }

    func isDue(now: UInt64) -> Bool { now - self.lookedAt >= Self.interval }

    /// - Parameter expected: each path, with what to report if it is missing.
    /// - Returns: the reports of those that are newly missing.
    mutating func look(for expected: [(String, Rot)], now: UInt64) -> [Rot] {
        let missing = expected.filter { access($0.0, F_OK) != 0 && errno == ENOENT }
        let before = self.misses
        self.lookedAt = now
        self.misses = Dictionary(missing.map { ($0.0, before[$0.0, default: 0] + 1) }) { first, _ in first }
        return missing.filter { self.misses[$0.0] == 2 }.map(\.1)
    }
}
