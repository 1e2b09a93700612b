import Glibc

package struct TimedOut: Error, CustomStringConvertible {
    package var description: String
}

/// Polls until the condition holds. The deadline is reached only if something is wrong.
package func eventually(
    _ what: String = "a condition", every interval: Duration = .milliseconds(50), file: String = #fileID,
    line: Int = #line, _ condition: () throws -> Bool
) throws {
    let deadline = Deadline(what: "\(what) at \(file):\(line)")
    while try !condition() {
        try deadline.check()
        usleep(UInt32(interval / .microseconds(1)))
    }
}

/// The same, without blocking a thread.
package func eventually(
    _ what: String = "a condition", every interval: Duration = .milliseconds(10), file: String = #fileID,
    line: Int = #line, _ condition: () async throws -> Bool
) async throws {
    let deadline = Deadline(what: "\(what) at \(file):\(line)")
    while try await !condition() {
        try deadline.check()
        try await Task.sleep(for: interval)
    }
}

private struct Deadline {
    let what: String
    let end = ContinuousClock.now + .seconds(60)

    func check() throws {
        guard ContinuousClock.now < self.end else { throw TimedOut(description: "timed out waiting for \(self.what)") }
    }
}
