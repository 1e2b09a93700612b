import Formats
import Replication

/// Another node, as this one sees it.
struct Peer {
    /// Of its present or last connection; before the first as the membership has it.
    var member: MemberID
    /// Of its present or last connection; 0 before the first.
    var run: Run = 0
    var isConnected = false
    var connectedAt = Instant(nanoseconds: 0)
    /// The highest version that its program knows.
    var version: UInt16 = 0
    /// What it showed of its disk's starts.
    var history = RunHistory()
    /// That is an older copy, or an empty disk under an old name: the peer will find out that it is lost.
    var isStale = false
    /// It has told us that it has noted this run of ours,
    var hasNoted = false
    /// Its run has sent what it remembers of others, which follows its report of a restoration, if it has one.
    var isIntroduced = false
    /// that it remembers all that it ever noted,
    var remembersAll = false
    /// and what, which counts when our file has it.
    var heardVersion: UInt64 = 0
    /// It is to be told what we remember, when our file has this version.
    var owesVersion: UInt64?
    /// Its landmarks have not come on this connection. It is told of no runs before, since those may be of another history.
    var owesGreeting = false
    /// The connection ended and the re-dial was refused.
    var isRefused = false
    /// Its heartbeats stay away.
    var isSilent = false
    /// It has never been connected, and the others have been told so (`missStrangers`).
    var isMissed = false
    /// Whom it holds for lost, as it has told us.
    var holdsForLost: [(node: NodeID, run: Run)] = []
    /// The last good sign of life.
    var lastGood = Instant(nanoseconds: 0)
    /// The last of the run before.
    var goodBefore = Instant(nanoseconds: 0)
    /// What the last beat of each process under its number said of others; two at most.
    var told: [(run: RunMark, at: Instant, answering: [Beat.Process])] = []
    /// The last beat of the process that is known, and when its re-dial was refused.
    var lastBeat = Instant(nanoseconds: 0)
    var refusedAt = Instant(nanoseconds: 0)
    /// Another process came under its number, and was refused.
    var rivalSeenAt: Instant?
    /// It refused us, as another process has our number.
    var refusedUsAt: Instant?
    /// What this node waits for, and for how long the peer has waited for this node, as it said last.
    var awaited = AwaitedAnswer()
    var waitedForUs: Nanoseconds = 0
    /// It does not answer; it gets no answer of ours.
    var isMute = false
    var isDeaf = false
    /// When it was last mute while its heartbeats arrived.
    var stalledAt: Instant?
    /// The last beat that came as a datagram; and whether they stay away while the data connection has them.
    var lastDatagram = Instant(nanoseconds: 0)
    var hasLostDatagrams = false
    var clock = PeerClock()
    var link = LinkWatch()
    /// Its states have reached its `max-memory`.
    var isFull = false
    var memory = MemoryLevel()
    /// Nil until it has told on this connection.
    var disk: DiskLevel?
    var syncTime = SyncTime()
    /// Since when it has been `isUnreachable`, as of the last tick.
    var unreachableSince: Instant?
    /// What it last said about its disk on this connection (`DiskProof`).
    var logReport: LogReport?

    var isSuspected: Bool { self.isRefused || self.isSilent }
    /// It is dead, or the link to it fails in at least one direction.
    var isUnreachable: Bool { self.run == 0 || self.isSuspected || self.isMute || self.isDeaf }
    /// Nothing is to be expected of it, be it alive.
    var isInDoubt: Bool { !self.isConnected || self.isSuspected || self.isMute }
    /// Whether the process that is known has the number still. It is gone where its re-dial was refused and no beat of it came
    /// since (a firewall can refuse, too); or after a silence beyond any stall: who is slow for a moment is not pushed aside.
    func isThere(now: Instant) -> Bool {
        guard self.run != 0 else { return false }
        if self.isRefused, self.lastBeat <= self.refusedAt + .milliseconds(100) { return false }
        return !self.isSilent || now - self.lastBeat < .milliseconds(1500)
    }

    init(member: MemberID) { self.member = member }
}
