package import Replication

/// How those who run SQL at a node reach the group of their database. Callable from any thread; answers come on any. One that
/// is refused as `unknownGroup` is dropped, for good.
package protocol DatabaseLog: Sendable {
    /// False: nothing is ever written.
    var takesWrites: Bool { get }
    /// Takes effect once, or not at all.
    func write(_ command: [UInt8], _ answer: @escaping @Sendable (SpaceAnswer) -> Void)
    /// Reads the group: answered once this node's machine has shown its observer a state no older than this call.
    func catchUp(_ query: [UInt8], _ answer: @escaping @Sendable (SpaceAnswer) -> Void)
    /// Whether one of the conversions that have left a mark in the database is under way, or has succeeded. It waits
    /// for the answer, and false is final for these names.
    func isFrozen(byOneOf stagedNames: [String]) throws(DatabaseError) -> Bool
}

extension DatabaseLog {
    package func isFrozen(byOneOf stagedNames: [String]) throws(DatabaseError) -> Bool { false }
    package var takesWrites: Bool { true }
}
