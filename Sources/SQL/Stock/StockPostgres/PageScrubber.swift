import ByteText
import Glibc
import Locking
import Platform
import PostgresRelay
import Replication

/// Verifies the pages of one copy while its server runs, on a thread of its own.
struct PageScrubber {
    enum Verdict {
        case sound, damaged
    }

    private static let kilobytesPerSecond = 128 << 10

    let space: PostgresSpace
    /// 0: only on demand.
    let interval: Nanoseconds

    func run() {
        var due = Instant.now + self.interval / 2
        while !self.space.isEnded {
            let request = self.space.shared.wait(atMost: .seconds(1)) {
                $0.scrubs.asked > $0.scrubs.done ? $0.scrubs.asked : nil
            }
            guard request != nil || self.interval > 0 && .now >= due else { continue }
            // A page may be read while it is written, so damage has to show twice.
            let verdict = try? self.verify() == .sound ? Verdict.sound : self.verify()
            due = .now + (verdict == nil ? .seconds(5) : self.interval / 2)
            self.space.shared.change {
                ($0.verdict, $0.scrubs.done) = (verdict ?? $0.verdict, request ?? $0.scrubs.done)
            }
        }
    }

    private func verify() throws -> Verdict {
        let session = try AdminSession(self.space.directory.connect(), isReplication: true)
        let keepWaiting = { !self.space.isEnded }
        if try self.space.directory.fileWithBadPageHeader(in: "data", keepWaiting) != nil { return .damaged }
        // A table that is being dropped or rewritten also loses its file, but is gone at the second look.
        if let file = try? self.missingFile(), file == (try? self.missingFile()) { return .damaged }
        do {
            let options = "TARGET 'blackhole', CHECKPOINT 'fast', WAIT false, MAX_RATE \(Self.kilobytesPerSecond)"
            try session.run("BASE_BACKUP (\(options))", keepWaiting)
            return .sound
        } catch let failure as Failure where ["XX001", "58030"].contains(failure.code) { return .damaged }
    }

    /// A base backup does not notice that a file is gone.
    private func missingFile() throws -> String? {
        let session = try AdminSession(self.space.directory.connect(), database: self.space.name)
        try session.run("SET search_path = pg_catalog")
        let query = """
            SELECT file FROM pg_class, pg_relation_filepath(oid) file
            WHERE relpersistence = 'p' AND file IS NOT NULL AND pg_stat_file(file, true) IS NULL ORDER BY file LIMIT 1
            """
        return try session.run(query).first
    }
}

extension CopyDirectory {
    private static let pageBytes = 8192

    /// A base backup verifies checksums, but skips pages whose header claims that they are new or have just changed, as that of
    /// an overwritten page mostly does.
    func fileWithBadPageHeader(in data: String, _ keepWaiting: KeepWaiting) throws -> String? {
        let root = "\(self.path)/\(data)/"
        for folder in ["global"] + Files.list(root + "base").map({ "base/" + $0 }) {
            for name in Files.list(root + folder) where name.utf8.first?.isDigit == true {
                if try Self.hasBadPageHeader("\(root)\(folder)/\(name)", keepWaiting) { return "\(folder)/\(name)" }
            }
        }
        return nil
    }

    private static func hasBadPageHeader(_ path: String, _ keepWaiting: KeepWaiting) throws -> Bool {
        guard let descriptor = try? Files.open(path, O_RDONLY) else { return false }
        defer { close(descriptor) }
        let unused = [UInt8](repeating: 0, count: Self.pageBytes)
        for offset in stride(from: 0, to: Files.size(descriptor), by: Self.pageBytes) {
            guard keepWaiting() else { throw Failure("the verification was interrupted") }
            guard let page = try? Files.read(descriptor, at: offset, count: Self.pageBytes, path: path) else {
                return true
            }
            guard page.count == Self.pageBytes else { break }
            let sizeAndVersion = page.withUnsafeBytes { $0.load(fromByteOffset: 18, as: UInt16.self) }
            if sizeAndVersion != Self.pageBytes | 4, memcmp(page, unused, Self.pageBytes) != 0 { return true }
        }
        return false
    }
}
