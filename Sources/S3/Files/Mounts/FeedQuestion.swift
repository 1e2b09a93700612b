/// What a mount wants to know beside the changes. Each has one reply among the findings.
package enum FeedWant: Hashable, Sendable {
    /// As `InodeQuery.status`. A small file whose number is not `contentsUnless` comes as an object, with its pieces.
    case status(InodeAddress, byName: Bool, contentsUnless: UInt64? = nil)
    /// As `InodeQuery.find`.
    case name(directory: UInt64, [UInt8])
    /// One page, as `InodeQuery.directory`.
    case listing(directory: UInt64, after: [UInt8])
    /// The directories that lead to this one now, as entries without files.
    case place(InodeAddress)
    /// Done, unless the lease has ended.
    case lease(UInt64)

    /// Of a file that comes with its status.
    package static let maxContentBytes: UInt64 = 64 << 10

    package var isListing: Bool { if case .listing = self { true } else { false } }
}

package struct FeedQuestion: Hashable, Sendable {
    /// Nil for a mount's first question.
    package var after: FeedPosition?
    /// At most one is a listing.
    package var wants: [FeedWant]

    /// A mount asks for at most this many names in one question, of which one may be a listing. A larger question is
    /// refused.
    package static let maxWants = 32
}

/// All of it is read from one state.
package struct FeedAnswer: Hashable, Sendable {
    package var position: FeedPosition
    /// The last ones before `position`. There is a gap if they do not reach back to where the mount is.
    package var changes: [FeedChange]
    /// What the mount may report as seen: see `OpenFiles`.
    package var mark: UInt64
    package var findings: [FilesReply]
}

extension InodeCommand {
    /// What the kernel asks about after this change.
    package var wants: [FeedWant] {
        switch self {
        case .create(let key, _, _, _, _, let directory), .link(_, let key, let directory):
            Self.statusOfDirectory(of: key, directory) + Self.name(key, in: directory)
        case .unlink(let key, let directory): Self.statusOfDirectory(of: key, directory)
        case .rename(let key, let newKey, _, let directory, let newDirectory):
            (directory == newDirectory ? [] : Self.statusOfDirectory(of: key, directory))
                + Self.statusOfDirectory(of: newKey, newDirectory) + Self.name(newKey, in: newDirectory)
        case .patch(let patch) where patch.address.key.last == NameTree.slash: [.status(patch.address, byName: true)]
        case .patch(let patch): Self.name(patch.address.key, in: patch.address.route.map { $0.last ?? NameTree.root })
        case .describeRoot: [.status(InodeAddress(NameTree.root, key: []), byName: true)]
        case .beginLease, .beginReportingLease, .renewLease, .report, .endLease, .open, .release, .lock: []
        case .keepLocks, .resumeLease: []
        }
    }

    private static func statusOfDirectory(of key: [UInt8], _ directory: UInt64?) -> [FeedWant] {
        guard let directory, let name = NameTree.names(in: key).last else { return [] }
        return [.status(InodeAddress(directory, key: Array(key[..<name.startIndex])), byName: true)]
    }

    private static func name(_ key: [UInt8], in directory: UInt64?) -> [FeedWant] {
        guard let directory, let name = NameTree.names(in: key).last else { return [] }
        return [.name(directory: directory, Array(name.last == NameTree.slash ? name.dropLast() : name))]
    }
}
