import Cache
import NIOCore
import Replication

/// What the node cannot take in yet: it has just started and has nothing to serve from, as many requests are under way as may
/// be, or its log is full until a snapshot is written. It waits, for as long as a request may, and what its client sends after
/// it waits with it.
struct PostponedRequest {
    enum Work {
        case operation(OperationKind, [UInt8], GroupID)
        case subscription(SubscriptionChange)
    }

    enum Reason {
        case start, busy, logFull

        /// What the client hears where it waits in vain.
        var text: StaticString {
            switch self {
            case .start:
                "LOADING NOQUORUM nothing was written: this node has just started, and has nothing to serve yet: `kintsugi status` tells what it waits for"
            case .busy: "BUSY too many requests are under way: try again"
            case .logFull: "BUSY nothing was written: the log is full until a snapshot can be written; try again"
            }
        }
    }

    var work: Work
    var reason: Reason
    var since = NIODeadline.now()

    var byteCount: Int {
        switch self.work {
        case .operation(_, let command, _): command.count
        case .subscription(let change): change.names.reduce(0) { $0 + $1.count }
        }
    }
}

extension RedisServer {
    /// A node that starts for longer than a request may wait is not worth waiting for.
    var isStarting: Bool { NIODeadline.now() - self.startedAt < self.options.requestTimeout }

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
    func postpone(
        _ kind: OperationKind, _ command: [UInt8], to space: GroupID, _ reason: PostponedRequest.Reason,
        since: NIODeadline?
    ) {
        let (now, options) = (NIODeadline.now(), self.server.options)
        let waited = now - (since ?? now)
        let isInTime =
            reason == .start
            ? self.server.isStarting && waited < options.patienceAtStart : waited < options.requestTimeout
        guard isInTime, !self.isInputEnded else { return self.refuse(reason, command) }
        self.postpone(
            PostponedRequest(work: .operation(kind, command, space), reason: reason, since: since ?? now))
    }

    private func refuse(_ reason: PostponedRequest.Reason, _ command: [UInt8]) {
        if reason == .start { self.beginRefusing() }
        self.refuse(reason.text, command)
    }

    func postpone(_ request: PostponedRequest) {
        self.postponed = request
        self.isBlocked = true
        self.server.postponed.append(self)
    }

    fileprivate func askPostponed() {
        guard let request = self.postponed, !self.isClosing else { return }
        self.postponed = nil
        switch request.work {
        case .operation(let kind, let command, let space):
            if case .operation(let purpose, _, _, _)? = self.owed.last { self.isBlocked = purpose != .command }
            self.offer(kind, command, to: space, since: request.since)
        case .subscription(let change):
            self.server.change(change, of: self)
        }
        if self.postponed == nil { self.process() }
    }

    /// The server ends, or the client sends no more. It may have given up, and asked another node since: what it asked for is not
    /// done.
    func giveUpPostponed() {
        guard let request = self.postponed else { return }
        self.postponed = nil
        switch request.work {
        case .operation(_, let command, _): self.refuse(request.reason, command)
        case .subscription: self.end { $0.error(request.reason.text) }
        }
        self.process()
    }
}
