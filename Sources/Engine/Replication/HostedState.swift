/// A state whose clients need more than replies at a node that keeps no copy of it. There an empty one stands in for it.
package protocol HostedState: AnyObject {
    /// What this node's clients wait for, in the state's own words; nil where that is as at the last call.
    func takeWatched() -> Set<[UInt8]>?
    /// Another node's clients begin to wait for it, or end: notices are given as if they were this node's.
    func watch(_ subject: [UInt8], isWatched: Bool)
    /// The few bytes by which the empty one answers what servers ask without a read. Any bytes may be set.
    var summary: [UInt8] { get set }
    /// Changes when the summary has news that must not wait for the next report.
    var summaryVersion: UInt64 { get }
    /// Keys, or what it has in their place.
    var count: Int { get }
    /// The log has gone back while this command was under way. The indexes that it names may now be those of other entries.
    func forgetIndexes(in command: UnsafeMutableRawBufferPointer)
}
