/// How a protocol server reaches the group of a space through its own node, whoever leads. All calls, and all answers, are
/// made on the core loop.
package protocol SpaceGateway: AnyObject {
    /// Answered from this node's applied state, no older than the request. Each call has one answer.
    func read(_ query: [UInt8], in group: GroupID, _ answer: @escaping (SpaceAnswer) -> Void)
    /// Takes effect once, also when the leader dies meanwhile. Writes under way at the same time may take effect in any
    /// order: who needs one waits for the answer.
    func write(_ command: [UInt8], to group: GroupID, _ answer: @escaping (SpaceAnswer) -> Void)
    /// For the ledger: a request has failed for lack of service before it came here.
    func noteRefusal(in group: GroupID)
}

package enum SpaceAnswer: Sendable {
    case reply([UInt8])
    /// Nothing was taken.
    case refused(Refusal)
    /// Nothing was written: no majority could be reached in time. Sending it again is safe.
    case notDone
    /// It may or may not take effect.
    case unknown
}
