import Replication

extension DatabaseMachine: DescribingState {
    package func name(of request: UnsafeRawBufferPointer, isRead: Bool) -> StaticString {
        guard !isRead else { return "view" }
        switch request.first.flatMap({ DatabaseCommand.Action(rawValue: $0 & ~DatabaseCommand.hasStamp) }) {
        case .part, .commit, .commitAndRelease: return "commit"
        case .ask, .release, .keep, .seize: return "write lock"
        case .lock: return "advisory lock"
        case .notify: return "notify"
        case .reserve, .releaseReserved: return "sequence reservation"
        case nil: return "unknown"
        }
    }

    /// Any reply to a read says that the reader's view is current.
    package func errorReply(_ reason: String, isRead: Bool) -> [UInt8]? {
        guard !isRead else { return nil }
        var reply: [UInt8] = []
        DatabaseReply(status: .refused, record: nil).encode(to: &reply)
        return reply
    }
}
