import Archiving
import Locking
import NIOCore
import Node
import Replication
import Synchronization

extension RunningPostgres {
    /// A space whose disk hangs must not hold up the others.
    private static let answerTimeout = TimeAmount.milliseconds(1500)

    private final class Answers: Sendable {
        let state = Mutex<(answers: [StreamAnswer], count: Int)>(([], 0))
    }

    func answer(_ questions: [StreamQuestion], _ completion: @escaping ([StreamAnswer]) -> Void) {
        let led = questions.compactMap { question in
            self.spaces[question.stream.group].flatMap { $0.shared.value.gate == nil ? nil : (question, $0) }
        }
        guard !led.isEmpty else { return completion([]) }
        let answers = Answers()
        let loop = self.node.context.loop
        // Cancelling it ends the wait early.
        let timeout = loop.scheduleTask(in: Self.answerTimeout) {}
        timeout.futureResult.assumeIsolated().whenComplete { _ in completion(answers.state.withLock { $0.answers }) }
        for (question, space) in led {
            self.node.startThread("pg-archive") { [node, count = led.count] in
                let answer = space.feed.answer(question, of: space)
                let isLast = answers.state.withLock { state in
                    if let answer { state.answers.append(answer) }
                    state.count += 1
                    return state.count == count
                }
                if isLast { node.onCoreLoop { _ in timeout.cancel() } }
            }
        }
    }
}
