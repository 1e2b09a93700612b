package import Archiving
import Catalog
import Formats
package import Replication

/// What the continuous archive asks of a node.
package struct ArchiveDemand: Equatable, Sendable {
    /// Changes from this time on may not be archived yet, so their entries and chunks are kept. Nil without an archive.
    package var keepsSince: WallTime?
    /// Another site has recovered from the archive. This cluster serves no client any more.
    package var isFenced: Bool

    package init(keepsSince: WallTime? = nil, isFenced: Bool = false) {
        self.keepsSince = keepsSince
        self.isFenced = isFenced
    }

    /// Whether the entry must be kept for the archive. The caller asks from the newest entry backwards, and stops at
    /// the first that may go. An entry that may have inherited its time is always kept, because that time proves
    /// nothing:
    ///
    /// 1. A group is idle, and the archive complete up to now.
    /// 2. A new leader's first entry has the time of the last write. A checkpoint would drop it, and leave a gap.
    func keeps(_ entry: Entry) -> Bool {
        self.keepsSince.map { entry.time >= $0 || entry.mayInheritTime } ?? false
    }
}

extension Entry {
    /// Whether a replica makes such entries by itself, with the time of the entry before. They change no client's data.
    package var mayInheritTime: Bool { self.kind == .empty || self.kind == .membership }
}

/// Gives the archive's uploader what one node has. It changes nothing, and wakes no group.
package struct ArchiveFeed {
    /// An idle leader vouches for the time up to this long ago at most, in case it has just been replaced.
    private static let idleMargin = Nanoseconds.milliseconds(500)

    private let core: NodeCore

    package init(_ core: NodeCore) { self.core = core }

    package var founding: Founding {
        let configuration = self.core.configuration
        return Founding(
            cluster: configuration.cluster, strategy: configuration.strategy, founders: configuration.founders)
    }

    /// The streams to archive, or nil while the catalog is being loaded. A space that a restore is building appears
    /// only at its swap.
    package func sources(followed: [StreamID]) -> SourceList? {
        guard self.core.system.hasState else { return nil }
        let spaces = Dictionary(grouping: self.core.table.spaces, by: \.parent)
        let skipped = Dictionary(
            grouping: self.core.catalog.crashes.cases.filter(\.isSkipped).map(\.command), by: \.group)
        var sources = [Source(.system, of: .system, named: Source.systemName, kind: nil, parts: 1)]
        for first in self.core.table.spaces where !first.isHidden && !first.isStaged {
            let parts = spaces[first.parent] ?? []
            let streams = first.rules.isSupervised ? [false, true] : [false]
            for part in parts {
                for isWAL in streams {
                    var source = Source(
                        StreamID(part.group.id, isWAL: isWAL), of: first.parent, named: first.name,
                        kind: first.kind, parts: parts.count * streams.count)
                    source.slots = part.shard?.slots
                    source.skips = skipped[part.group.id]?.map(\.key) ?? []
                    sources.append(source)
                }
            }
        }
        return SourceList(sources, dropped: followed.filter { self.core.table.hasDropped($0.group) })
    }

    /// Answers questions until `ArchiveRequest.replyBytes` are used, and leaves the rest unanswered.
    package func answers(to questions: [StreamQuestion], ofLeader: Bool) -> [StreamAnswer] {
        var answers: [StreamAnswer] = []
        var room = ArchiveRequest.replyBytes
        for question in questions where room > 0 && !question.stream.isWAL {
            guard let group = self.core.table.groups[question.stream.group], self.leads(group) || !ofLeader,
                let answer = self.answer(question, from: group, room: room)
            else { continue }
            room -= answer.stretch?.body.count ?? 0
            answers.append(answer)
        }
        return answers
    }

    /// The ends of those logs that this node leads beyond doubt.
    package func ends(of streams: [StreamID]) -> [StreamEnd] {
        streams.compactMap { stream in
            guard !stream.isWAL, let group = self.core.table.groups[stream.group], self.leadsBeyondDoubt(group) else {
                return nil
            }
            return StreamEnd(of: stream, index: group.replica.lastIndex, term: group.replica.term)
        }
    }

    private func leadsBeyondDoubt(_ group: Group) -> Bool {
        // An appointed primary is confirmed by the system group, so that is the group whose majority must be in reach.
        let decider = group.replica.strategy.isAppointed ? self.core.system : group
        return self.leads(group) && self.core.table.canDecide(decider) && !self.wasFrozen
    }

    /// A new leader knows how far the log is committed only once it has committed in its own term.
    private func leads(_ group: Group) -> Bool { group.isLeader && group.replica.hasCommittedInTerm }

    /// Answers only up to the agreed index, because under `primary-backup` a failover may truncate committed entries.
    private func answer(_ question: StreamQuestion, from group: Group, room: Int) -> StreamAnswer? {
        let agreed = group.replica.agreedIndex
        guard let after = question.after else {
            guard self.leads(group), let hash = group.replica.log.hash(at: agreed) else { return nil }
            let end = StreamPosition(index: agreed, hash: hash)
            return .stretch(self.stretch(of: group, after: end, room: 0))
        }
        guard after.index <= agreed else {
            // After a restart, a replica may have what follows without knowing yet that it is agreed.
            if group.replica.log.hash(at: after.index) == after.hash {
                return .stretch(Stretch(of: question.stream, at: after, until: WallTime(nanoseconds: 0)))
            }
            // A leader has every entry that was ever agreed, unless the disks went back.
            return self.leads(group) ? .lacking(question.stream) : nil
        }
        // A hole is being filled from the peers.
        guard group.replica.log.hole(at: after.index) == nil else { return nil }
        // Another hash means that the archive has another history, which these entries do not continue.
        guard group.replica.log.hash(at: after.index) == after.hash else { return .lacking(question.stream) }
        return .stretch(self.stretch(of: group, after: after, room: room))
    }

    private func stretch(of group: Group, after: StreamPosition, room: Int) -> Stretch {
        var stretch = Stretch(of: StreamID(group.id), at: after, until: WallTime(nanoseconds: 0))
        let end = self.lastToArchive(of: group)
        while stretch.to.index < end, stretch.body.count < room,
            group.replica.log.hole(at: stretch.to.index + 1) == nil
        {
            stretch.append(group.replica.entry(at: stretch.to.index + 1))
        }
        if let present = self.present(of: group, after: stretch.to.index) {
            stretch.until = max(stretch.until, present)
        }
        // A restore checks its state against this digest, so only one that a majority has confirmed is given.
        if let mark = group.checkpoint.durable, group.checkpoint.standing == .confirmed {
            stretch.confirmed = group.digests[self.core.configuration.me, mark.index].map(ConfirmedState.init)
        }
        return stretch
    }

    /// The last index that may be archived. A command that crashes the replicas would crash a restore too, so it is
    /// held back until it has run, or is listed as skipped.
    private func lastToArchive(of group: Group) -> LogIndex {
        guard group.crashGuard != nil else { return group.replica.agreedIndex }
        let undecided = self.core.catalog.crashes.cases.filter {
            $0.command.group == group.id && $0.maySkip && !$0.isSkipped
        }
        return undecided.reduce(min(group.replica.agreedIndex, group.appliedIndex)) { min($0, $1.command.index &- 1) }
    }

    /// Whether this node is paused or has only just woken. The others may have chosen a new leader meanwhile, of which
    /// it has yet to hear.
    private var wasFrozen: Bool {
        self.core.roster.presence.isPaused(now: self.core.now)
            || self.core.now - self.core.roster.presence.awakeSince < Self.idleMargin
    }

    /// For how long the group may have had another leader without this node's knowledge; nil if there is no telling.
    /// The margin alone would not do, because the node may have stood still for most of it, in several short pauses.
    private var doubt: Nanoseconds? {
        // The nodes ask the catalog only once it has the archive's first report.
        guard self.core.archive.keepsSince != nil else { return Self.idleMargin }
        return self.core.confirmer.informedUntil.map { max(self.core.now - $0, Self.idleMargin) }
    }

    /// A time that no change after `index` can precede. Only a leader can know it.
    private func present(of group: Group, after index: LogIndex) -> WallTime? {
        guard self.leadsBeyondDoubt(group), let doubt = self.doubt else { return nil }
        let now = self.core.table.time(of: group).nanoseconds
        let present = WallTime(nanoseconds: now - min(now, doubt))
        guard index < group.replica.lastIndex else { return present }
        guard group.replica.log.hole(at: index + 1) == nil else { return nil }
        return min(present, group.replica.entry(at: index + 1).time)
    }
}
