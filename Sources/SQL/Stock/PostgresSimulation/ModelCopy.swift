import PostgresFailover
import Replication

/// One record of the model's WAL. A record's LSN is its number in the log.
struct ModelRecord: Equatable {
    enum Kind {
        case commit, prepare, sequence
        /// Of a transaction that is still open. No client depends on it.
        case page

        var header: (manager: UInt8, info: UInt8) {
            switch self {
            case .commit: (1, 0x80)
            case .prepare: (1, 0x10)
            case .sequence: (15, 0)
            case .page: (0, 0xb0)
            }
        }
    }

    var timeline: Int
    /// Different for all records of a run.
    var id: Int
    var kind = Kind.commit

    /// An upgrade changes the timeline.
    static func == (a: Self, b: Self) -> Bool { a.id == b.id }
}

/// A node, with a model of PostgreSQL on it.
struct ModelCopy {
    /// A reply that the router holds.
    struct Reply {
        /// All that the statement has written or could read.
        var seen: [ModelRecord]
        /// How much had been acknowledged to anyone when it began.
        var acknowledgedBefore: Int
        var ticket: ReplyQueue.Ticket
    }

    /// One of the `ReplyQueue`'s. It finds its answer at some time after it was asked, and that arrives later still.
    enum Question<Answer> {
        case unasked
        case asked
        case answered(Answer)
    }

    /// Of one run of the server.
    struct Run {
        var replaysUntil = Instant(nanoseconds: 0)
        /// Its WAL leaves a transaction with many savepoints open, so its files have to be read for their last record.
        var refusesConnections = false
        var isReplayHung = false
        var idleness = Stagnation<Int>()
        var watch = StandbyWatch()
        var progress = StandbyProgress()
        /// The primary's end when it connected.
        var target: Int?
        var isContinuous = false
        /// To its latest primary, once it has caught up with that.
        var acknowledged: WALPosition?
        /// What its replay takes when it is fenced.
        var backlog: Nanoseconds = 0
    }

    // On disk.
    var wal: [ModelRecord]?
    var version = 15
    /// By an upgrade.
    var kept: (version: Int, wal: [ModelRecord])?
    /// It had nothing to keep when it was last cloned.
    var hadNoData = false
    /// The rewind's mark: the WAL may be the primary's, but the pages are of no history.
    var isHalfRewound = false
    /// It was a primary when it stopped.
    var wasPrimary = false
    /// It has lost the end of its WAL, and has not caught up since.
    var hasLostTail = false

    // Of the machine.
    var isDiskHung = false
    var room = Room.ample
    /// What the next start takes.
    var replayTime: Nanoseconds = 0

    // In memory.
    var isUp = true
    var state = CopyState.missing
    var upstream: (node: Int, term: Int)?
    var supervisor: Supervisor
    var triage: Triage
    var probes = 0
    var needs = Supervisor.Needs()
    var report = CopyReport()
    var sampledAt = Instant(nanoseconds: 0)
    var run = Run()
    var primacy: Primacy?
    var replies: [Reply] = []
    var queue = ReplyQueue()
    var invisible = InvisibleWAL(at: 0)
    var backlogQuestion = Question<InvisibleWAL>.unasked
    var positionQuestion = Question<LSN>.unasked
    var termQuestion = Question<Void>.unasked
    /// The record, as far as the node has applied the group's log.
    var view: FailoverRecord
    /// For `FailoverBug.restartsAsPrimary`.
    var resumedAt: Int?

    init(node: Int, view: FailoverRecord) {
        self.supervisor = Supervisor(node: node)
        self.triage = Triage(node: node)
        self.view = view
    }

    var end: WALPosition { WALPosition(timeline: self.wal?.last?.timeline ?? 0, lsn: LSN(self.wal?.count ?? 0)) }

    /// Nil if it was wiped.
    func wal(of version: Int) -> [ModelRecord]? {
        if let kept, kept.version == version { return kept.wal }
        return self.version == version ? self.wal : self.hadNoData ? nil : self.wal.map { _ in [] }
    }

    /// What its history file says.
    var ancestors: [WALPosition] {
        let wal = self.wal ?? []
        return wal.indices.dropFirst().filter { wal[$0].timeline != wal[$0 - 1].timeline }.map {
            WALPosition(timeline: wal[$0 - 1].timeline, lsn: LSN($0))
        }
    }

    mutating func stopServer() {
        self.state = self.wal == nil || self.isHalfRewound ? .missing : .stopped
        self.upstream = nil
        self.primacy = nil
        self.replies = []
        self.queue = ReplyQueue()
        self.invisible = InvisibleWAL(at: 0)
        self.backlogQuestion = .unasked
        self.positionQuestion = .unasked
        self.termQuestion = .unasked
        self.resumedAt = nil
        self.run = Run()
    }
}
