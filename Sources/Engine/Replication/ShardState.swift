/// One shard of a cache. All shards have the same *definitions*: functions and settings. The first shard orders their
/// changes, and the others adopt its result as a whole (docs/decisions/0060-shards-tracking-and-field-expiry.md).
///
/// The reply to a command or query that has failed begins with `-`.
package protocol ShardState: AnyObject {
    /// Grows with each change; 0 before the first. Of two shards, the one with the higher version is right.
    var definitionsVersion: UInt64 { get }
    /// Answered with the command that makes another shard adopt this one's definitions, unless it has later ones.
    var definitionsQuery: [UInt8] { get }
    /// Makes a change of the definitions a command for the first shard.
    ///
    /// - Parameters:
    ///   - version: the highest that any shard is known to have. A first shard that has lost it refuses the change.
    ///   - isRepeatable: a change that has been made already succeeds.
    func command(ordering change: [UInt8], after version: UInt64, isRepeatable: Bool) -> [UInt8]
}
