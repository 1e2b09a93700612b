/// Finds a standby that starts well, but fails whenever it follows a primary, and gets no further.
package struct CrashLoop: Sendable {
    private static let maxFailures = 3

    private var end: WALPosition?
    private var failures = 0

    package init() {}

    package mutating func failedWhileFollowing() { self.failures += 1 }

    /// Returns false if the copy has failed `maxFailures` times from this position, and is to be cloned instead. The
    /// count then begins anew.
    package mutating func mayFollow(from end: WALPosition) -> Bool {
        // A copy that has got further since its last attempt is making progress, so its earlier failures do not count.
        if end != self.end { self.failures = 0 }
        guard self.failures < Self.maxFailures else {
            // With the position forgotten, the next call resets the count, so the clone gets attempts of its own.
            self.end = nil
            return false
        }
        self.end = end
        return true
    }
}
