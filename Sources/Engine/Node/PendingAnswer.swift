import Replication
import Synchronization

/// The answer to one request of the program itself. The core, a cancellation and the node's end race to give it, and the first wins.
final class PendingAnswer: Sendable {
    private struct State {
        var answer: SpaceAnswer?
        var waiter: CheckedContinuation<SpaceAnswer, Never>?
    }

    /// What is true of the request if nobody waits for its outcome.
    private let ifAbandoned: SpaceAnswer
    private let state = Mutex(State())

    init(ifAbandoned: SpaceAnswer) { self.ifAbandoned = ifAbandoned }

    func give(_ answer: SpaceAnswer) {
        let waiter = self.state.withLock { state in
            state.answer = state.answer ?? answer
            return state.waiter.take()
        }
        waiter?.resume(returning: answer)
    }

    func abandon() { self.give(self.ifAbandoned) }

    /// Called once.
    func wait() async -> SpaceAnswer {
        await withTaskCancellationHandler {
            await withCheckedContinuation { waiter in
                let answer = self.state.withLock { state in
                    if state.answer == nil { state.waiter = waiter }
                    return state.answer
                }
                if let answer { waiter.resume(returning: answer) }
            }
        } onCancel: {
            self.abandon()
        }
    }
}
