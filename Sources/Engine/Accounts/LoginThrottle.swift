/// Slows down the guessing of passwords, and never locks a user out.
///
/// A wrong password is answered late. A guesser can avoid that wait by using many connections, and by taking silence for a refusal.
/// So an address that has failed too often waits for every answer, also for the right password.
package struct LoginThrottle: Sendable {
    /// All times are in milliseconds.
    package static let wrongDelay: UInt64 = 100
    package static let suspectDelay: UInt64 = 1000
    package static let window: UInt64 = 10_000
    /// More than one connection can fail in a window, so a single misconfigured client does not slow down its neighbors.
    package static let maxFailures = 128
    package static let maxAddresses = 4096

    private var windowBegan: UInt64 = 0
    private var failures: [String: Int] = [:]
    /// Those that failed too often in the window before.
    private var suspects: Set<String> = []

    package init() {}

    /// Counts a login, and returns how long its answer waits.
    package mutating func delay(for address: String, hasFailed: Bool, now: UInt64) -> UInt64 {
        if now >= self.windowBegan + Self.window {
            let isAdjacent = now < self.windowBegan + 2 * Self.window
            self.suspects = isAdjacent ? Set(self.failures.filter { $0.value >= Self.maxFailures }.keys) : []
            self.windowBegan = now
            self.failures = [:]
        }
        // Addresses beyond the limit share one count.
        let key = self.failures[address] != nil || self.failures.count < Self.maxAddresses ? address : ""
        if hasFailed { self.failures[key, default: 0] += 1 }
        if self.failures[key, default: 0] >= Self.maxFailures || self.suspects.contains(key) {
            return Self.suspectDelay
        }
        return hasFailed ? Self.wrongDelay : 0
    }
}
