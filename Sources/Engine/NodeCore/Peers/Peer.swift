import Formats
import Replication

/// Another node, as this one sees it.
struct Peer {
    /// The member of the present or last connection. Before the first, it is taken from the membership.
    var member: MemberID
    /// The run of the present or last connection, or 0 before the first.
    var run: Run = 0
    var isConnected = false
    var connectedAt = Instant(nanoseconds: 0)
    /// The highest version that its program knows.
    var version: UInt16 = 0
    /// The starts of the peer's disk, as the peer showed them when it connected.
    var history = RunHistory()
    /// The peer's disk is an older copy, or an empty disk under an old name. The peer will find out that it is lost.
    var isStale = false
    /// The peer has told this node that it has noted this run (`DiskProof`).
    var hasNoted = false
    /// Its run has sent what it remembers of others, which follows its report of a restoration, if it has one.
    var isIntroduced = false
    /// The peer has said that its memory of others' runs is complete.
    var remembersAll = false
    /// The version of this node's memory that includes what the peer has told. The peer counts for the proof only once
    /// that version is durable.
    var heardVersion: UInt64 = 0
    /// The peer is to be sent this node's memory of runs, once this version of it is durable.
    var owesVersion: UInt64?
    /// The peer's landmarks have not arrived on this connection. It is told of no runs until they have, since those
    /// runs may be of another history.
    var owesGreeting = false
    /// The peer's greeting had no landmarks of the system group, so neither node can tell whether their histories
    /// differ.
    var lacksHistory = false
    /// The connection ended and the re-dial was refused.
    var isRefused = false
    /// Its heartbeats stay away.
    var isSilent = false
    /// The peer has never been connected, and the others have been told so (`PeerWatch.missStrangers`).
    var isMissed = false
    /// The nodes that the peer cannot reach, by its own reports.
    var holdsForLost: [(node: NodeID, run: Run)] = []
    /// The last good sign of life.
    var lastGood = Instant(nanoseconds: 0)
    /// The last good sign of life of the peer's previous run.
    var goodBefore = Instant(nanoseconds: 0)
    /// What the last beat of each process under its number said of others; two at most.
    var told: [(run: RunMark, at: Instant, answering: [Beat.Process])] = []
    /// The last beat of the process that is known, and when its re-dial was refused.
    var lastBeat = Instant(nanoseconds: 0)
    var refusedAt = Instant(nanoseconds: 0)
    /// Another process came under its number, and was refused.
    var rivalSeenAt: Instant?
    /// When the peer last refused this process, because another one has this node's number.
    var refusedUsAt: Instant?
    /// What this node waits for, and for how long the peer has waited for this node, as it said last.
    var awaited = AwaitedAnswer()
    var waitedForUs: Nanoseconds = 0
    /// `isMute`: the peer does not answer this node. `isDeaf`: it does not get this node's answers.
    var isMute = false
    var isDeaf = false
    /// When it was last mute while its heartbeats arrived.
    var stalledAt: Instant?
    /// When the last heartbeat came as a datagram, and whether datagrams are missing although the data connection
    /// works.
    var lastDatagram = Instant(nanoseconds: 0)
    var hasLostDatagrams = false
    var clock = PeerClock()
    var link = LinkWatch()
    /// Its states have reached its `max-memory`.
    var isFull = false
    var memory = MemoryLevel()
    /// The level of the peer's disk. Nil until the peer has reported it on this connection.
    var disk: DiskLevel?
    var syncTime = SyncTime()
    /// Since when it has been `isUnreachable`, as of the last tick.
    var unreachableSince: Instant?
    /// What it last said about its disk on this connection (`DiskProof`).
    var logReport: LogReport?

    var isSuspected: Bool { self.isRefused || self.isSilent }
    /// It is dead, or the link to it fails in at least one direction.
    var isUnreachable: Bool { self.run == 0 || self.isSuspected || self.isMute || self.isDeaf }
    /// No answer is to be expected from the peer, even if it is alive.
    var isInDoubt: Bool { !self.isConnected || self.isSuspected || self.isMute }
    /// Whether the known process still holds its node number. It is gone if its re-dial was refused and no heartbeat
    /// has come since, which is checked because a firewall can refuse too. It is also gone after a silence longer than
    /// any stall, so that a process that is slow for a moment is not pushed aside.
    func isThere(now: Instant) -> Bool {
        guard self.run != 0 else { return false }
        if self.isRefused, self.lastBeat <= self.refusedAt + .milliseconds(100) { return false }
        return !self.isSilent || now - self.lastBeat < .milliseconds(1500)
    }

    init(member: MemberID) { self.member = member }
}
