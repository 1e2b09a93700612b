package import Replication

/// Limits the time that one proxy's servers spend on telling idle sessions' states. A question counts from when it is sent until
/// it is answered.
package struct QuestionBudget: Sendable {
    /// Questions get a twentieth of the time.
    private static let share: UInt64 = 20
    /// After a quiet time, so much may be spent at once.
    private static let burst = Nanoseconds.milliseconds(250)
    /// What a question is charged in advance. So only so many can be sent before the first is answered.
    private static let deposit = Nanoseconds.milliseconds(5)
    /// A longer question has waited, and not worked.
    private static let maxCost = Nanoseconds.milliseconds(100)

    /// When all that was spent will have been earned again.
    private var evenAt = Instant(nanoseconds: 0)

    package init() {}

    /// Returns whether a question may be sent.
    package mutating func takeDeposit(now: Instant) -> Bool {
        guard self.evenAt - now < Self.burst * Self.share else { return false }
        self.evenAt = max(self.evenAt, now) + Self.deposit * Self.share
        return true
    }

    /// Replaces a deposit by the time that its question has taken.
    package mutating func settle(_ duration: Nanoseconds) {
        let charged = self.evenAt + min(duration, Self.maxCost) * Self.share
        self.evenAt = Instant(nanoseconds: charged.nanoseconds - min(charged.nanoseconds, Self.deposit * Self.share))
    }
}
