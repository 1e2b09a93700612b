import DequeModule
import PageStore
import Replication

/// Where the requests of this node's clients enter a group, and wait for their answers: at this node's member of it (`Group`), or,
/// where it has none that could answer, at a `Guest`.
class Entrance {
    final let id: GroupID
    /// The group's state. A guest's stays empty, and is asked only what can be told from a command alone.
    final var machine: any StateMachine {
        didSet {
            self.stateVersion += 1
            // A paused read belonged to the old state, and begins again on the new one.
            self.isReadPaused = false
            self.paged = self.machine as? any PagedState
            self.evicting = self.machine as? any EvictingState
            self.clocked = self.machine as? any ClockedState
            self.describing = self.machine as? any DescribingState
        }
    }
    /// `machine`, if its state lies in pages on the disk.
    final private(set) var paged: (any PagedState)?
    /// `machine`, if it is a cache.
    final private(set) var evicting: (any EvictingState)?
    final private(set) var clocked: (any ClockedState)?
    final private(set) var describing: (any DescribingState)?
    /// See `Space.quota`.
    final var quota: Int?
    /// See `Space.diskQuota`.
    final var diskQuota: Int?
    /// Counts how often `machine` was replaced.
    final private(set) var stateVersion: UInt64 = 0
    /// Whether the group has work to do in the next turn.
    final var isDue = true {
        // A group enters the agenda only when the flag rises, so it is listed once.
        didSet { if self.isDue, !oldValue, let group = self.copy { group.agenda?.add(group) } }
    }

    /// This node's own commands.
    final var origin: OriginStream
    final var reads = ReadQueue()
    /// A read has paused, or is being worked on elsewhere. No entry is applied until it ends, so that it sees one
    /// state.
    final var isReadPaused = false
    /// Clients whose next request is a large write that waits for its turn, and until when; oldest first.
    final var largeWrites: Deque<(client: ClientID, until: Instant)> = []

    /// The leader to which requests go, with its term. Nil if no leader that serves is known.
    final var servedBy: (leader: NodeID, term: Term)?
    /// For `ServiceWatch`: who served last, whether each turn is to look, and when a long command has run.
    final var lastServed: (leader: NodeID, term: Term)?
    final var isWatched = false
    final var worksSince: Instant?
    final var workedAt = Instant(nanoseconds: 0)
    /// The latest requests that had to wait for admission, oldest first.
    final var admitted: [(arrival: Instant, at: Instant)] = []
    /// Since when no leader has been known that could be reached.
    final var unservedSince: Instant?
    /// This node turns the space's clients away (`OutageWatch`).
    final var isOutOfReach = false
    /// Commands are not sent again until the catalog knows that they had no answer (`TailKeeper`).
    final var awaitsStreamEnd = false
    final var bound = LogBound()
    /// The shortage of room that writes through this node have met.
    final var shortage = RoomShortage()
    /// Since when fewer copies are there than writes need.
    final var shortSince: Instant?
    /// For a database: the version of its placement at which each node has said that it has no SQL sessions.
    final var drained: [NodeID: UInt64] = [:]

    init(id: GroupID, machine: any StateMachine, origin: OriginStream) {
        self.id = id
        self.machine = machine
        self.paged = machine as? any PagedState
        self.evicting = machine as? any EvictingState
        self.clocked = machine as? any ClockedState
        self.describing = machine as? any DescribingState
        self.origin = origin
    }

    /// The replica that answers here; nil at a guest.
    var copy: Group? { nil }

    /// Takes over all requests that are under way at `other`.
    final func takeRequests(of other: Entrance) {
        // A paused read cannot continue on another state, so it is asked anew.
        if other.isReadPaused { other.machine.abandonRead() }
        other.isReadPaused = false
        swap(&self.origin, &other.origin)
        swap(&self.largeWrites, &other.largeWrites)
        swap(&self.awaitsStreamEnd, &other.awaitsStreamEnd)
        self.reads.takeOwn(of: &other.reads)
        self.lastServed = other.lastServed
        self.isDue = true
    }

    /// Sends the unanswered commands and reads again.
    final func askAgain(ofNewLeader isNew: Bool, now: Instant) {
        // The request for the session may have been lost too, and is made again from the state `closed`.
        if self.origin.state == .opening { self.origin.state = .closed }
        self.origin.resend(toNewLeader: isNew, now: now)
        self.reads.failAll()
    }
}

/// Sorted by group.
extension Array where Element: Entrance {
    /// Where a group stands, or would stand. O(log count).
    func place(of id: GroupID) -> Int { self.place(of: id) { $0.id } }

    subscript(id: GroupID) -> Element? {
        let at = self.place(of: id)
        return at < self.count && self[at].id == id ? self[at] : nil
    }
}
