import ByteText
import Glibc
import Locking
import Logging
import Platform
import PostgresFailover
import PostgresRelay
import Replication

/// Verifies the pages of one copy while its server runs, on a thread of its own.
///
/// A base backup would verify them too, but it pads two segments of WAL. Commits then wait until the standbys have those.
struct PageScrubber {
    enum Verdict {
        case sound, damaged
    }

    /// At most 128 MiB a second.
    private static let pace: (pages: Int, microseconds: UInt32) = (128, 7813)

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
            if verdict == nil, request != nil, self.space.directory.has("data") {
                self.space.logger.warning("the scrub could not verify PostgreSQL's pages")
            }
            due = .now + (verdict == nil ? .seconds(5) : self.interval / 2)
            self.space.shared.change {
                ($0.verdict, $0.scrubs.done) = (verdict ?? $0.verdict, request ?? $0.scrubs.done)
            }
        }
    }

    private func verify() throws -> Verdict {
        // The files have all changes up to here.
        let redo = try AdminSession(self.space.directory.connect()).run("SELECT redo_lsn FROM pg_control_checkpoint()")
        let horizon = redo.first.flatMap { LSN(postgres: $0) } ?? 0
        var blanks = BlankPages()
        let isSuspect = try self.hasCorruptPage { blanks.note($1, in: $0) }
        if try !isSuspect && blanks.areFilledAtPrimary(of: self.space, before: horizon) { return .damaged }
        if self.space.directory.hasUnreadableFile(at: "data") { return .damaged }
        do {
            // A table that is being dropped or rewritten also loses its file, but is gone at the second look.
            if let file = try self.missingFile(), try file == self.missingFile() { return .damaged }
        } catch {
            if DatabaseProbe(space: self.space).showsDamage(error) { return .damaged }
            self.space.logger.warning("the scrub could not look for missing table files: \(error)")
        }
        guard isSuspect else { return .sound }
        // For the second look: a page that a power cut has torn may so far have been replaced only in memory.
        _ = try? AdminSession(self.space.directory.connect()).run("CHECKPOINT") { !self.space.isEnded }
        return .damaged
    }

    private func hasCorruptPage(onBlank: (_ file: String, _ index: Int) -> Void) throws -> Bool {
        var pages = 0
        func mayReadPage() -> Bool {
            pages += 1
            if pages.isMultiple(of: Self.pace.pages) { usleep(Self.pace.microseconds) }
            return !self.space.isEnded
        }
        return try self.space.directory.fileWithCorruptPage(in: "data", horizon: 0, mayReadPage, onBlank: onBlank)
            != nil
    }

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
    /// Whether the disk fails to read something there. Tables are only opened, and WAL and temporary files are left out.
    fileprivate func hasUnreadableFile(at name: String, isTable: Bool = false) -> Bool {
        let path = "\(self.path)/\(name)"
        do throws(FileError) {
            let descriptor = try Files.open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
            defer { close(descriptor) }
            let piece = 1 << 20
            for offset in stride(from: 0, through: isTable ? 0 : Files.size(descriptor), by: piece) {
                _ = try Files.read(descriptor, at: offset, count: isTable ? 1 : piece, path: path)
            }
            return false
        } catch {
            guard error.code == EISDIR else { return error.code == EIO }
        }
        return Files.list(path).contains { child in
            let isTable = name.hasPrefix("data/base/") && child.utf8.contains { $0.isDigit }
            return !["pg_wal", "pgsql_tmp"].contains(child)
                && self.hasUnreadableFile(at: "\(name)/\(child)", isTable: isTable)
        }
    }

    /// See `DataPage.isCorrupt`.
    func fileWithCorruptPage(
        in data: String, horizon: LSN, _ keepWaiting: KeepWaiting,
        onBlank: (_ file: String, _ index: Int) -> Void = { _, _ in }
    ) throws -> String? {
        try self.file(in: data, withPageThat: { $0.isCorrupt(horizon: horizon) }, keepWaiting, onBlank)
    }

    /// Whether the stopped copy has a page that is corrupt, or newer than its WAL. A replay replaces those that have changed
    /// since its start, which a power cut may have torn.
    func hasCorruptPage(afterReplayTo end: LSN) -> Bool {
        let redo = self.storedRedo ?? 0
        func isCorrupt(_ page: DataPage) -> Bool {
            page.position <= redo ? page.isCorrupt(horizon: 0) : page.position > end
        }
        return (try? self.file(in: "data", withPageThat: isCorrupt, { true }, { _, _ in })) != nil
    }

    private func file(
        in data: String, withPageThat isCorrupt: (DataPage) -> Bool, _ keepWaiting: KeepWaiting,
        _ onBlank: (String, Int) -> Void
    ) throws -> String? {
        let root = "\(self.path)/\(data)/"
        for folder in ["global"] + Files.list(root + "base").map({ "base/" + $0 }) {
            for name in Files.list(root + folder) where name.utf8.first?.isDigit == true {
                let file = "\(folder)/\(name)"
                if try Self.hasCorruptPage(file, in: root, isCorrupt, keepWaiting, { onBlank(file, $0) }) {
                    return file
                }
            }
        }
        return nil
    }

    private static func hasCorruptPage(
        _ file: String, in root: String, _ isCorrupt: (DataPage) -> Bool, _ keepWaiting: KeepWaiting,
        _ onBlank: (Int) -> Void
    ) throws -> Bool {
        let path = root + file
        guard let part = UInt16(file.cut(at: ".")?.after ?? "0"), let descriptor = try? Files.open(path, O_RDONLY)
        else { return false }
        defer { close(descriptor) }
        func read(_ index: Int) -> DataPage? {
            let bytes = try? Files.read(descriptor, at: index * DataPage.size, count: DataPage.size, path: path)
            return bytes.map { DataPage(bytes: $0, number: Int(part) * DataPage.perFile + index) }
        }
        for index in stride(from: 0, to: Files.size(descriptor) / DataPage.size, by: 1) {
            guard keepWaiting() else { throw Failure("the verification was interrupted") }
            guard let page = read(index) else { return true }
            if page.isBlank { onBlank(index) }
            guard isCorrupt(page) else { continue }
            // The server may be writing it.
            usleep(100_000)
            if read(index) == page { return true }
        }
        return false
    }
}
