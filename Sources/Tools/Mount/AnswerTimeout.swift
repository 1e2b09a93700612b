/// How long a mount waits for a silent node before it asks the next one. It is short, so that a frozen node costs little, and follows
/// recent answers, so that a slow cluster is not flooded with retries.
struct AnswerTimeout {
    static let seconds = 1.0...10.0

    /// The duration of the slowest recent answer; it decays with each answer that follows.
    private var slowest = 0.0

    mutating func answered(after seconds: Double) { self.slowest = max(seconds, self.slowest * 0.9) }

    /// - Parameter timeouts: how many attempts at this request have timed out.
    func seconds(after timeouts: Int) -> Double {
        let first = max(Self.seconds.lowerBound, 2 * self.slowest)
        return min(Self.seconds.upperBound, first * Double(1 << min(timeouts / 2, 4)))
    }
}
