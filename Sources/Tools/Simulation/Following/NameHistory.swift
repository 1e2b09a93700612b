import Files
import Replication

/// What each name has led to, and since when.
struct NameHistory {
    struct Name: Hashable {
        var directory: UInt64
        var name: [UInt8]
    }

    private var values: [Name: [(since: Nanoseconds, file: FileDescription?)]] = [:]

    mutating func note(_ file: FileDescription?, at name: Name, now: Nanoseconds) {
        guard self.values[name]?.last.map({ $0.file != file }) ?? true else { return }
        self.values[name, default: []].append((now, file))
    }

    /// When it first led to this file from `start` on.
    func time(of file: FileDescription?, at name: Name, since start: Nanoseconds) -> Nanoseconds {
        self.values[name]?.first { $0.since >= start && $0.file == file }?.since ?? start
    }

    /// All that it has led to from `start` on.
    func files(at name: Name, since start: Nanoseconds) -> [FileDescription?] {
        let values = self.values[name] ?? []
        return values[(values.lastIndex { $0.since <= start } ?? 0)...].map(\.file)
    }
}
