/// The server of another protocol on this node (PostgreSQL, S3). Its port is open from the start, whether or not such a
/// space exists. All calls are made on the core loop.
package protocol SpaceServer: AnyObject {
    /// What the port is called: in `--NAME-listen`, in the `ready` line, in `cluster start --json`.
    var name: String { get }
    /// Opens the port, and says which one it is; 0 asks for any.
    func start(
        _ gateway: any SpaceGateway, _ spaces: any SpaceDirectory, host: String, port: Int,
        _ done: @escaping (Result<Int, any Error>) -> Void)
    /// Closes the port and all connections.
    func stop()
    /// Another node gives no sign any more, or refuses to be spoken to: whoever waits for it need not.
    func misses(_ node: NodeID)
    /// `SpaceDirectory` may answer otherwise from now on.
    func spacesChanged()
    /// These clients are to be turned away from now on, and no others.
    func outageChanged(_ outage: Outage)
}

extension SpaceServer {
    package func misses(_ node: NodeID) {}
    package func spacesChanged() {}
    package func outageChanged(_ outage: Outage) {}
}

/// The cluster's spaces by name, as far as this node has heard of them. On the core loop.
package protocol SpaceDirectory: AnyObject {
    func group(of name: String, _ kind: SpaceKind) -> GroupID?
    /// Answers once this node has heard of all spaces that there were at this call: one that it does not know may be new, or
    /// the node. False: no majority says so in time.
    func catchUp(_ answer: @escaping (Bool) -> Void)
    /// Sorted.
    func names(of kind: SpaceKind) -> [String]
    func groups(of kind: SpaceKind) -> [(name: String, group: GroupID)]
    /// Answers once the space serves, or with one sentence that says why there is none.
    func create(_ name: String, _ kind: SpaceKind, _ answer: @escaping (Result<GroupID, SpaceRefusal>) -> Void)
    func drop(_ name: String, _ kind: SpaceKind, _ answer: @escaping (SpaceRefusal?) -> Void)
    /// Whether a node answers this one just now.
    func isUp(_ node: NodeID) -> Bool
    /// The catalog says that the group is gone; that it lacks one says nothing.
    func isDropped(_ group: GroupID) -> Bool
    /// Whether the catalog would refuse to drop the space.
    func isProtected(_ group: GroupID) -> Bool
    /// Whether a crash may cut off what the group acknowledges: by its strategy, or by the one that it is changing from.
    func mayLoseWrites(_ group: GroupID) -> Bool
    /// For the service that keeps contents beside the log.
    var contentsView: ContentsView { get }
    /// This node's applied state, which may be behind.
    func appliedState(of group: GroupID) -> (any StateMachine)?
    func contentsChanged(_ progress: ContentsProgress, of group: GroupID)
    func probedChunkPort(of node: NodeID, isOpen: Bool)
    /// Calls `body` when it is a rebuild's turn to fetch so many bytes from the node, or at the limit. It gets a ticket for
    /// `endFetch`.
    func awaitFetch(
        of bytes: Int, from node: NodeID, for group: GroupID, atMost limit: Nanoseconds,
        _ body: @escaping (UInt64) -> Void)
    /// - Parameter isTimed: the bytes have taken from their turn until now.
    func endFetch(_ ticket: UInt64, from node: NodeID, isTimed: Bool)
    /// Calls `body` with whether the condition was met in time: at once, or at the end of a turn. Never after the node's end.
    func when(_ isMet: @escaping () -> Bool, atMost limit: Nanoseconds, _ body: @escaping (Bool) -> Void)
}

extension SpaceDirectory {
    package func isProtected(_ group: GroupID) -> Bool { false }
    package func mayLoseWrites(_ group: GroupID) -> Bool { false }
    package func appliedState(of group: GroupID) -> (any StateMachine)? { nil }
    package func contentsChanged(_ progress: ContentsProgress, of group: GroupID) {}
    package func probedChunkPort(of node: NodeID, isOpen: Bool) {}

    package func groups(of kind: SpaceKind) -> [(name: String, group: GroupID)] {
        self.names(of: kind).compactMap { name in self.group(of: name, kind).map { (name, $0) } }
    }
    package func awaitFetch(
        of bytes: Int, from node: NodeID, for group: GroupID, atMost limit: Nanoseconds,
        _ body: @escaping (UInt64) -> Void
    ) { body(0) }
    package func endFetch(_ ticket: UInt64, from node: NodeID, isTimed: Bool) {}
    /// A directory without turns has nothing to wait for.
    package func when(_ isMet: @escaping () -> Bool, atMost limit: Nanoseconds, _ body: @escaping (Bool) -> Void) {
        body(isMet())
    }
}

/// Why a space is not made or dropped: one sentence, for whoever asked.
package struct SpaceRefusal: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Kind: Sendable {
        /// The cluster does not take it: a name that is taken, one that is none, too many.
        case refused
        /// No majority in time: it may still come to be.
        case notInTime
    }
    package var kind: Kind
    package var description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}
