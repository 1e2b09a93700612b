import Catalog
import Formats
import Glibc
import Journal
import Logging
import NodeCore
import Replication

/// What the scrubber finds, and what of it the shell puts right.
extension Runtime {
    func found(_ rot: Rot) {
        self.begin()
        // Since the last pass that found nothing there, where there was one.
        let last = self.scrubber.progress.last.map { Clock.now - Instant(nanoseconds: $0.began) }
        self.core.state.scrub.rotten(rot, window: last ?? 0)
        self.scheduleTurn()
    }

    func found(_ damage: ContentDamage) {
        self.begin()
        switch damage {
        case .found: self.core.book.contentsRotten()
        case .repaired(let copies, let bytes, let what):
            self.core.book.contentsRepaired(copies: copies, bytes: bytes, what: what)
        }
        self.scheduleTurn()
    }

    func rewrite(_ file: NodeFile) {
        let directory = self.directory
        let inbox = self.inbox
        self.snapshots.perform {
            do {
                inbox.rewritten(file, bytes: try directory.rewrite(file))
            } catch {
                inbox.rewritten(file, bytes: nil)
            }
        }
    }

    func rewritten(_ file: NodeFile, bytes: Int?) {
        self.begin()
        if bytes == nil { self.logger.error("cannot rewrite a file", metadata: ["file": "\(file.rawValue)"]) }
        self.core.state.scrub.fileRewritten(file, bytes: bytes)
        self.scheduleTurn()
    }

    func rewritten(named name: String) {
        self.begin()
        self.core.book.fileRewritten(named: name)
        self.scheduleTurn()
    }

    /// For INFO. -1: not known, as there was no whole pass in this run.
    var scrubLines: [String] {
        let progress = self.scrubber.progress
        let counts = self.core.book.rotCounts
        func age(_ time: UInt64?) -> Int {
            guard let time else { return -1 }
            let now = Clock.now
            return Int((now - min(now, Instant(nanoseconds: time))) / 1_000_000_000)
        }
        return [
            "scrub_running:\(progress.running == nil ? 0 : 1)",
            "scrub_last_pass_age_seconds:\(age(progress.last?.ended))",
            "scrub_oldest_unverified_seconds:\(age(progress.oldestUnverified))", "scrub_damaged:\(counts.found)",
            "scrub_repaired:\(counts.repaired)", "scrub_open:\(counts.open)",
        ]
    }
}
