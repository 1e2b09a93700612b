import Formats
import Replication

/// Numbers the journal's batches, and holds back what depends on each until it is durable.
final class JournalBatcher {
    /// What is released when a batch is durable.
    struct Batch {
        let ticket: UInt64
        var messages: [(to: NodeID, message: PeerMessage)] = []
        var tickets: [(GroupID, WriteTicket)] = []
        fileprivate(set) var marks: [(group: GroupID, index: LogIndex)] = []
    }

    private var lastTicket: UInt64 = 0
    /// Oldest first.
    private var inFlight: [Batch] = []
    /// The messages and marks that wait for this turn's batch.
    private var messages: [(to: NodeID, message: PeerMessage)] = []
    private var marks: [(group: GroupID, index: LogIndex)] = []
    /// What the journal held at startup, plus what it has written since.
    private(set) var bytes: Int
    /// When the journal last completed a batch.
    private(set) var completedAt: Instant

    init(bytes: Int, now: Instant) {
        self.bytes = bytes
        self.completedAt = now
    }

    var isIdle: Bool { self.inFlight.isEmpty }
    var hasUnsealed: Bool { !self.messages.isEmpty || !self.marks.isEmpty }

    func sendWhenDurable(_ message: PeerMessage, to node: NodeID) { self.messages.append((node, message)) }

    /// Notes that this turn's records name a snapshot at `index`, or with `.max` that they drop the group.
    func addMark(of group: GroupID, at index: LogIndex) { self.marks.append((group, index)) }

    func hasPendingMark(of group: GroupID) -> Bool {
        self.marks.contains { $0.group == group } || self.inFlight.contains { $0.marks.contains { $0.group == group } }
    }

    func makeBatch() -> Batch { Batch(ticket: self.lastTicket + 1) }

    /// Moves this turn's marks and messages into the batch.
    func seal(_ batch: inout Batch) {
        guard self.hasUnsealed else { return }
        swap(&batch.marks, &self.marks)
        batch.messages.append(contentsOf: self.messages)
        self.messages.empty()
    }

    func submit(_ batch: Batch) {
        invariant(batch.ticket == self.lastTicket + 1, "batch \(batch.ticket) follows \(self.lastTicket)")
        self.lastTicket = batch.ticket
        self.inFlight.append(batch)
    }

    /// Attaches a batch without records to the newest batch in flight. Its messages may still depend on earlier writes.
    func attachToNewest(_ batch: Batch) {
        let last = self.inFlight.count - 1
        self.inFlight[last].messages.append(contentsOf: batch.messages)
        self.inFlight[last].tickets.append(contentsOf: batch.tickets)
    }

    func wrote(_ bytes: Int, now: Instant) {
        self.bytes += bytes
        self.completedAt = now
    }

    func takeCompleted(through ticket: UInt64) -> Batch? {
        // Batches complete in their order, so a later one is never released before an earlier one.
        guard let first = self.inFlight.first?.ticket, first <= ticket else { return nil }
        return self.inFlight.removeFirst()
    }

    /// For when only the hard states up to `ticket` are durable. Removes the vote replies, which need no more than
    /// that, and returns them with a copy of the write tickets.
    func takeVotes(through ticket: UInt64) -> Batch {
        var votes = Batch(ticket: ticket)
        for at in self.inFlight.indices where self.inFlight[at].ticket <= ticket {
            self.inFlight[at].messages.removeAll { to, message in
                // An acknowledgement of entries must stay, because those entries are not durable.
                guard case .replica(let vote) = message, case .voteReply = vote.body else { return false }
                votes.messages.append((to, message))
                return true
            }
            votes.tickets += self.inFlight[at].tickets
        }
        return votes
    }
}
