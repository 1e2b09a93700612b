package import Replication

/// The way of one S3 request through the proxy: where it is sent and with which note, and when it is given up.
///
/// It sees no bytes. The shell asks for the `next` step whenever no attempt is under way, and reports how each attempt ends.
package struct S3Delivery<Node: Equatable> {
    package enum Kind {
        case read
        /// With an idle lane of its bucket, if there is one.
        case change(BucketAddress, OpenLane?)
    }

    package enum Step: Equatable {
        /// With `open`, the client's request is not sent, but only its host and path.
        case send(ProxyNote, to: Node)
        case wait
        case giveUp(Ending)
    }

    package enum Ending: Equatable {
        /// The request has no effect.
        case notDone
        /// It may take effect, but at most once.
        case unknown
        /// The client has a part of the answer, and its connection has to be closed.
        case cutOff
    }

    /// What becomes of a node's answer.
    package enum Reception: Equatable {
        case pass
        /// Its body goes on where the client's has stopped.
        case passBody
        case discard
    }

    private enum Stage {
        case opening(BucketAddress)
        case asking(S3Ticket?)
        /// The client has the answer's head, and so many bytes of its body.
        case answering(DownloadMark?, offset: UInt64)
    }

    /// Without a serving node, a request is held so long.
    package static var defaultPatience: Nanoseconds { .seconds(30) }
    /// After so many nodes have failed with a request under way, it goes to no other node. It may be what crashes them.
    private static var maxSuspects: Int { 2 }
    private static var firstPause: Nanoseconds { .milliseconds(10) }
    private static var longestPause: Nanoseconds { .milliseconds(320) }

    /// To be given back to the pool when the request is over.
    package private(set) var lane: OpenLane?
    /// Nil for a read.
    private let address: BucketAddress?
    private let patience: Nanoseconds
    private var stage: Stage
    private var ending: Ending?
    private var mayHaveRun = false
    private var hasCreated = false
    private var hasWholeBody = true

    /// Of the attempt that is under way.
    private var node: Node?
    private var failedNode: Node?
    private var suspects: [(node: Node, failedAt: Instant)] = []
    /// Nil while the request makes progress.
    private var heldSince: Instant?
    private var pause: Nanoseconds = 0
    private var nextAttemptAt = Instant(nanoseconds: 0)

    package init(_ kind: Kind, patience: Nanoseconds = Self.defaultPatience) {
        self.patience = patience
        switch kind {
        case .read:
            self.address = nil
            self.stage = .asking(nil)
        case .change(let address, var lane):
            self.address = address
            self.stage = lane == nil ? .opening(address) : .asking(lane?.nextTicket())
            self.lane = lane
        }
    }

    // MARK: Attempts

    /// - Parameter choose: gives the node to try after the one that has failed, or the best one after nil.
    package mutating func next(now: Instant, choose: (_ after: Node?) -> Node, isWell: (Node) -> Bool) -> Step {
        if let ending { return .giveUp(ending) }
        guard !self.isOverdue(now: now), self.hasWholeBody else { return .giveUp(self.honestEnding) }
        guard now >= self.nextAttemptAt else { return .wait }
        self.suspects.removeAll { now - $0.failedAt > Self.defaultPatience }
        let node = self.sparingOthers(choose(self.failedNode), isWell: isWell)
        self.node = node
        switch self.stage {
        case .opening: return .send(.open, to: node)
        case .asking(let ticket): return .send(ticket.map(ProxyNote.change) ?? .plain, to: node)
        case .answering(let mark?, let offset): return .send(.resume(mark, offset: offset), to: node)
        case .answering(nil, _): return .giveUp(.cutOff)
        }
    }

    /// An attempt at a node that does not serve has to be ended once this holds.
    package func isOverdue(now: Instant) -> Bool { self.heldSince.map { now - $0 >= self.patience } ?? false }

    private func sparingOthers(_ chosen: Node, isWell: (Node) -> Bool) -> Node {
        let suspects = self.suspects.map(\.node)
        guard suspects.count >= Self.maxSuspects, !suspects.contains(chosen) else { return chosen }
        let inTurn = suspects.filter { $0 != self.failedNode } + suspects.filter { $0 == self.failedNode }
        return inTurn.first(where: isWell) ?? inTurn[0]
    }

    private var honestEnding: Ending {
        if case .answering = self.stage { return .cutOff }
        return self.mayHaveRun || self.hasCreated ? .unknown : .notDone
    }

    // MARK: Events

    /// A part of the request's body was sent and not kept, so there can be no further attempt.
    package mutating func dropBody() { self.hasWholeBody = false }

    /// The node has failed, or was left, before the end of its answer.
    ///
    /// - Parameter wasConnected: false if nothing can have reached it.
    package mutating func linkEnded(wasConnected: Bool, now: Instant) {
        guard let node else { return }
        switch self.stage {
        case .opening: break
        case .asking, .answering: if wasConnected { self.suspect(node, now: now) }
        }
        self.fail(mayHaveRun: wasConnected, now: now)
    }

    /// Called with the whole answer, or with its head if it is a download or too large to be kept.
    package mutating func answered(_ note: NodeNote?, now: Instant) -> Reception {
        switch (self.stage, note) {
        case (_, .unavailable(let mayHaveRun)): self.fail(mayHaveRun: mayHaveRun, now: now)
        case (.opening(let address), .lane(let lane, let isNamedByHost)):
            self.enter(OpenLane(lane, at: address, isNamedByHost: isNamedByHost))
        case (.opening, _):
            // The node takes no tickets, or not from this proxy. It will tell the client if it refuses the request too.
            self.stage = .asking(nil)
            if self.hasCreated { self.ending = .unknown }
        case (.asking(.some), .stale), (.asking(.some), .created):
            self.hasCreated = self.hasCreated || note == .created
            self.leaveLane(now: now)
        case (.asking, .download(let mark)):
            self.stage = .answering(mark, offset: 0)
            return .pass
        case (.asking, _):
            self.stage = .answering(nil, offset: 0)
            return .pass
        case (.answering(_, let offset), _):
            if note == .resumed(offset: offset) { return .passBody }
            self.ending = .cutOff
        }
        self.node = nil
        return .discard
    }

    /// So many more bytes of the answer's body have gone to the client.
    package mutating func passed(bytes count: Int) {
        guard case .answering(let mark, let offset) = self.stage, count > 0 else { return }
        self.stage = .answering(mark, offset: offset + UInt64(count))
        self.noteProgress()
    }

    /// A node has taken bytes of the request's body, or given bytes of the answer's, that none had before.
    package mutating func noteProgress() {
        self.heldSince = nil
        self.pause = 0
    }

    // MARK: Consequences

    private mutating func enter(_ lane: OpenLane) {
        var lane = lane
        var ticket = lane.nextTicket()
        ticket.finishesCreation = self.hasCreated
        self.lane = lane
        self.stage = .asking(ticket)
    }

    private mutating func leaveLane(now: Instant) {
        guard let address else { return }
        self.lane = nil
        self.mayHaveRun = false
        self.stage = .opening(address)
        self.holdBack(now: now)
    }

    private mutating func fail(mayHaveRun: Bool, now: Instant) {
        self.failedNode = self.node.take()
        self.holdBack(now: now)
        switch self.stage {
        case .opening: break
        case .answering(let mark, _): if mark == nil { self.ending = .cutOff }
        case .asking(var ticket):
            guard mayHaveRun, self.address != nil else { return }
            self.mayHaveRun = true
            ticket?.attempt += 1
            self.stage = .asking(ticket)
            if ticket == nil { self.ending = .unknown }
        }
    }

    /// The first further attempt follows at once.
    private mutating func holdBack(now: Instant) {
        self.heldSince = self.heldSince ?? now
        self.nextAttemptAt = now + self.pause
        self.pause = min(max(2 * self.pause, Self.firstPause), Self.longestPause)
    }

    private mutating func suspect(_ node: Node, now: Instant) {
        self.suspects.removeAll { $0.node == node }
        self.suspects.append((node, now))
    }
}
