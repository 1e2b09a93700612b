/// Keeps what one replica is doing where a `CrashNote` can be made of it. The core only writes to it.
package protocol ReplicaRecorder: AnyObject {
    /// The state machine is about to run this, until `end`.
    func begin(_ work: MachineWork)
    func end()
    func record(_ reach: Reach)
    /// Of the replica's space.
    func record(name: String)
}

/// Keeps how a node's replay is going where it outlives SIGKILL. The replay is over when the replicas have applied all that
/// earlier runs can have applied.
package protocol ReplayRecorder: AnyObject {
    /// Whether the run before this one ended before its replay was over.
    var wasInterrupted: Bool { get }
    /// The command that is under way, if any. It may wait for the disk.
    func record(_ command: ReplayedCommand?)
    func finish()
}

package struct ReplayedCommand {
    package var group: GroupID
    package var space: String
    package var key: CommandKey
    package var index: LogIndex
    package var name: StaticString

    package init(_ key: CommandKey, named name: StaticString, at index: LogIndex, in group: GroupID, space: String) {
        self.group = group
        self.space = space
        self.key = key
        self.index = index
        self.name = name
    }
}

/// One call of a state machine.
package struct MachineWork {
    package var bytes: UnsafeRawBufferPointer
    package var name: StaticString
    /// 0 unless it is connected to this node.
    package var client: UInt64
    package var index: LogIndex
    /// Nil for a read.
    package var command: CommandKey?

    package init(
        _ bytes: UnsafeRawBufferPointer, named name: StaticString, from client: UInt64, at index: LogIndex,
        as command: CommandKey?
    ) {
        self.bytes = bytes
        self.name = name
        self.client = client
        self.index = index
        self.command = command
    }
}

/// A state machine that can speak of a request without running it.
package protocol DescribingState: AnyObject {
    /// O(1), and without any key or value.
    func name(of request: UnsafeRawBufferPointer, isRead: Bool) -> StaticString
    /// An error in the form of its replies. Nil if it has none for reads.
    func errorReply(_ reason: String, isRead: Bool) -> [UInt8]?
}

extension StateMachine {
    /// Sessions keep it, so it is a part of the replicated state, and never changes.
    package var replyToSkipped: [UInt8] {
        let reason = "nothing was written: this command crashed the replicas, and is in the quarantine"
        return (self as? any DescribingState)?.errorReply(reason, isRead: false) ?? []
    }
}
