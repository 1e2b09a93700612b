import Catalog
import DequeModule
import Formats
import Replication

/// A space as a node serves it that keeps no copy, or whose copy does not count yet: an origin without a state.
final class Guest: Entrance {
    var placement: SpacePlacement
    /// The latest term that any node has claimed to lead.
    var term: Term = 0
    /// The leader of `term`, while this guest visits it or is about to.
    var host: NodeID?
    /// The channel to `host`. Requests go there (`servedBy`) only once the host's first report has come.
    var channel: VisitChannel?
    /// The term of the last leader that has served this guest.
    var servedTerm: Term = 0
    /// Up to here all that concerns this node has been heard.
    var heard = LogPosition()
    /// How far the answers to reads may have shown a log that can lose entries. They can overtake the reports.
    var answered = LogPosition()
    var size: StateSize?
    /// The catalog has the space placed from this entry on, if not earlier.
    var catalogIndex: LogIndex = 0
    /// When it last asked who leads, or whether anything is missing.
    var askedAt: Instant?
    /// What this node's clients wait for, and what the host knows of it.
    var watched: Set<[UInt8]> = []
    var toldWatched: Set<[UInt8]>?
    let standIn: (any HostedState)?

    init(id: GroupID, placement: SpacePlacement, machine: any StateMachine, origin: OriginStream) {
        self.placement = placement
        self.standIn = machine as? any HostedState
        super.init(id: id, machine: machine, origin: origin)
    }

    /// Whether the guest lacks a serving host, or some client waits for it.
    var isWaiting: Bool {
        self.servedBy == nil || !self.origin.isEmpty || self.reads.count > 0 || !self.watched.isEmpty
    }

    /// The last entry that this node's clients may have seen, if a change of leader can lose it.
    var shownPosition: LogPosition { max(self.heard, self.answered) }

    var bookmark: Bookmark {
        Bookmark(node: self.origin.node, run: self.origin.run, next: self.origin.firstUnapplied, heard: self.heard)
    }
}
