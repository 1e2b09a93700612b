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
        /// The round that will answer the question. Nil until this node's catalog has reached `catalogIndex`.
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
    var catalog = CatalogSeen()
    var diskQuotas: [GroupID: Int] = [:]
    var round: UInt64 = 0
    /// The round that began with this node's start or return; nil while it has not begun.
    var returnRound: UInt64?
    /// The earliest round that each space has not completed.
    var owed: [GroupID: UInt64] = [:]
    var progress: [GroupID: ContentsProgress] = [:]
    /// How many files of chunks were missing at the start. It is reset when their chunks are back.
    var missingFiles = 0
    /// The peers' open questions, at most one from each.
    var questions: [Question] = []
    var inquiries: [NodeID: Inquiry] = [:]
    var tickedAt: Instant?
    /// Whether one of `groups` has applied entries or changed its state since the shell was last told.
    var hasApplied = false
    /// The state for which the shell was last woken, so that it is woken only when that changes.
    var announced: (round: UInt64, voters: LogIndex, reachable: Int, version: UInt16) = (0, 0, 0, 0)
}

/// A node counts only when it holds the chunks that were named before its return. Otherwise:
///
/// 1. Disk 1 is replaced. The node has the log within a second, votes, and is reported `up`.
/// 2. The operator replaces disks 2 and 3 in the same way. No chunk was copied, and all are gone.
///
/// The node begins a *round* when it starts or returns, and when a peer asks. The shell's reconcilers report the rounds that they have
/// completed. Peers ask whenever they see the node return; until it answers they neither promote it nor close its incident.
package final class ContentsWatch: CorePart {
    /// After a longer pause this node may have missed chunks.
    private static let longestContentsPause = Nanoseconds.seconds(1)
    private static let inquiryInterval = Nanoseconds.seconds(1)
    /// A node that is being removed and has been silent for so long is no longer expected to supply chunks.
    private static let leaverTimeout = Nanoseconds.seconds(10)

    private let book: IncidentBook
    private let disks: DiskWatch
    private var chunks = ContentsRecovery()

    init(_ table: GroupTable, book: IncidentBook, disks: DiskWatch) {
        self.book = book
        self.disks = disks
        super.init(table)
    }

    // MARK: The shell

    package var contentsView: ContentsView {
        let (voters, version) = self.agreedNodes
        let expected = self.roster.peers.filter { peer in
            self.roster.isUp(peer.member.node) || !self.roster.register.isLeaving(peer.member.node)
                || self.now - max(peer.lastGood, self.roster.presence.awakeSince) < Self.leaverTimeout
        }
        var view = ContentsView(
            round: self.chunks.round, voters: voters, votersVersion: version,
            reachable: [self.configuration.me] + self.roster.peers.map(\.member).filter { self.roster.isUp($0.node) },
            expected: [self.configuration.me.node] + expected.map(\.member.node),
            agreedVersion: self.table.agreedVersion)
        view.zone = self.configuration.zone
        if let since = self.table.archiveDemand.keepsSince, self.disks.room.isAmple(for: .contents) {
            let age = self.wall.nanoseconds - min(self.wall, since).nanoseconds
            view.unarchivedSince = Instant(nanoseconds: self.now.nanoseconds - min(self.now.nanoseconds, age))
        }
        view.diskQuotas = self.chunks.diskQuotas
        return view
    }

    package func contentsChanged(_ progress: ContentsProgress, of id: GroupID) {
        guard !self.table.hasDropped(id) else { return }
        self.chunks.progress[id] = progress
        if let owed = self.chunks.owed[id], progress.round >= owed {
            // The space may have completed an earlier round than the latest, and then still owes the next one.
            self.chunks.owed[id] = progress.round < self.chunks.round ? progress.round + 1 : nil
        }
    }

    package func contentsMissingAtStart(files: Int) {
        self.chunks.missingFiles = files
        if files > 0 { self.book.contentsRotten() }
    }

    package func contentsProgress(of id: GroupID) -> ContentsProgress? { self.chunks.progress[id] }

    /// The chunks of all spaces, and whether the disk lacks room for them.
    package var contentsProgress: ContentsProgress {
        var sum = ContentsProgress()
        for progress in self.chunks.progress.values {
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
        guard let round = self.chunks.returnRound else { return true }
        if self.chunks.progress[id]?.missing ?? 0 > 0 { return true }
        // A primary that is still appointed may serve the others, and be out of this node's reach alone.
        guard self.table.groups[id]?.servedBy != nil else { return !self.hasCompleted(round, in: id) }
        guard self.owes(round, in: id) else { return false }
        self.effects.marks.reach(.chunksOwedWhileCutOff, if: self.hasCompleted(round, in: id))
        return true
    }

    var lacksContents: Bool { self.chunks.groups.contains { self.lacksContents(of: $0) } }

    /// Whether the space has completed the round. A space that waits for an absent primary cannot be checked, and
    /// counts as complete, so that it does not hold up the others.
    private func hasCompleted(_ round: UInt64, in id: GroupID) -> Bool {
        guard self.owes(round, in: id) else { return true }
        guard let group = self.table.groups[id] else { return false }
        return self.table.isStranded(group)
    }

    private func owes(_ round: UInt64, in id: GroupID) -> Bool {
        guard let earliest = self.chunks.owed[id] else { return false }
        return earliest <= round
    }

    /// Whether a peer has said since its return that it holds the chunks. A peer whose program is too old to be asked
    /// is assumed to hold them.
    package func hasContents(_ node: NodeID) -> Bool {
        guard !self.chunks.groups.isEmpty, let at = self.roster.place(ofPeer: node),
            self.roster.peers[at].version >= Feature.contentInquiries.version
        else { return true }
        guard let inquiry = self.chunks.inquiries[node] else { return false }
        // An answer on an earlier connection says nothing about the chunks that the peer has missed since.
        return inquiry.isAnswered && inquiry.connectedAt == self.roster.peers[at].connectedAt
    }

    /// Whether the node's chunks allow it a vote in the group. Buckets wait for them, and so does the system group,
    /// because chunks are placed on its voters. Caches and databases do not wait.
    func mayVoteByContents(_ node: NodeID, in id: GroupID) -> Bool {
        (id != .system && self.catalog.spaces[id]?.rules.isBucket != true) || self.hasContents(node)
    }

    // MARK: Rounds

    private func announceAppliedContents() {
        guard self.chunks.hasApplied else { return }
        self.chunks.hasApplied = false
        self.effects.events.append(.contentsApplied)
    }

    func superviseContents() {
        self.followFilesSpaces()
        let pause = self.now - (self.chunks.tickedAt ?? self.now)
        self.chunks.tickedAt = self.now
        let isCutOff = !self.chunks.groups.isEmpty && !self.reachesSystemMajority
        if isCutOff || pause > Self.longestContentsPause { self.chunks.returnRound = nil }
        // An older catalog may lack buckets, which the round would then not check.
        if self.chunks.returnRound == nil, !isCutOff, self.table.isCatalogCurrent {
            self.chunks.returnRound = self.beginContentsRound()
        }
        self.answerContentsQuestions()
        let isFull = self.chunks.progress.values.contains(where: \.isDiskFull) || self.disks.stopsGrowth
        self.book.noteRoom(self.disks.room, isFull: isFull)
        if self.chunks.missingFiles > 0, self.chunks.returnRound != nil, !self.lacksContents {
            self.book.repairedRot(bytes: 0, "deleted files of chunks replaced: \(self.chunks.missingFiles)")
            self.chunks.missingFiles = 0
        }
        guard !self.chunks.groups.isEmpty else { return }
        self.inquireAboutContents()
        self.announceAppliedContents()
        let current = (
            self.chunks.round, self.system.replica.committedMembershipIndex, self.chunks.inquiries.count,
            self.table.agreedVersion
        )
        guard current != self.chunks.announced else { return }
        self.chunks.announced = current
        self.effects.events.append(.contentsDue)
    }

    private var reachesSystemMajority: Bool {
        // A disk that replaces a voter's stands in for it: the node has not been cut off.
        Quorum.decides(self.system.replica.membership) { self.roster.isUp($0.node) }
    }

    private func followFilesSpaces() {
        guard self.chunks.catalog != self.table.followed, self.system.hasState else { return }
        self.chunks.catalog = self.table.followed
        let groups = self.table.spaces.filter { $0.rules.isBucket }.map(\.group.id)
        self.chunks.groups = groups
        self.chunks.owed = self.chunks.owed.filter { !self.table.hasDropped($0.key) }
        self.chunks.progress = self.chunks.progress.filter { !self.table.hasDropped($0.key) }
    }

    private func beginContentsRound() -> UInt64 {
        self.chunks.round += 1
        for space in self.table.spaces where space.rules.isBucket && self.chunks.owed[space.group.id] == nil {
            self.chunks.owed[space.group.id] = self.chunks.round
        }
        return self.chunks.round
    }

    func follow(diskQuota: Int?, of id: GroupID) { self.chunks.diskQuotas[id] = diskQuota }

    func forgetQuotas() { self.chunks.diskQuotas = [:] }

    /// Notes whether a bucket has applied anything. It is called at the end of the bucket's turn.
    func noteApplied(in group: Group) {
        let shown = group.isSound ? group.appliedIndex : nil
        if shown != group.shownIndex {
            group.shownIndex = shown
            self.chunks.hasApplied = true
        }
    }

    // MARK: Peers

    private func inquireAboutContents() {
        var inquiries: [NodeID: ContentsRecovery.Inquiry] = [:]
        for peer in self.roster.peers where peer.isConnected && !peer.isSuspected {
            let node = peer.member.node
            var inquiry = ContentsRecovery.Inquiry(connectedAt: peer.connectedAt, ticket: self.now.nanoseconds)
            if let known = self.chunks.inquiries[node], known.connectedAt == peer.connectedAt { inquiry = known }
            if peer.version >= Feature.contentInquiries.version, !inquiry.isAnswered,
                inquiry.askedAt.map({ self.now - $0 >= Self.inquiryInterval }) ?? true
            {
                inquiry.askedAt = self.now
                self.roster.send(
                    .askContents(ticket: inquiry.ticket, catalog: self.system.appliedIndex), of: .system, to: node)
            }
            inquiries[node] = inquiry
        }
        self.chunks.inquiries = inquiries
    }

    func receiveContentsQuestion(_ ticket: UInt64, catalog: LogIndex, from node: NodeID) {
        guard !self.chunks.questions.contains(where: { $0.node == node && $0.ticket == ticket }) else { return }
        self.chunks.questions.removeAll { $0.node == node }
        self.chunks.questions.append(ContentsRecovery.Question(node: node, ticket: ticket, catalogIndex: catalog))
    }

    func receiveContentsAnswer(_ ticket: UInt64, from node: NodeID) {
        if self.chunks.inquiries[node]?.ticket == ticket { self.chunks.inquiries[node]!.isAnswered = true }
    }

    private func answerContentsQuestions() {
        guard !self.chunks.questions.isEmpty, self.system.hasState else { return }
        var unanswered: [ContentsRecovery.Question] = []
        for var question in self.chunks.questions {
            // The round begins only when this node knows all buckets that the asker knows. Otherwise it would vouch for
            // chunks that it has never looked for.
            if question.round == nil, self.system.appliedIndex >= question.catalogIndex {
                question.round = self.beginContentsRound()
            }
            if let round = question.round, self.chunks.owed.keys.allSatisfy({ self.hasCompleted(round, in: $0) }) {
                self.roster.send(.hasContents(ticket: question.ticket), of: .system, to: question.node)
            } else {
                unanswered.append(question)
            }
        }
        self.chunks.questions = unanswered
    }

    /// The newest voters of the system group that are known to be agreed, and a number that grows with each change of them.
    package var agreedNodes: (members: [MemberID], version: UInt64) {
        let system = self.table.wake(.system)!
        return (system.replica.committedMembership.voters.sorted(), system.replica.committedMembershipIndex + 1)
    }

    func checkInvariants() throws(BrokenInvariant) {
        try require(self.chunks.returnRound ?? 0 <= self.chunks.round, "the round of the return has not begun")
        try require(self.chunks.owed.values.allSatisfy { $0 <= self.chunks.round }, "a round is owed before it began")
    }
}
