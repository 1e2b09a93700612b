/// One of a set of words that a later release may extend. An unknown word equals no known one, and is shown and encoded as it came.
package protocol OpenEnum: Codable, Hashable, Sendable, LosslessStringConvertible {
    var text: String { get }
    init(_ text: String)
}

extension OpenEnum {
    package init(from decoder: any Decoder) throws { self.init(try String(from: decoder)) }
    package func encode(to encoder: any Encoder) throws { try self.text.encode(to: encoder) }
    package var description: String { self.text }
}

package struct NodeState: OpenEnum {
    package static let up = Self("up")
    package static let starting = Self("starting")
    package static let recovering = Self("recovering")
    package static let sick = Self("sick")
    package static let cutOff = Self("cut-off")
    // The list of nodes adds these.
    package static let down = Self("down")
    package static let joining = Self("joining")
    package static let draining = Self("draining")
    package static let drained = Self("drained")
    package static let spare = Self("spare")
    // The command line adds these.
    package static let refused = Self("refused")
    package static let unknown = Self("unknown")

    package let text: String
    package init(_ text: String) { self.text = text }
}

/// The other reasons are only shown.
package struct PeerRefusal: OpenEnum {
    package static let otherCluster = Self("it belongs to another cluster")
    package static let recovered = Self("`kintsugi recover` has made it another cluster")

    package let text: String
    package init(_ text: String) { self.text = text }
}

/// Its other faults are only shown.
package struct DiskState: OpenEnum {
    package static let well = Self("well")
    package static let full = Self("disk full")
    package static let stuck = Self("stuck disk")
    package static let readOnly = Self("read-only")
    package static let failed = Self("i/o error")

    package let text: String
    package init(_ text: String) { self.text = text }
}

package struct GroupRole: OpenEnum {
    package static let leader = Self("leader")
    package static let follower = Self("follower")
    package static let candidate = Self("candidate")
    package static let learner = Self("learner")
    package static let primary = Self("primary")
    package static let inSync = Self("in-sync")
    package static let backup = Self("backup")

    package let text: String
    package init(_ text: String) { self.text = text }
}

package struct KindName: OpenEnum {
    package static let cache = Self("cache")
    package static let database = Self("database")
    package static let files = Self("files")
    package static let postgres = Self("postgres")

    package let text: String
    package init(_ text: String) { self.text = text }
}

package struct StrategyName: OpenEnum {
    package static let consensus = Self("consensus")
    package static let inSync = Self("in-sync")
    package static let primaryBackup = Self("primary-backup")

    package let text: String
    package init(_ text: String) { self.text = text }
}

package struct PostgresCopyState: OpenEnum {
    package static let primary = Self("primary")
    package static let standby = Self("standby")
    package static let recovering = Self("recovering")
    package static let damaged = Self("damaged")
    package static let down = Self("down")

    package let text: String
    package init(_ text: String) { self.text = text }
}

package struct ScrubberState: OpenEnum {
    package static let running = Self("running")
    package static let waiting = Self("waiting")
    package static let off = Self("off")
    // The command line and the console add these.
    package static let down = Self("down")
    package static let refused = Self("refused")
    package static let unknown = Self("unknown")

    package let text: String
    package init(_ text: String) { self.text = text }
}

package struct ProgressUnit: OpenEnum {
    package static let bytes = Self("bytes")
    package static let entries = Self("entries")
    package static let chunks = Self("chunks")

    package let text: String
    package init(_ text: String) { self.text = text }
}
