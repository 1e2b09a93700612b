package import Files
import Glibc

/// Why something is not done, as programs hear it.
package struct PosixError: Error, Hashable {
    package var code: Int32

    package init(_ code: Int32) { self.code = code }

    /// Whether the change may have taken effect all the same.
    var isUncertain: Bool { self.code == EIO || self.code == EINTR }
}

/// What became of a commit whose answer was lost.
package enum CommitOutcome {
    case applied(FileDescription)
    case notApplied
    case unknown

    /// Without the session's reply, only the file's tag can tell.
    init(of tag: EntityTag, base: EntityTag?, current: FileDescription?) {
        if let current, current.tag == tag {
            self = .applied(current)
        } else {
            self = current?.tag == base ? .notApplied : .unknown
        }
    }
}

/// The cluster, as a mount sees it.
package protocol MountStore: Sendable {
    /// Returns once a node has answered; asks others where one does not.
    ///
    /// - Parameter contents: to store, with `MountRequest.store`.
    /// - Returns: `isRepeated`: it may have taken effect before this answer, too.
    func carryOut(
        _ request: MountRequest, _ contents: [UInt8]
    ) throws(PosixError) -> (reply: FilesReply, isRepeated: Bool)
    /// Settles a conditional write for which `carryOut` threw: if it has not taken effect, it no longer can.
    func resolve(_ tag: EntityTag) throws(PosixError) -> CommitOutcome
    /// The mount has ended, and with it this lease.
    func end(lease: UInt64?)
}
