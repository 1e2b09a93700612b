import Archiving
import Locking
import NIOCore
import Node
import Replication
import Synchronization

extension RunningPostgres {
    private final class Answers<Answer: Sendable>: Sendable {
        let state = Mutex<(answers: [Answer], count: Int)>(([], 0))
    }

    func answer(_ questions: [StreamQuestion], _ completion: @escaping ([StreamAnswer]) -> Void) {
        let jobs = questions.compactMap { question in
            self.primary(of: question.stream).map { space in { @Sendable in space.feed.answer(question, of: space) } }
        }
        self.gather(jobs, within: .milliseconds(1500), completion)
    }

    func findEnds(of streams: [StreamID], _ completion: @escaping ([StreamEnd]) -> Void) {
        let jobs = streams.compactMap(self.primary).map { space in { @Sendable in space.feed.flushedEnd(of: space) } }
        self.gather(jobs, within: .milliseconds(200), completion)
    }

    func hold(_ hold: WriteHold) {
        for stream in hold.streams where stream.isWAL {
            self.spaces[stream.group]?.shared.value.gate?.requestHolds.begin(hold.token, for: hold.length)
        }
    }

    func release(_ token: UInt64) -> [StreamID] {
        self.spaces.compactMap { group, space in
            space.shared.value.gate?.requestHolds.release(token) == true ? StreamID(group, isWAL: true) : nil
        }
    }

    /// Nil unless it is at this node.
    private func primary(of stream: StreamID) -> PostgresSpace? {
        self.spaces[stream.group].flatMap { $0.shared.value.gate == nil ? nil : $0 }
    }

    /// Runs each job on a thread of its own, since a space whose disk hangs must not hold up the others.
    private func gather<Answer: Sendable>(
        _ jobs: [@Sendable () -> Answer?], within limit: TimeAmount, _ completion: @escaping ([Answer]) -> Void
    ) {
        guard !jobs.isEmpty else { return completion([]) }
        let answers = Answers<Answer>()
        // Cancelling it ends the wait early.
        let timeout = self.node.context.loop.scheduleTask(in: limit) {}
        timeout.futureResult.assumeIsolated().whenComplete { _ in completion(answers.state.withLock { $0.answers }) }
        for job in jobs {
            self.node.startThread("pg-archive") { [node, count = jobs.count] in
                let answer = job()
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
