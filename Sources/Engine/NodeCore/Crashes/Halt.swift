import Catalog
import Replication

/// A replica applies nothing further, and serves nobody. It keeps its log and its vote.
struct Halt {
    enum Reason: Equatable {
        /// The next command may crash the node.
        case before(CrashLedger.Command)
        /// The next entry skips a command that this state has run.
        case missedSkip
    }

    let reason: Reason
    var askedForStateAt: Instant?
    var isBooked = false
    var retryPause = RetryPause()

    var command: CrashLedger.Command? { if case .before(let command) = self.reason { command } else { nil } }
}

extension Group {
    /// The least index of a snapshot that lets a halted replica go on. A snapshot from between a command and its skip
    /// entry does not do: it has the command's effect, and would replace what may be the only state that lacks it.
    var indexPastHalt: LogIndex? {
        guard let halt else { return nil }
        if let command = halt.command, let skip = self.skipEntry(of: command.key) { return skip }
        return self.appliedIndex + 1
    }
}
