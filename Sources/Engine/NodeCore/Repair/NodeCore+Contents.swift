import Catalog
import Formats
package import Replication

/// What a node knows about the chunks of files, which lie beside the log: whether it holds them, and whether its peers do.
struct ContentsRecovery {
    /// A peer wants to hear when this node holds everything that is named now.
    struct Question {
        var node: NodeID
        var ticket: UInt64
        /// The asker had applied the catalog up to here, so it knows no spaces of later entries.
        var catalogIndex: LogIndex
        /// Nil until this node's catalog is as far.
        var round: UInt64?
    }

    /// The question to a peer, since it last returned.
    struct Inquiry {
        var connectedAt: Instant
        var ticket: UInt64
        var askedAt: Instant?
        var isAnswered = false
    }

    /// The spaces of files, and the catalog that they were taken from.
    var groups: [GroupID] = []
    var catalog = NodeCore.CatalogSeen()
    var diskQuotas: [GroupID: Int] = [:]
    var round: UInt64 = 0
    /// The round that began with this node's start or return; nil while it has not begun.
    var returnRound: UInt64?
    /// The earliest round that each space has not completed.
    var owed: [GroupID: UInt64] = [:]
    var progress: [GroupID: ContentsProgress] = [:]
    var fullDisk = FullDiskEpisode()
    /// Files of chunks that the start missed, until their chunks are back.
    var missingFiles = 0
    /// At most one of each peer.
    var questions: [Question] = []
    var inquiries: [NodeID: Inquiry] = [:]
    var tickedAt: Instant?
    /// Whether one of `groups` has applied entries or changed its state since the shell was last told.
    var hasApplied = false
    /// Of the view that the shell was last woken for.
    var announced: (round: UInt64, voters: LogIndex, reachable: Int, version: UInt16) = (0, 0, 0, 0)
}

/// A node counts only when it holds the chunks that were named before its return. Otherwise:
///
/// 1. Disk 1 is replaced. The node has the log within a second, votes, and is reported `up`.
/// 2. The operator replaces disks 2 and 3 in the same way. No chunk was copied, and all are gone.
///
/// The node begins a *round* when it starts or returns, and when a peer asks. The shell's reconcilers report the rounds that they have
/// completed. Peers ask whenever they see the node return; until it answers they neither promote it nor close its incident.
extension NodeCore {
    /// After a longer pause this node may have missed chunks.
    private static let longestContentsPause = Nanoseconds.seconds(1)
    private static let inquiryInterval = Nanoseconds.seconds(1)
    /// A node that is being removed and has been silent for so long is no longer expected to supply chunks.
    private static let leaverTimeout = Nanoseconds.seconds(10)

    // MARK: The shell

    package var contentsView: ContentsView {
        let (voters, version) = self.agreedNodes
        let expected = self.peers.filter { peer in
            self.isUp(peer.member.node) || !self.register.isLeaving(peer.member.node)
                || self.now - max(peer.lastGood, self.presence.awakeSince) < Self.leaverTimeout
        }
        var view = ContentsView(
            round: self.contents.round, voters: voters, votersVersion: version,
            reachable: [self.configuration.me] + self.peers.map(\.member).filter { self.isUp($0.node) },
            expected: [self.configuration.me.node] + expected.map(\.member.node), agreedVersion: self.agreedVersion)
        view.zone = self.configuration.zone
        if let since = self.archive.keepsSince, self.room.isAmple(for: .contents) {
            let age = self.wall.nanoseconds - min(self.wall, since).nanoseconds
            view.unarchivedSince = Instant(nanoseconds: self.now.nanoseconds - min(self.now.nanoseconds, age))
        }
        view.diskQuotas = self.contents.diskQuotas
        return view
    }

    /// Unlike `machine(of:)`, it does not wake the group. Nil if the state is in doubt.
    package func appliedState(of id: GroupID) -> (any StateMachine)? {
        self.groups[id].flatMap { $0.hasState && $0.isSound ? $0.machine : nil }
    }

    package func contentsChanged(_ progress: ContentsProgress, of id: GroupID) {
        guard !self.hasDropped(id) else { return }
        self.contents.progress[id] = progress
        if let owed = self.contents.owed[id], progress.round >= owed {
            self.contents.owed[id] = progress.round < self.contents.round ? progress.round + 1 : nil
        }
    }

    package func contentsMissingAtStart(files: Int) {
        self.contents.missingFiles = files
        if files > 0 { self.contentsRotten() }
    }

    package func contentsProgress(of id: GroupID) -> ContentsProgress? { self.contents.progress[id] }

    /// The chunks of all spaces, and whether the disk lacks room for them.
    package var contentsProgress: ContentsProgress {
        var sum = ContentsProgress()
        for progress in self.contents.progress.values {
            sum.missing += progress.missing
            sum.total += progress.total
            sum.lost += progress.lost
            sum.isDiskFull = sum.isDiskFull || progress.isDiskFull
        }
        return sum
    }

    // MARK: Judgements

    /// Whether this node is known to lack chunks of the space, or has not checked since its return.
    func lacksContents(of id: GroupID) -> Bool {
        guard self.catalog.spaces[id]?.rules.isBucket == true else { return false }
        guard let round = self.contents.returnRound else { return true }
        if self.contents.progress[id]?.missing ?? 0 > 0 { return true }
        // A primary that is still appointed may serve the others, and be out of this node's reach alone.
        return self.groups[id]?.servedBy == nil ? !self.hasCompleted(round, in: id) : self.owes(round, in: id)
    }

    var lacksContents: Bool { self.contents.groups.contains { self.lacksContents(of: $0) } }

    /// A space that waits for an absent primary cannot be checked, and does not hold up the others.
    private func hasCompleted(_ round: UInt64, in id: GroupID) -> Bool {
        !self.owes(round, in: id) || self.groups[id].map { self.isStranded($0) } ?? false
    }

    private func owes(_ round: UInt64, in id: GroupID) -> Bool { self.contents.owed[id] ?? .max <= round }

    /// Whether a peer has said since its return that it holds the chunks. One that is too old to be asked is believed.
    package func hasContents(_ node: NodeID) -> Bool {
        guard !self.contents.groups.isEmpty, let at = self.place(ofPeer: node),
            self.peers[at].version >= Feature.contentInquiries.version
        else { return true }
        return self.contents.inquiries[node].map { $0.isAnswered && $0.connectedAt == self.peers[at].connectedAt }
            ?? false
    }

    /// Chunks follow the voters of the system group. Caches and databases do not wait for them.
    func mayVoteByContents(_ node: NodeID, in id: GroupID) -> Bool {
        (id != .system && self.catalog.spaces[id]?.rules.isBucket != true) || self.hasContents(node)
    }

    // MARK: Rounds

    private func announceAppliedContents() {
        guard self.contents.hasApplied else { return }
        self.contents.hasApplied = false
        self.effects.events.append(.contentsApplied)
    }

    func superviseContents() {
        self.followFilesSpaces()
        let pause = self.now - (self.contents.tickedAt ?? self.now)
        self.contents.tickedAt = self.now
        let isCutOff = !self.contents.groups.isEmpty && !self.reachesSystemMajority
        if isCutOff || pause > Self.longestContentsPause { self.contents.returnRound = nil }
        if self.contents.returnRound == nil, !isCutOff, self.isCatalogCurrent {
            self.contents.returnRound = self.beginContentsRound()
        }
        self.answerContentsQuestions()
        self.noteRoomForContents()
        if self.contents.missingFiles > 0, self.contents.returnRound != nil, !self.lacksContents {
            self.repairedRot(bytes: 0, "deleted files of chunks replaced: \(self.contents.missingFiles)")
            self.contents.missingFiles = 0
        }
        guard !self.contents.groups.isEmpty else { return }
        self.inquireAboutContents()
        self.announceAppliedContents()
        let current = (
            self.contents.round, self.system.replica.committedMembershipIndex, self.contents.inquiries.count,
            self.agreedVersion
        )
        guard current != self.contents.announced else { return }
        self.contents.announced = current
        self.effects.events.append(.contentsDue)
    }

    private var reachesSystemMajority: Bool {
        // A disk that replaces a voter's stands in for it: the node has not been cut off.
        Quorum.decides(self.system.replica.membership) { self.isUp($0.node) }
    }

    private func followFilesSpaces() {
        guard self.contents.catalog != self.followed, self.system.hasState else { return }
        self.contents.catalog = self.followed
        let groups = self.spaces.filter { $0.rules.isBucket }.map(\.group.id)
        self.contents.groups = groups
        self.contents.owed = self.contents.owed.filter { !self.hasDropped($0.key) }
        self.contents.progress = self.contents.progress.filter { !self.hasDropped($0.key) }
    }

    private func beginContentsRound() -> UInt64 {
        self.contents.round += 1
        for space in self.spaces where space.rules.isBucket && self.contents.owed[space.group.id] == nil {
            self.contents.owed[space.group.id] = self.contents.round
        }
        return self.contents.round
    }

    /// Whether this node's disk is too full for one of the spaces to grow. A supervisor reports on its own.
    var stopsGrowth: Bool {
        self.room.isShort(for: .contents)
            && self.spaces.contains { space in
                !space.rules.isSupervised && self.groups[space.group.id] != nil
                    && self.room.isShort(for: space.rules.diskUse)
            }
    }

    private func noteRoomForContents() {
        let isFull = self.contents.progress.values.contains(where: \.isDiskFull) || self.stopsGrowth
        if self.contents.fullDisk.hasEnded(isFull: isFull, room: self.room, now: self.now) {
            self.incidents.repairedAll(.diskFull, now: self.now)
        }
        guard isFull else { return }
        self.incidents.damaged(.diskFull, run: self.configuration.run, window: 0, now: self.now, wall: self.wall)
    }

    // MARK: Peers

    private func inquireAboutContents() {
        var inquiries: [NodeID: ContentsRecovery.Inquiry] = [:]
        for peer in self.peers where peer.isConnected && !peer.isSuspected {
            let node = peer.member.node
            var inquiry = ContentsRecovery.Inquiry(connectedAt: peer.connectedAt, ticket: self.now.nanoseconds)
            if let known = self.contents.inquiries[node], known.connectedAt == peer.connectedAt { inquiry = known }
            if peer.version >= Feature.contentInquiries.version, !inquiry.isAnswered,
                inquiry.askedAt.map({ self.now - $0 >= Self.inquiryInterval }) ?? true
            {
                inquiry.askedAt = self.now
                self.send(
                    .askContents(ticket: inquiry.ticket, catalog: self.system.appliedIndex), of: .system, to: node)
            }
            inquiries[node] = inquiry
        }
        self.contents.inquiries = inquiries
    }

    func receiveContentsQuestion(_ ticket: UInt64, catalog: LogIndex, from node: NodeID) {
        guard !self.contents.questions.contains(where: { $0.node == node && $0.ticket == ticket }) else { return }
        self.contents.questions.removeAll { $0.node == node }
        self.contents.questions.append(ContentsRecovery.Question(node: node, ticket: ticket, catalogIndex: catalog))
    }

    func receiveContentsAnswer(_ ticket: UInt64, from node: NodeID) {
        if self.contents.inquiries[node]?.ticket == ticket { self.contents.inquiries[node]!.isAnswered = true }
    }

    private func answerContentsQuestions() {
        guard !self.contents.questions.isEmpty, self.system.hasState else { return }
        var unanswered: [ContentsRecovery.Question] = []
        for var question in self.contents.questions {
            if question.round == nil, self.system.appliedIndex >= question.catalogIndex {
                question.round = self.beginContentsRound()
            }
            if let round = question.round, self.contents.owed.keys.allSatisfy({ self.hasCompleted(round, in: $0) }) {
                self.send(.hasContents(ticket: question.ticket), of: .system, to: question.node)
            } else {
                unanswered.append(question)
            }
        }
        self.contents.questions = unanswered
    }
}
