import Platform
import Synchronization

/// The replies of several nodes to one question, which threads collect.
final class Replies: Sendable {
    enum Waiting {
        case forAll
        /// Once one node has answered, the others get only a moment.
        case forFirst
        /// Some other node has answered already.
        case briefly
    }

    private struct State {
        var replies: [RedisReply?]
        var deadline: UInt64?
    }

    private let waiting: Waiting
    private let state: Mutex<State>

    private static var endOfGrace: UInt64 { monotonicNow() + UInt64(ClusterView.graceMilliseconds) * 1_000_000 }

    init(count: Int, waiting: Waiting) {
        self.waiting = waiting
        let replies = [RedisReply?](repeating: nil, count: count)
        self.state = Mutex(State(replies: replies, deadline: waiting == .briefly ? Self.endOfGrace : nil))
    }

    func add(_ reply: RedisReply?, at index: Int) {
        let isAnswer = reply != nil && ClusterView.refusal(reply) == nil
        self.state.withLock { state in
            state.replies[index] = reply
            if isAnswer, self.waiting == .forFirst, state.deadline == nil { state.deadline = Self.endOfGrace }
        }
    }

    /// For `Impatience`.
    var objection: String? {
        guard let deadline = self.state.withLock({ $0.deadline }), monotonicNow() >= deadline else { return nil }
        return "another node has answered"
    }

    var all: [RedisReply?] { self.state.withLock { $0.replies } }
}
