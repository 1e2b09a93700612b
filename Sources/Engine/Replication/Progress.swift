import DequeModule

/// What a leader knows of one peer's log.
struct Progress {
    enum State: Equatable {
        /// Where the logs meet is not known: one append at a time.
        case probe
        /// Appends follow each other without waiting.
        case replicate
        /// The peer's next entry is gone from our log: nothing is sent until a snapshot has arrived.
        case snapshot
    }

    let member: MemberID
    var state = State.probe
    /// The highest index up to which the peer's log is known to be equal and durable. Only this counts for a commit.
    var match: LogIndex = 0
    /// The highest index that the peer has received, although perhaps only in memory or beyond a hole.
    var received: LogIndex = 0
    /// The next entry to send.
    var next: LogIndex
    var isConnected: Bool
    /// As it said in this term, over this connection.
    var readiness = Readiness.ready
    /// The probe under way has no answer yet.
    var isProbing = false
    /// The highest round that the peer has confirmed, and the highest that it was sent.
    var round: UInt64 = 0
    var roundSent: UInt64 = 0
    /// The highest commit index that the peer was sent and could take, and the agreed index that went with it.
    var commitSent: LogIndex = 0
    var agreedSent: LogIndex = 0
    /// Last indexes and bytes of the appends under way, oldest first.
    var inflight: Deque<(last: LogIndex, bytes: Int)> = []
    var inflightBytes = 0
    /// Somebody waits for entries up to here at this peer, or for its answer.
    var wanted: LogIndex = 0
    /// Since when the leader has acknowledged less than it could, as this one is too far behind.
    var holdsUpSince: Instant?
    /// The last sign of movement, or when the first append under way left.
    var lastProgress = Instant(nanoseconds: 0)
    /// When it was last asked whether it has the appends under way.
    var askedAt = Instant(nanoseconds: 0)

    init(member: MemberID, next: LogIndex, isConnected: Bool) {
        self.member = member
        self.next = next
        self.isConnected = isConnected
    }

    var silentSince: Instant { max(self.lastProgress, self.askedAt) }
    var awaitsSnapshot: Bool { self.state == .snapshot }

    mutating func probe(from next: LogIndex) {
        self.state = .probe
        self.next = max(next, self.match + 1)
        self.isProbing = false
        self.inflight.removeAll(keepingCapacity: true)
        self.inflightBytes = 0
    }

    mutating func sent(through last: LogIndex, bytes: Int, now: Instant) {
        if self.inflight.isEmpty { self.lastProgress = now }
        self.inflight.append((last, bytes))
        self.inflightBytes += bytes
    }

    mutating func acknowledged(through index: LogIndex) {
        while let first = self.inflight.first, first.last <= index {
            self.inflightBytes -= first.bytes
            self.inflight.removeFirst()
        }
    }
}
