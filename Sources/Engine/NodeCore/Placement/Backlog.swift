import DequeModule
import Replication

/// How far a node has heard what concerns it of a group's log.
struct Bookmark {
    var node: NodeID
    /// Its stream, and the first sequence whose reply it has not had.
    var run: Run
    var next: UInt64
    var heard: LogPosition
}

/// The notices of the latest entries, which sessions do not keep. Every copy of a placed space has them, because any
/// copy may lead next:
///
/// 1. Node 4 keeps no copy, and a client of its listens to a channel. Node 1 leads, commits a message, and dies.
/// 2. Node 2 has applied the message before node 4 visits it. The client must still get the message, exactly once.
///
/// The backlog is not part of the replicated state.
struct Backlog {
    private struct Notice {
        var position: LogPosition
        var given: Instant
        var bytes: [UInt8]
        /// The node whose command caused the notice, if the entry's version lets that node be told.
        var origin: NodeID?
        /// How far each stream was applied.
        var streams: [(node: NodeID, run: Run, lastSequence: UInt64)]

        var memoryBytes: Int { self.bytes.count + 256 }
    }

    /// This size and `maxAge` are enough for a failover. A guest that is away for longer ends its listeners'
    /// connections.
    private static let maxBytes = 4 << 20
    private static let maxAge = Nanoseconds.seconds(5)
    private static let maxEndings = 4

    private var notices: Deque<Notice> = []
    private var bytes = 0
    private var endings: Deque<(position: LogPosition, sessions: SessionTable)> = []
    /// The notices of all entries after this index are still here.
    private var forgotten: LogIndex

    /// - Parameter index: the applied index of the state with which the backlog begins.
    init(after index: LogIndex = 0) { self.forgotten = index }

    mutating func note(
        _ notices: [[UInt8]], from origin: NodeID? = nil, at position: LogPosition, _ sessions: SessionTable,
        now: Instant
    ) {
        let streams = sessions.sessions.map { ($0.node, $0.run, $0.lastSequence) }
        for bytes in notices {
            let notice = Notice(position: position, given: now, bytes: bytes, origin: origin, streams: streams)
            self.notices.append(notice)
            self.bytes += notice.memoryBytes
        }
    }

    mutating func noteEnding(of sessions: SessionTable, at position: LogPosition) {
        if self.endings.count == Self.maxEndings { self.endings.removeFirst() }
        self.endings.append((position, sessions))
    }

    mutating func trim(now: Instant) {
        while let first = self.notices.first, self.bytes > Self.maxBytes || now - first.given > Self.maxAge {
            // The index is remembered, so that a guest that has missed these notices is told so.
            self.forgotten = first.position.index
            self.bytes -= first.memoryBytes
            self.notices.removeFirst()
        }
    }

    /// Reports all that has happened since the bookmark, and moves the bookmark to `end`. O(that, and the replies that
    /// the session keeps).
    ///
    /// - Parameter isWatching: the node's clients wait for something, so it gets notices even without a session.
    ///   Clients that listen have written to subscribe, so their node has a session.
    func report(since mark: inout Bookmark, to end: LogPosition, _ sessions: SessionTable, isWatching: Bool) -> Report {
        var report = Report(end: end)
        for ending in self.endings where ending.position > mark.heard {
            report.endings.append(Report.Ending(term: ending.position.term, stream: mark.stream(in: ending.sessions)))
        }
        report.stream = mark.stream(in: sessions)
        let hasSession = OriginStream.nodeRun(report.stream.run) == OriginStream.nodeRun(mark.run)
        if hasSession || isWatching {
            report.hasSkipped = mark.heard.index < self.forgotten
            let first = (self.notices.lastIndex { $0.position <= mark.heard } ?? -1) + 1
            report.notices = self.notices[first...].map { notice in
                let own = notice.streams.first { $0.node == mark.node && $0.run == report.stream.run }
                return Report.Notice(
                    after: own?.lastSequence ?? 0, isOfNextCommand: own != nil && notice.origin == mark.node,
                    bytes: notice.bytes)
            }
        }
        // A session of another run of the node must not move this stream's bookmark, or replies would be skipped.
        if hasSession {
            mark.run = report.stream.run
            mark.next = report.stream.lastSequence + 1
        }
        mark.heard = end
        return report
    }
}

extension Bookmark {
    fileprivate func stream(in sessions: SessionTable) -> Report.Stream {
        guard let session = sessions.sessions.first(where: { $0.node == self.node }),
            // The replies of another run must never be given to this run's clients.
            OriginStream.nodeRun(session.run) == OriginStream.nodeRun(self.run)
        else { return Report.Stream() }
        var stream = Report.Stream(run: session.run, lastSequence: session.lastSequence)
        let next = session.run == self.run ? self.next : 0
        if next <= session.lastSequence { session.replies(from: next) { stream.replies.append(Array($1)) } }
        return stream
    }
}
