import Replication

/// A client that waits until other nodes hold its writes (the Redis command WAIT).
struct Wait {
    var client: ClientID
    var group: GroupID
    var replicas: Int
    var deadline: Instant
    var index: LogIndex
    /// One ticket serves all questions of this wait to the leader, because an answer may arrive after the next question
    /// has left. It is 0 before the first question.
    var ticket: UInt64
    var asked: Instant
    /// The most nodes, not counting the first, that were known to hold the writes.
    var best = 0
}

/// What a client's WAIT in one group is about. An index alone does not identify its writes:
///
/// 1. A write is acknowledged at index 140. The next primary's log ends at 100.
/// 2. Other writes take that log beyond 140 on all replicas.
struct AwaitedWrites {
    private(set) var lastIndex: LogIndex = 0
    private(set) var mayBeLost = false
    private var isReported = false

    /// The first write after a WAIT ends the doubt about earlier ones.
    mutating func add(at index: LogIndex) {
        // The doubt stays until a WAIT has reported it, or a later write would hide that an earlier one may be lost.
        if self.isReported { self = AwaitedWrites() }
        self.lastIndex = index
    }

    mutating func doubt() { self.mayBeLost = self.lastIndex > 0 }
    mutating func noteReported() { self.isReported = true }
}

/// The WAIT commands in progress, oldest first.
struct Waits {
    private(set) var all: [Wait] = []
    private var lastTicket: UInt64 = 0

    mutating func add(_ wait: Wait) { self.all.append(wait) }

    mutating func cancel(_ client: ClientID) { self.all.removeAll { $0.client == client } }

    mutating func removeAll(in group: GroupID) { self.all.removeAll { $0.group == group } }

    /// This node leads, and has counted the copies itself.
    // The count includes the first copy, which WAIT leaves out.
    mutating func count(_ at: Int, copies: Int) { self.all[at].best = max(0, copies - 1) }

    /// - Returns: the ticket for a question to the leader.
    mutating func ask(_ at: Int, now: Instant) -> UInt64 {
        if self.all[at].ticket == 0 {
            self.lastTicket += 1
            self.all[at].ticket = self.lastTicket
        }
        self.all[at].asked = now
        return self.all[at].ticket
    }

    /// - Returns: whether a client waits for this answer.
    mutating func answer(_ ticket: UInt64, copies: Int) -> Bool {
        guard let at = self.all.firstIndex(where: { $0.ticket == ticket }) else { return false }
        // Answers can arrive out of order, so a lower count does not replace a higher one.
        self.all[at].best = max(self.all[at].best, copies - 1)
        return true
    }

    mutating func removeIfFinished(_ at: Int, now: Instant, mayBeLost: Bool) -> Wait? {
        let wait = self.all[at]
        // Writes that may be lost can never be confirmed, so their wait ends at once.
        return mayBeLost || wait.best >= wait.replicas || now >= wait.deadline ? self.all.remove(at: at) : nil
    }
}
