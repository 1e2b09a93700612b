import Platform

/// What becomes of a transaction that was executed.
package final class Outcome: @unchecked Sendable {
    // @unchecked: read and written under the database's lock.
    enum Result {
        case committed
        /// It never took effect.
        case undone
        /// It never took effect, as no majority could be reached in time.
        case unreachable
        /// It never took effect, for this reason.
        case refused(DatabaseError)
        /// No answer came in time: it may have taken effect.
        case unknown
        /// It never took effect, and never will: it is larger than the log takes.
        case tooLarge
    }

    private(set) var result: Result?
    let isOver = Monitor.Condition()
    let sender: Sender? = Sender.current

    func end(_ result: Result) {
        self.result = result
        self.isOver.signal()
    }
}
