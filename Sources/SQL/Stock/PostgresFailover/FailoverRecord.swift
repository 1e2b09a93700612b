package import AdminAPI
package import Replication

/// All that the nodes agree on about one space of kind `postgres`, and the place to begin reading this module.
///
/// ## Model
///
/// Each copy of such a space is a stock PostgreSQL server. Its data travels as WAL, and not through a log of ours. The space's
/// group replicates only this record (`FailoverMachine`), which changes by `FailoverCommand`s. At each node a `Supervisor`
/// compares the record with the local copy, and says what to do next. At the primary, `Primacy` says which replies may leave.
/// The module does no I/O, so the same decisions run against the model in `PostgresSimulation`.
///
/// A term has at most one primary. It begins with *fencing*: the copies stop receiving WAL, and report where theirs ends, which
/// makes them *witnesses*. One of them is promoted, and serves once a quorum has a record of the new term (`Phase`).
///
/// ## Invariants
///
/// The numbers are those of the rules in docs/decisions/0045-stock-postgresql.md, which the comments of this module cite.
/// Decision 0053 adds the rules for damaged and hung copies.
///
/// 1. A primary is appointed only when so many members are fenced that the others cannot acknowledge for the old one.
/// 2. The witness with the greatest timeline and position is promoted, so it has every commit that a quorum had.
/// 3. A term's number is its timeline, so two histories never share a timeline.
/// 4. Every server starts as a standby. Otherwise a crash could make a commit visible that only one disk has.
/// 5. A reply waits until a quorum has the WAL that it may depend on. Under primary-backup, the quorum may lag by a limit.
/// 6. A reply also waits until the group has confirmed the term, so a deposed primary returns no old value.
/// 7. A quorum changes jointly: replies wait for both, and the new one is recorded once it has all earlier commits.
/// 8. A copy that is being rebuilt is no witness. The last primary's own report suffices without any other.
///
/// The record is stored as JSON, so the names of its fields and cases are part of the format.
package struct FailoverRecord: Codable, Equatable, Sendable {
    /// Each term goes through these in order, or ends early.
    package enum Phase: String, Codable, Sendable {
        /// The copies stop receiving WAL, and report where theirs ends.
        case fencing
        case promoting
        /// The primary waits until a quorum has the first record of its timeline.
        case gathering
        case serving
    }

    package struct Service: Codable, Equatable, Sendable {
        package var primary: Int
        package var term: Int
    }

    /// WAL that a failover has given up, and that clients may have heard of.
    package struct Loss: Codable, Equatable, Sendable {
        package var ended: Service
        package var nextTerm: Int
        package var maxBytes: LSN
        /// The size of the loss. Nil until it is measured, usually when the old primary returns.
        package var bytes: LSN?
        /// From version 8 on: what a copy has found of the lost WAL.
        package var surplus: Surplus?
        /// True if no copy has the lost WAL any more.
        package var isUntraceable: Bool?
        /// From version 9 on: replies are known to have covered this much. A copy that shows less cannot count the loss.
        package var minBytes: LSN?

        /// WAL without a client's commit is no loss.
        package var lostBytes: LSN? { self.surplus?.commits == 0 ? 0 : self.bytes }
    }

    /// How a term that served has ended.
    package struct Ending: Codable, Equatable, Sendable {
        package var service: Service
        package var nextTerm: Int
        /// Too few of the witnesses had run throughout to rule out damage.
        package var isDoubtful: Bool
    }

    /// How many earlier timelines the record remembers. Each failover adds one, so the record would otherwise grow
    /// without end. A copy that is more timelines behind is cloned, because its fork is no longer known.
    package static let maxAncestors = 64
    /// WAL beyond a fork is counted for this many failovers. The oldest are forgotten.
    package static let maxLosses = 1000
    /// If a standby's replay is further behind, `status` names the standby, and `transfer` refuses it.
    private static let toleratedReplayLag: LSN = 64 << 20

    /// Counts the commands that took effect.
    package var revision = 0
    /// Nil until the space is set up.
    package var specification: Specification?
    package var nodes: [Int: CopyReport] = [:]
    /// The nodes that are to have a copy.
    package var holders: [Int] = []
    package var quorum = CommitQuorum(members: [], size: 1)
    /// Counts changes of `term`, `holders` and `quorum`, and withdrawals. The commands `place` and `count` name the
    /// epoch that they were planned in, and do nothing in any other.
    package var epoch = 0

    /// The term is also the number of its timeline, which is therefore given out only once (rule 3). Terms begin at 2,
    /// because `initdb` takes timeline 1.
    package var term = 2
    package var phase = Phase.fencing
    /// The node that was appointed last. While fencing, that is the primary of an earlier term.
    package var primary = 0
    /// Where the WAL of each witness of this term ends, by node.
    package var fenced: [Int: WALPosition] = [:]
    /// Where each earlier timeline of the primary's history ends, oldest first.
    package var ancestors: [WALPosition] = []
    /// The primary is to stop cleanly, in favor of this node.
    package var successor: Int?
    /// The last term that served clients, with its primary. Nil if the space has never served.
    package var lastService: Service?
    package var losses: [Loss] = []

    // From version 8 on. Until then these are nil, so that older nodes store the same bytes.

    /// Set by the first entry that knows `Feature.sickPostgres`.
    package var knowsSickness: Bool?
    /// While fencing: the witnesses that have run throughout (rule 9).
    package var continuous: [Int]?
    /// A quorum has had the WAL up to here (rule 10).
    package var acknowledged: WALPosition?
    /// How the latest terms that served have ended, at most `maxAncestors` of them.
    package var endings: [Ending]?
    package var conditions: [Int: Condition]?
    /// The node whose copy the operator wants cloned again.
    package var rebuilding: Int?
    /// The last term that began with the operator's `recover`.
    package var recoveredIn: Int?

    // From version 9 on.

    package var upgrade: PostgresUpgrade?
    /// Under `primary-backup`: the primary has had the WAL up to here, and clients may have heard of it.
    package var exposed: WALPosition?

    package init() {}

    package var hasPrimary: Bool { self.phase == .gathering || self.phase == .serving }

    /// The strategy in effect. It follows the specification only with the next change of the quorum.
    package var strategy: Strategy {
        if let specification, specification.quorum(of: self.quorum.members) == self.quorum {
            return specification.strategy
        }
        if self.quorum.lag > 0 { return .primaryBackup }
        // A single witness suffices exactly if every member must have each commit.
        return self.quorum.witnesses == 1 ? .inSync : .consensus
    }

    /// Whether the node must keep its copy. The primary is named separately, because one that was appointed from
    /// outside the quorum is a member only once it serves.
    package func keeps(_ node: Int) -> Bool {
        let isAppointed = node == self.primary && self.phase != .fencing
        return self.holders.contains(node) || self.quorum.members.contains(node) || isAppointed
    }

    /// Whether a copy whose WAL ends at `end` has nothing that the primary lacks, and so can follow it without a
    /// rewind.
    package func continues(_ end: WALPosition) -> Bool {
        if end.timeline == self.term { return true }
        // A timeline without a known fork is no part of the primary's history.
        guard let fork = self.fork(of: end.timeline) else { return false }
        return end.lsn <= fork
    }

    package func fork(of timeline: Int) -> LSN? { self.ancestors.first { $0.timeline == timeline }?.lsn }

    /// Whether the node's copy is sound, current and counted, if the node is up.
    package func isInService(_ node: Int) -> Bool {
        guard let report = self.nodes[node], self.quorum.members.contains(node) else { return false }
        return report.term == self.term && !report.isDamaged && !self.condition(of: node).isHung
    }

    /// Whether a copy is away, being cloned or catching up. Every other copy then keeps WAL for it, because any of them
    /// may become the primary from which it fetches that WAL.
    package func awaitsCopy(available: [Int]) -> Bool {
        self.holders.contains { !self.isInService($0) || !available.contains($0) }
    }

    package func condition(of node: Int) -> Condition { self.conditions?[node] ?? Condition() }

    /// The standbys that could take over, the best first: by their room, then their slots, and then their replay. Among
    /// equals, the one that restarted last comes first, because a rolling restart will not stop it again.
    package func successors(in surroundings: Surroundings) -> [Int] {
        let standbys = self.holders.filter {
            $0 != self.primary && self.isInService($0) && surroundings.available.contains($0)
        }
        func rank(_ node: Int) -> (Int, LSN, Int, Int) {
            let recency = surroundings.restarted.firstIndex(of: node) ?? .max
            return (self.slots(missingAt: node).count, self.replayBacklog(of: node) ?? 0, recency, node)
        }
        let ranked = standbys.sorted { rank($0) < rank($1) }
        return [Room.ample, .tight, .scarce].flatMap { room in ranked.filter { self.condition(of: $0).room == room } }
    }

    /// Whether a handover to this standby would gain nothing by waiting. Standbys copy only failover slots.
    package func isReadyToLead(_ node: Int, hasFailoverSlots: Bool) -> Bool {
        let awaitsSlots = hasFailoverSlots && !self.slots(missingAt: node).isEmpty
        return !awaitsSlots && self.replayBacklog(of: node) == nil
    }

    /// The primary's logical slots that a handover to this standby would lose.
    package func slots(missingAt node: Int) -> [String] {
        (self.nodes[self.primary]?.slots ?? []).filter { self.nodes[node]?.slots?.contains($0) != true }
    }

    /// The bytes of WAL that a standby has yet to replay, if they are enough to delay a failover.
    package func replayBacklog(of node: Int) -> LSN? {
        guard self.hasPrimary, let lag = self.nodes[self.primary]?.lags?[node]?.replay else { return nil }
        return lag >= Self.toleratedReplayLag ? lag : nil
    }

    /// The reason why the node's copy cannot be cloned again now, or nil if it can. The other copies must be able to
    /// commit meanwhile.
    package func objection(toRebuilding node: Int, available: [Int]) -> String? {
        guard self.upgradeUnderWay == nil else { return "an upgrade is under way" }
        guard self.holders.contains(node) else { return "node \(node) keeps no copy" }
        guard available.contains(node) else { return "node \(node) is down" }
        if let other = self.rebuilding, other != node, self.holders.contains(other) {
            return "the copy of node \(other) is being rebuilt"
        }
        let others = self.holders.count { $0 != node && self.isInService($0) && available.contains($0) }
        let needed = self.specification?.needed(of: self.holders.count) ?? 1
        guard self.phase == .serving, others >= needed else {
            return
                "a commit needs \(needed) copies, and \(self.phase == .serving ? others : 0) of the others are in service"
        }
        return nil
    }

    /// The last term that may lack WAL that a whole quorum had. Change streams rely on such WAL, so the primary drops
    /// its logical slots when this value changes.
    package var lastBreak: Int? {
        (self.losses.filter { $0.isUntraceable == true }.map(\.nextTerm) + [self.recoveredIn].compactMap { $0 }).max()
    }

    /// The nodes that should hold the copies. New copies go to other zones. An existing copy moves only to a less
    /// crowded zone, and not while any holder is away.
    package func placement(of specification: Specification, in surroundings: Surroundings) -> [Int] {
        // A node without this major version of PostgreSQL could not start a copy.
        let candidates = surroundings.eligible.filter {
            self.holders.contains($0) || self.nodes[$0]?.versions.contains(specification.version) == true
        }
        let bytes = self.nodes[self.primary]?.bytes ?? 0
        let isWhole = self.holders.allSatisfy(surroundings.available.contains)
        var chosen: [Int] = []
        var rest = candidates
        func rank(_ node: Int) -> PlacementRank {
            let isNew = !self.holders.contains(node)
            let isFull = isNew && surroundings.full.contains(node)
            let hasRoom = (surroundings.room[node] ?? -1) >= 2 * bytes
            let mayReplace = isWhole && !isFull && hasRoom
            let claim: PlacementRank.Claim
            if node == self.primary {
                claim = .primary
            } else if isNew && !mayReplace {
                // Such a node may fill a vacant place, but pushes out no existing copy.
                claim = .lastResort
            } else {
                claim = .ordinary
            }
            return PlacementRank(
                claim: claim, isAway: isFull || !surroundings.available.contains(node),
                crowding: surroundings.zone(of: node).crowding(beside: chosen.map(surroundings.zone)), isNew: isNew)
        }
        while chosen.count < specification.copies, let best = rest.indices.min(by: { rank(rest[$0]) < rank(rest[$1]) })
        {
            chosen.append(rest.remove(at: best))
        }
        return chosen.sorted()
    }
}

/// A node's claim to a copy. The node with the lowest rank gets the next one.
private struct PlacementRank: Comparable {
    enum Claim: Comparable {
        case primary, ordinary, lastResort
    }

    var claim: Claim
    var isAway: Bool
    var crowding: Int
    var isNew: Bool

    static func < (a: Self, b: Self) -> Bool {
        if a.claim != b.claim { return a.claim < b.claim }
        if a.isAway != b.isAway { return b.isAway }
        if a.crowding != b.crowding { return a.crowding < b.crowding }
        return !a.isNew && b.isNew
    }
}
