import Cache
import NIOCore
import NodeCore
package import Replication

/// A request that the node cannot take yet. Whatever its client sends next waits behind it.
struct PostponedRequest {
    enum Work {
        /// It waits for room in the core's admission queue.
        case queued([UInt8])
        /// These two wait here until the node has started.
        case operation(RequestKind, [UInt8], GroupID)
        case subscriptions(SubscriptionBatch)
    }

    static let loading: StaticString =
        "LOADING NOQUORUM nothing was written: this node has just started, and has nothing to serve yet: `kintsugi status` tells what it waits for"

    var work: Work
    var since = NIODeadline.now()

    var byteCount: Int {
        switch self.work {
        case .queued(let command), .operation(_, let command, _): command.count
        case .subscriptions(let batch): batch.byteCount
        }
    }
}

extension RedisServer {
    /// A node that starts for longer than a request may wait is not worth waiting for.
    var isStarting: Bool { NIODeadline.now() - self.startedAt < self.options.requestTimeout }

    /// The connection's queued request was admitted, or refused.
    package func leftQueue(_ connection: ConnectionID, refusal: Replication.Refusal?) {
        self.connections[connection]?.leftQueue(refusal)
    }

    /// The node may take them by now: to be called when it begins to serve, and with each of its ticks. Not with each turn, as
    /// asking brings the next one. Where many in a row are refused the rest is asked the next time.
    package func askPostponed() {
        guard !self.postponed.isEmpty else { return }
        let connections = self.postponed
        self.postponed = []
        var asked = 0
        while asked < connections.count, self.postponed.count < 64 {
            connections[asked].askPostponed()
            asked += 1
        }
        self.postponed.insert(contentsOf: connections[asked...], at: 0)
    }
}

extension RedisConnection {
    /// Takes it up again later, or refuses it: where it has waited for long enough, or its client sends no more.
    func postponeUntilServing(_ kind: RequestKind, _ command: [UInt8], to space: GroupID, since: NIODeadline?) {
        let since = since ?? .now()
        guard self.server.isStarting, .now() - since < self.server.options.patienceAtStart, !self.intake.isEnded else {
            return self.refuseAsLoading(command)
        }
        self.postpone(PostponedRequest(work: .operation(kind, command, space), since: since))
    }

    private func refuseAsLoading(_ command: [UInt8]) {
        self.beginRefusing()
        self.refuse(PostponedRequest.loading, command)
    }

    func postpone(_ request: PostponedRequest) {
        self.postponed = request
        self.isBlocked = true
        if case .queued = request.work { return }
        self.server.postponed.append(self)
    }

    private func endPostponement() {
        self.postponed = nil
        if case .operation(let purpose, _, _, _)? = self.replies.owed.last { self.isBlocked = purpose != .command }
    }

    fileprivate func leftQueue(_ refusal: Refusal?) {
        guard case .queued(let command)? = self.postponed?.work, !self.isClosing else { return }
        self.endPostponement()
        if let refusal { self.refuse(refusal, command) }
        self.process()
    }

    fileprivate func askPostponed() {
        guard let request = self.postponed, !self.isClosing else { return }
        switch request.work {
        case .queued: return
        case .operation(let kind, let command, let space):
            self.endPostponement()
            self.offer(kind, command, to: space, since: request.since)
        case .subscriptions(let batch):
            self.postponed = nil
            self.server.begin(batch, of: self)
        }
        if self.postponed == nil { self.process() }
    }

    /// The server stops, or the client sends no more. It may have tried another node since, so its request must not run.
    ///
    /// - Returns: whether a request was refused.
    @discardableResult
    func giveUpPostponed() -> Bool {
        guard let request = self.postponed, !self.isClosing else { return false }
        if case .queued = request.work, self.server.backend?.withdraw(self.id) == false { return false }
        self.postponed = nil
        switch request.work {
        case .queued(let command): self.refuse(.busy, command)
        case .operation(_, let command, _): self.refuseAsLoading(command)
        case .subscriptions(let batch): self.end(batch) { _ in self.answer { $0.error(PostponedRequest.loading) } }
        }
        self.process()
        return true
    }
}
