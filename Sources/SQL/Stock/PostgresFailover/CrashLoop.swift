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
        if end != self.end { self.failures = 0 }
        self.end = self.failures < Self.maxFailures ? end : nil
        return self.end != nil
    }
}
