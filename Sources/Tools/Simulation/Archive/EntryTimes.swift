import Archiving
import Formats
import NodeCore
import Replication

/// When the entries of the archived groups entered a log, and when they were first committed. A write is sent before the former,
/// and acknowledged after the latter.
struct EntryTimes {
    private var appended: [Hash128: Nanoseconds] = [:]
    private var committed: [Hash128: Nanoseconds] = [:]

    /// After each turn.
    mutating func note(_ view: ReplicaInspection, of group: GroupID, in core: NodeCore, now: Nanoseconds) {
        func stamp(_ times: inout [Hash128: Nanoseconds], upTo last: LogIndex) {
            for index in stride(from: last, to: view.base, by: -1) {
                guard let hash = core.entryHash(group, at: index), times[hash] == nil else { return }
                times[hash] = now
            }
        }
        stamp(&self.appended, upTo: view.last)
        stamp(&self.committed, upTo: view.commit)
    }

    /// Whether a client may have heard of the one entry's success before it sent the other's command.
    func mayHaveCaused(_ cause: Entry, _ effect: Entry) -> Bool {
        guard let committed = self.committed[cause.hash], let appended = self.appended[effect.hash] else {
            return false
        }
        return committed < appended
    }
}
