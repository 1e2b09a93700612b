public import Replication

/// When a node dials one of its peers, and what the outcome proves. The transport and the simulator both run it: they
/// carry out what it returns, and tell it what came of that.
///
/// Of two nodes the one with the higher number dials for the data connection. The other one only looks whether anyone is
/// there (a probe), which makes the first one dial. When a connection ends both look at once: a dial that is refused
/// then is how a death is known within milliseconds.
public struct PeerDialling: Sendable {
    public enum Purpose: Sendable {
        case data, probe
    }

    public enum Outcome: Sendable {
        /// Nobody listens; or the connection was accepted, and ended by the other side before the handshake, as the kernel
        /// of a dying process does.
        case refused
        /// The time for the dial, or for the handshake, was over. Proves nothing: silence is for heartbeats to judge.
        case unanswered
        /// A living process said why it does not let us in, or we it.
        case declined
        /// A probe was answered.
        case answered
    }

    /// What is to be done after a dial has ended.
    public struct Step: Sendable, Equatable {
        /// The peer's process is gone.
        public var isGone = false
        /// `pauseOver` is to be called after this time.
        public var pause: Nanoseconds?
    }

    /// Pauses between dials: twice as long each time, each with up to as much again of chance.
    public var pauses: ClosedRange<Nanoseconds> = Nanoseconds.milliseconds(5)...Nanoseconds.milliseconds(250)
    /// Without a beat for so long a peer is heard again with the next one.
    public static let silence = Nanoseconds.milliseconds(200)
    /// Between two tries of a process that is not let in.
    static let pauseWhenDeclined = Nanoseconds.seconds(1)
    private static let pauseBetweenProbes = Nanoseconds.milliseconds(500)
    /// Between a dial beside a connection that stands still and the next one; twice as long each time.
    static let pausesBeside = Nanoseconds.milliseconds(300)...Nanoseconds.seconds(5)

    private let dials: Bool
    private(set) public var isLinked = false
    private(set) public var isDialling = false
    /// The outcome of the next dial tells whether the peer is gone.
    private var isTesting = false
    /// It was not let in, and tries again, whoever of the two dials.
    private var isDeclined = false
    /// A probe was answered, and is repeated until the peer dials:
    ///
    /// 1. Large packets are lost. A's kernel gives up the connection without telling B.
    /// 2. A probes. B has just replaced a connection, so it does not dial yet.
    /// 3. B waits for an answer and sends nothing, so it never learns that the connection is gone.
    private var awaitsDial = false
    private var pause: Nanoseconds = 0
    private var besidePause: Nanoseconds = 0
    private var besideNotBefore = Instant(nanoseconds: 0)

    /// - Parameter dials: the data connection is this side's to dial.
    public init(dials: Bool) { self.dials = dials }

    private var keepsTrying: Bool { self.dials || self.isTesting || self.isDeclined || self.awaitsDial }

    /// To be dialled now, where there is nothing under way: at the start, after an end, after a pause.
    private mutating func begin() -> Purpose? {
        guard !self.isDialling else { return nil }
        self.isDialling = true
        return self.dials ? .data : .probe
    }

    /// The process starts. Also who is dialled shows that it is there:
    ///
    /// 1. A leads. B is restarted after a while, and dials A, with the lower number. C, which is to dial B, has found it gone
    ///    often enough that it waits for up to half a second.
    /// 2. A sees B following, and all nodes in full service. A is killed.
    /// 3. B and C both see that at once; but neither can ask the other for its vote before C dials again.
    public mutating func start() -> Purpose? { self.begin() }

    /// The handshake of a data connection is done, whoever dialled.
    public mutating func linked() {
        self.isLinked = true
        self.isDialling = false
        self.isTesting = false
        self.isDeclined = false
        self.awaitsDial = false
        self.pause = 0
    }

    /// The data connection has ended. Both sides look at once whether anyone is still there.
    public mutating func linkEnded() -> Purpose? {
        self.isLinked = false
        self.isTesting = true
        return self.begin()
    }

    /// - Parameter chance: anything, evenly spread.
    public mutating func dialEnded(_ outcome: Outcome, chance: UInt64) -> Step {
        self.isDialling = false
        var step = Step()
        switch outcome {
        case .answered:
            self.isTesting = false
            self.isDeclined = false
            self.awaitsDial = !self.isLinked
            if self.awaitsDial { step.pause = Self.pauseBetweenProbes }
            return step
        case .declined:
            // Somebody is there.
            self.isTesting = false
            self.isDeclined = true
        case .refused:
            step.isGone = self.isTesting
            self.awaitsDial = false
            self.isTesting = false
        case .unanswered:
            break
        }
        guard !self.isLinked else { return step }
        // While testing whether a peer is gone both sides dial. A time-out proves nothing, so dial again; otherwise only
        // missing heartbeats would show the death.
        guard self.keepsTrying else { return step }
        let longest = self.isDeclined ? Self.pauseWhenDeclined : self.pauses.upperBound
        self.pause = max(self.pauses.lowerBound, min(longest, self.pause * 2))
        step.pause = self.pause + chance % (self.pause + 1)
        return step
    }

    public mutating func pauseOver() -> Purpose? {
        guard !self.isLinked, self.keepsTrying else { return nil }
        return self.begin()
    }

    /// The peer looked whether we are there: so is it, and this is no time to wait. It has proved nothing yet; all it brings
    /// about is one dial of the address that we know. Where there is a connection, the peer gets nothing through it.
    public mutating func wasProbed(now: Instant) -> Purpose? {
        guard self.dials else { return nil }
        if self.isLinked { return self.standsStill(now: now) }
        self.pause = 0
        return self.begin()
    }

    /// Something on the connection has waited for long, while the peer's beats arrive: another connection is tried beside
    /// it, and takes its place if it comes about. (A firewall that forgot the connection drops what belongs to it, without
    /// a word, for as long as the kernel repeats it: a quarter of an hour.)
    public mutating func standsStill(now: Instant) -> Purpose? {
        guard self.isLinked, now >= self.besideNotBefore else { return nil }
        self.besidePause = max(
            Self.pausesBeside.lowerBound, min(Self.pausesBeside.upperBound, self.besidePause * 2))
        self.besideNotBefore = now + self.besidePause
        return self.begin()
    }

    /// What was on the connection has arrived.
    public mutating func moves() { self.besidePause = 0 }

    /// The peer is heard again after a silence, so the way is open. Whatever dial is under way was begun before, and may
    /// wait for its next repetition for a second: the caller gives it up, without an outcome.
    public mutating func heardAgain() -> Purpose? {
        guard !self.isLinked else { return nil }
        self.isDialling = false
        self.pause = 0
        return self.begin()
    }
}
