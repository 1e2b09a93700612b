import Cache
import Replication

/// A client begins to listen, or ends it.
struct SubscriptionChange {
    var kind: ChannelKind
    var begins: Bool
    /// As the client named them; none where it ends with all of the kind.
    var names: [[UInt8]]

    /// The word with which each name is confirmed.
    var verb: StaticString {
        switch (self.kind, self.begins) {
        case (.channel, true): "subscribe"
        case (.channel, false): "unsubscribe"
        case (.pattern, true): "psubscribe"
        case (.pattern, false): "punsubscribe"
        case (.shard, true): "ssubscribe"
        case (.shard, false): "sunsubscribe"
        }
    }
}

/// SUBSCRIBE and related commands that follow one another in a client's input. The log gets their sum, and they take effect
/// together. A batch ends at any other command, and with the input that has been read, which bounds it.
final class SubscriptionBatch {
    enum Step {
        case change(SubscriptionChange)
        /// The reply to a command among them that was refused at once, ready to be sent.
        case refusal([UInt8])
    }

    /// In the order of the requests.
    var steps: [Step] = []
    /// What the client listens to after the batch and did not before, and the reverse. Set by `plan`.
    private(set) var added: Set<Subscription> = []
    private(set) var removed: Set<Subscription> = []
    /// Commands for the log that have yet to be answered, and the error of one that has failed.
    var unanswered = 0
    var failure: [UInt8]?

    var byteCount: Int {
        self.steps.reduce(0) { sum, step in
            switch step {
            case .change(let change): change.names.reduce(sum) { $0 + $1.count }
            case .refusal(let reply): sum + reply.count
            }
        }
    }

    /// Sums the steps up, and gives each command that ends all subscriptions of a kind the names that it will find.
    ///
    /// - Parameter before: what the client listens to, in all spaces.
    func plan(in space: GroupID, after before: Set<Subscription>) {
        self.added = []
        self.removed = []
        for at in self.steps.indices {
            guard case .change(var change) = self.steps[at] else { continue }
            if change.names.isEmpty {
                let current = before.subtracting(self.removed).union(self.added)
                change.names = current.filter { $0.kind == change.kind && $0.space == space }.sorted().map(\.name)
                self.steps[at] = .change(change)
            }
            for name in change.names {
                let subscription = Subscription(space: space, kind: change.kind, name: name)
                switch (listenedBefore: before.contains(subscription), listens: change.begins) {
                case (false, true): self.added.insert(subscription)
                case (false, false): self.added.remove(subscription)
                case (true, true): self.removed.remove(subscription)
                case (true, false): self.removed.insert(subscription)
                }
            }
        }
    }
}
