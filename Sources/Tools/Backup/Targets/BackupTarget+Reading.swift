package import BackupFormat
import Platform

extension BackupTarget {
    private static let renewalInterval = UInt64(ReadMark.lifetimeSeconds / 5) * 1_000_000_000

    /// Keeps the backups from being deleted while `body` runs. In a target that cannot be written, it runs without that.
    package func whileReading<Value>(_ backups: [BackupName], _ body: () throws -> Value) throws -> Value {
        guard !backups.isEmpty else { return try body() }
        let first = Self.mark(backups, in: try self.open())
        let ended = Signal()
        let thread = JoinableThread()
        thread.start(name: "read marks") {
            var marks = first
            while !ended.wait(atMost: Self.renewalInterval) {
                guard let repository = try? self.open() else { continue }
                let renewed = Self.mark(backups, in: repository)
                guard renewed.count == backups.count else { continue }
                for mark in marks { try? repository.lift(mark) }
                marks = renewed
            }
            // A target that fails now must not hold up the result. The marks expire.
            guard !marks.isEmpty, let repository = try? self.open(isCancelled: { true }) else { return }
            for mark in marks { try? repository.lift(mark) }
        }
        defer {
            ended.raise()
            thread.join()
        }
        let listed = try self.open().backups()
        if let gone = backups.first(where: { !listed.contains($0) }) { throw BackupDeleted(gone) }
        return try body()
    }

    /// Returns the marks that the target has taken.
    private static func mark(_ backups: [BackupName], in repository: Repository) -> [ReadMark] {
        let marks = backups.map { ReadMark(on: $0, at: secondsSince1970(), reader: .random(in: 0 ... .max)) }
        return marks.filter { (try? repository.place($0)) != nil }
    }
}
