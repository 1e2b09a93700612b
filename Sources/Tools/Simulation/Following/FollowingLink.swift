import Files
import Replication

/// A simulated mount's way to the nodes, with its cache: what `NodeStore` and `FeedFollower` are to a real one.
final class FollowingLink {
    private unowned let world: FollowingWorld
    private(set) var cache = NameCache()
    private(set) var mark: UInt64 = 0
    var pausedUntil: Nanoseconds = 0
    private var session: MountSession
    private var node = 0

    init(_ world: FollowingWorld, _ session: MountSession) {
        self.world = world
        self.session = session
    }

    func after(_ delay: Nanoseconds, _ body: @escaping () throws -> Void) {
        self.world.after(delay) {
            if self.world.now < self.pausedUntil {
                self.after(self.pausedUntil - self.world.now, body)
            } else {
                try body()
            }
        }
    }

    func ask(_ wants: [FeedWant], _ done: @escaping ([FilesReply]) throws -> Void) {
        let inquiry = self.cache.inquiry(for: wants, at: self.world.now)
        self.retry { node in
            guard !node.isCutOff || self.world.bug == .answersWithoutReadIndex else { return nil }
            if !node.isCutOff { self.world.catchUp(node) }
            return try node.ask(.changes(inquiry.question))
        } done: { reply in
            guard case .followed(let answer, _) = reply else { throw FollowingViolation.noProgress }
            self.take(answer, to: inquiry)
            try done(answer.findings)
        }
    }

    /// Full disks answer with `limitReached`.
    func send(_ command: InodeCommand, under lease: UInt64, _ done: @escaping (FilesReply) throws -> Void) {
        let inquiry = self.cache.inquiry(for: command.wants, at: self.world.now)
        let ticket = self.session.begin()
        self.retry { node in
            guard !node.isCutOff else { return nil }
            guard let reply = try self.world.submit(.numbered(ticket, .leased(lease, command))) else {
                return .refused(.limitReached)
            }
            self.world.catchUp(node)
            if case .refused = reply { return reply }
            return node.machine.answerAfterChange(inquiry.question).map { .followed($0, reply) } ?? reply
        } done: { reply in
            self.session.end(ticket)
            guard case .followed(let answer, let inner) = reply else {
                if self.world.bug != .forgetsOwnChange { self.cache.distrust() }
                return try done(reply)
            }
            self.take(answer, to: inquiry)
            try done(inner)
        }
    }

    private func take(_ answer: FeedAnswer, to inquiry: NameCache.Inquiry) {
        self.mark = answer.mark
        if self.cache.take(self.distorted(answer), to: inquiry) == .everything { self.world.report.gaps += 1 }
    }

    /// The answer as a mount with the planted bug understands it.
    private func distorted(_ real: FeedAnswer) -> FeedAnswer {
        guard let known = self.cache.position else { return real }
        var answer = real
        let nothing = FeedChange(directory: 0)
        switch self.world.bug {
        case .storesOvertakenAnswers where known.origin == answer.position.origin:
            answer.position.count = max(answer.position.count, known.count)
        case .ignoresWrapping where known.origin == answer.position.origin && known.count < answer.position.count:
            let lost = Int(answer.position.count - known.count) - answer.changes.count
            answer.changes = Array(repeating: nothing, count: max(0, lost)) + answer.changes
        case .ignoresOrigins where known.origin != answer.position.origin: answer.position = known
        case .missesChangesByS3:
            answer.changes = answer.changes.map { self.world.inodesByMounts.contains($0.inode) ? $0 : nothing }
        default: break
        }
        return answer
    }

    /// An attempt may be slow in either direction, or stay unanswered. The next goes to another node.
    private func retry(
        _ request: @escaping (FollowingNode) throws -> FilesReply?, done: @escaping (FilesReply) throws -> Void
    ) {
        var isOver = false
        let node = self.node
        self.world.after(self.delay()) {
            guard let reply = try request(self.world.nodes[node]) else { return }
            self.after(self.delay()) {
                guard !isOver else { return }
                isOver = true
                try done(reply)
            }
        }
        self.after(.seconds(1)) {
            guard !isOver else { return }
            isOver = true
            if self.node == node { self.node = (node + 1) % self.world.nodes.count }
            self.retry(request, done: done)
        }
    }

    private func delay() -> Nanoseconds {
        let isSlow = !self.world.isHealed && self.world.random.chance(1, in: 12)
        return 1 + self.world.random.below(.milliseconds(isSlow ? 1050 : 10))
    }
}
