import Foundation
import Glibc

/// Waits until the condition holds, for a minute at most.
func until(_ what: String, _ condition: () throws -> Bool) throws {
    let deadline = ContinuousClock.now + .seconds(60)
    while try !condition() {
        guard ContinuousClock.now < deadline else { throw Failure("waited in vain for \(what)") }
        usleep(100_000)
    }
}
