import Replication

/// For how long a peer's core has owed this node an answer. One for each pair of nodes, however many groups there are.
///
/// Heartbeats show only that a process lives. Its answers show that it can be worked with. Followers answer entries
/// only when those are on disk, and a slow disk is no reason to give a peer up. So a message that has waited for a
/// while is followed by a question on the same connection, which the peer's core answers at once.
struct AwaitedAnswer {
    /// When the oldest unanswered message left, or when the connection ended.
    private(set) var since: Instant?
    private var question: (number: UInt64, at: Instant)?
    /// The question whose answer gives the next sample of the round trip. Any other answer ends `question`, but not this.
    private var timed: (number: UInt64, at: Instant)?
    private var lastNumber: UInt64 = 0
    private var askedAt = Instant(nanoseconds: 0)
    /// A connection has ended. On the next one, only the answer to a question ends the wait, because the question
    /// travels behind everything that is sent again. Answers to small messages prove too little:
    ///
    /// 1. Large packets from A are lost. A's append to B does not arrive; the connection is made anew.
    /// 2. B answers A's first small message on it. The append goes out again, and is lost again.
    /// 3. If the answer counted, A would lead for ever, and nothing would ever be written.
    private var isSentAgain = false
    /// Nothing has arrived on a connection that replaced a broken one. What this node sends on it then excuses no wait:
    ///
    /// 1. Large packets from leader A are lost. On each new connection, B forwards a large write to it again.
    /// 2. The link is always busy, so B would never doubt A.
    private var isOneWay = false
    private var connectedAt = Instant(nanoseconds: 0)
    /// The slowest recent answer.
    private var slowest: (time: Nanoseconds, at: Instant) = (0, Instant(nanoseconds: 0))
    /// When an answer last took so long that a packet may have been lost.
    private var delayedAt: Instant?
    private(set) var roundTrip = RoundTrip()
    /// Another node has already waited in vain for this peer.
    private var isUrgent = false

    /// An idle link is probed this often, which measures it and finds faults that heartbeats do not show.
    static let probeInterval = Nanoseconds.milliseconds(500)
    /// How long a message waits before a question follows it. The question can then be lost once, and still be answered
    /// within the least patience.
    static let askAfter = Nanoseconds.milliseconds(50)
    static let betweenQuestions = Nanoseconds.milliseconds(50)
    /// How long after a new connection the question waits. The messages that are sent again must be ahead of it, and
    /// that takes two or three round trips.
    private var settledAfter: Nanoseconds { .milliseconds(50) + min(3 * self.slowest.time, .milliseconds(450)) }
    /// The range of the wait for an answer. TCP repeats a lost packet after 200, 400 and 800 ms, and the lower bound
    /// lets a quiet link lose one.
    static let patience = Nanoseconds.milliseconds(300)...Nanoseconds.milliseconds(1500)
    /// The least wait on a link that has lately lost a packet, since it may lose both a request and its answer.
    private static let leastPatienceWhenLossy = Nanoseconds.milliseconds(600)
    private static let leastPatienceWhenUrgent = Nanoseconds.milliseconds(250)
    /// For so long a slow answer is remembered.
    private static let memory = Nanoseconds.seconds(30)

    func waited(now: Instant) -> Nanoseconds { self.since.map { now - $0 } ?? 0 }

    /// How long a message and its answer are on the link just now.
    func queueing(now: Instant) -> Nanoseconds { max(self.roundTrip.latest, self.timed.map { now - $0.at } ?? 0) }

    func patience(now: Instant) -> Nanoseconds {
        let slowest = now - self.slowest.at < Self.memory ? self.slowest.time : 0
        let isLossy = self.delayedAt.map { now - $0 < Self.memory } ?? false
        let least = isLossy ? Self.leastPatienceWhenLossy : Self.patience.lowerBound
        let patience = max(least, min(Self.patience.upperBound, slowest * 3))
        return max(patience, 4 * min(self.roundTrip.estimate, .seconds(1)))
    }

    func isOverdue(now: Instant) -> Bool {
        guard self.since != nil else { return false }
        let patience = self.patience(now: now)
        return self.waited(now: now) >= (self.isUrgent ? max(patience / 2, Self.leastPatienceWhenUrgent) : patience)
    }

    /// Another node cannot reach the peer: find out quickly whether this one can.
    mutating func probe(now: Instant) {
        guard self.since == nil else { return }
        self.since = now
        self.isUrgent = true
    }

    /// Notes that a message which needs an answer has left, or should have.
    mutating func sent(now: Instant) { if self.since == nil { self.since = now } }

    /// The peer's core has answered something.
    mutating func answered(now: Instant) { if !self.isSentAgain { self.end(now: now) } }

    /// It has answered a question.
    mutating func answered(_ number: UInt64, now: Instant) {
        if let timed = self.timed, timed.number <= number {
            // A later answer ends the timing without a sample, because a full outbox may have dropped the timed
            // question.
            if timed.number == number { self.roundTrip.add(now - timed.at) }
            self.timed = nil
        }
        // Only the latest question ends the wait, because only that one travels behind all that was sent.
        if self.question?.number == number { self.end(now: now) }
    }

    private mutating func end(now: Instant) {
        let waited = self.waited(now: now)
        // A wait across a broken connection is no sample of the link's usual speed.
        if !self.isSentAgain {
            if waited > self.slowest.time || now - self.slowest.at >= Self.memory { self.slowest = (waited, now) }
            if waited >= Self.patience.lowerBound / 2 { self.delayedAt = now }
        }
        self.since = nil
        self.question = nil
        self.isSentAgain = false
        self.isUrgent = false
    }

    /// - Parameter isSame: the peer is the process that was connected before. A new process is not blamed for what its
    ///   predecessor left unanswered.
    mutating func connected(isSame: Bool, now: Instant) {
        self.connectedAt = now
        self.question = nil
        self.timed = nil
        self.isOneWay = isSame
        if !isSame, self.since != nil { self.since = now }
    }

    /// Any message has arrived.
    mutating func received() { self.isOneWay = false }

    mutating func disconnected(now: Instant) {
        self.question = nil
        self.isSentAgain = true
        self.sent(now: now)
    }

    /// Excuses time in which this node, or the peer's core, did not run.
    mutating func takeOff(_ time: Nanoseconds, now: Instant) {
        if let since = self.since { self.since = min(since + time, now) }
    }

    /// Excuses `time`, which ends now, because much data moved on the connection during it. Data that moved before the
    /// wait began has delayed nothing, and is no excuse.
    mutating func wasBusy(for time: Nanoseconds, now: Instant) {
        guard !self.isOneWay else { return }
        if self.waited(now: now) >= min(time, Self.patience.lowerBound / 2) { self.takeOff(time, now: now) }
    }

    /// The number of a question that is to go out now, on a connection that is up.
    ///
    /// - Parameter isSilent: no heartbeat datagram is arriving from the peer, so it is asked on the connection instead.
    mutating func nextQuestion(now: Instant, isSilent: Bool) -> UInt64? {
        // One question is open at a time, so that a peer that does not answer is not flooded.
        guard self.question == nil else { return nil }
        let isDue = self.waited(now: now) >= Self.askAfter && now - self.connectedAt >= self.settledAfter
        let pause = self.roundTrip.isRising ? 0 : Self.probeInterval
        let isProbe =
            !self.isSentAgain && (self.isUrgent || self.timed == nil && now - self.askedAt >= pause)
        guard isDue || isProbe || (isSilent && now - self.askedAt >= Self.betweenQuestions) else { return nil }
        self.lastNumber += 1
        if isProbe { self.sent(now: now) }
        if self.timed == nil { self.timed = (self.lastNumber, now) }
        self.askedAt = now
        self.question = (self.lastNumber, now)
        return self.lastNumber
    }
}
