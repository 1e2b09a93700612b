package import Replication

/// Limits the work that one proxy's servers spend on telling idle sessions' states.
///
/// It counts questions and their answers' sizes. The time until an answer says little about that work, because most of it
/// is spent in the network or in a busy machine's queues.
package struct QuestionBudget: Sendable {
    /// A question takes about 0.8 ms of a server's time, so questions get at most 8% of a core.
    private static let interval = Nanoseconds.milliseconds(10)
    /// After a quiet time, so many questions may be sent at once.
    private static let burst: UInt64 = 50
    /// So much of an answer counts as a further question.
    private static let bytesPerQuestion = 16 << 10

    /// When all that was spent will have been earned again.
    private var evenAt = Instant(nanoseconds: 0)

    package init() {}

    /// Returns whether a question may be sent.
    package mutating func takeQuestion(now: Instant) -> Bool {
        guard self.evenAt - now < Self.burst * Self.interval else { return false }
        self.evenAt = max(self.evenAt, now) + Self.interval
        return true
    }

    /// Makes later questions wait for what a large answer has cost.
    package mutating func settle(answerBytes: Int) {
        self.evenAt = self.evenAt + UInt64(answerBytes / Self.bytesPerQuestion) * Self.interval
    }
}
