import Formats
import Replication

/// Keeps each group's `Landmarks`, tells the peers of them, and says whether a peer's can be of the same history.
final class LandmarkKeeper: CorePart {
    /// The file is written once a second, and less often if that would exceed this rate.
    private static let bytesPerSecond = 64 << 10

    private var nextSave: Instant
    private var hasUnsaved = false
    /// The newest landmarks that each peer has sent on its present connection.
    private var told: [NodeID: LandmarkTable] = [:]

    override init(_ table: GroupTable) {
        self.nextSave = table.now + .seconds(1)
        // A restoration gives up whatever the most advanced logs lack, with an incident of its own.
        let saved = table.configuration.restoration == nil ? table.configuration.landmarks.groups : [:]
        for (id, group) in table.recovered {
            table.recovered[id]?.landmarks = saved[id, default: Landmarks()].held(by: group)
        }
        super.init(table)
    }

    // MARK: Noting

    /// Notes landmarks after a group's turn, but only until the term's opening is recorded. Later ones can wait for
    /// `tick`.
    func follow(_ group: Group) {
        if !group.landmarks.hasOpening(of: group.replica.lastTerm) { self.noteAgreed(in: group) }
    }

    private func noteAgreed(in group: Group) {
        let before = group.landmarks.last
        // A new era may commit entries that the one before had replaced.
        // Only agreed entries are landmarks. Others can be replaced within one history, and would make sound nodes look
        // split.
        guard let end = group.landmark(at: group.replica.agreedIndex), end.index > 0, end != before,
            end.term.era == group.replica.term.era
        else { return }
        let isOpening = !group.landmarks.hasOpening(of: end.term)
        if isOpening { self.noteTerms(in: group, before: end.index) }
        group.landmarks.add(end)
        guard group.landmarks.last != before else { return }
        self.hasUnsaved = true
        // Peers are told only of a term's opening, so that ordinary commits cause no messages.
        guard isOpening else { return }
        let news = HistoryMessage(.landmarks(LandmarkTable([group.id: group.landmarks.newest])))
        for node in self.listeners { self.effects.messages.append((node, .history(news))) }
    }

    /// Adds the entries around each change of term. O(entries since the last landmark).
    private func noteTerms(in group: Group, before end: LogIndex) {
        let base = group.replica.log.baseIndex
        // The leader's snapshot may have taken the place of the opening.
        let ofLeader = group.replica.leader.flatMap { self.told[$0.node]?.groups[group.id] }
        for landmark in ofLeader?.all ?? [] where landmark.index <= base { group.landmarks.add(landmark) }
        for index in stride(from: max(group.landmarks.last?.index ?? 1, base), to: end, by: 1) {
            let earlier = group.replica.term(at: index - min(index, LogIndex(Landmarks.opening)))
            guard earlier != group.replica.term(at: index + 1), let landmark = group.landmark(at: index) else {
                continue
            }
            group.landmarks.add(landmark)
        }
    }

    /// The landmarks of all groups, including those that the catalog has not shown yet.
    private func gather() -> [GroupID: Landmarks] {
        var all = self.table.recovered.mapValues(\.landmarks)
        for group in self.table.groups {
            self.noteAgreed(in: group)
            all[group.id] = group.landmarks
        }
        return all.filter { $0.value.last != nil }
    }

    /// Saves the landmarks from time to time. Nothing waits for the file, because an old one is still true, and only
    /// tells less.
    func tick() {
        guard self.now >= self.nextSave else { return }
        self.nextSave = self.now + .seconds(1)
        for group in self.table.groups { self.noteAgreed(in: group) }
        guard self.hasUnsaved else { return }
        let file = LandmarkTable(self.gather()).file
        self.effects.landmarks = file
        self.hasUnsaved = false
        self.nextSave = self.nextSave + .seconds(UInt64(file.count / Self.bytesPerSecond))
    }

    // MARK: Comparing

    /// The connected peers whose programs compare histories.
    var listeners: [NodeID] {
        self.roster.peers.filter { $0.isConnected && $0.version >= Feature.landmarks.version }.map(\.member.node)
    }

    var greeting: HistoryMessage { HistoryMessage(.greeting(LandmarkTable(self.gather().mapValues(\.newest)))) }

    /// Keeps the landmarks of a peer that does not contradict this node's history.
    func remember(_ table: LandmarkTable, of node: NodeID) {
        self.told[node, default: LandmarkTable()].groups.merge(table.groups) { $1 }
    }

    func forget(_ node: NodeID) { self.told[node] = nil }

    /// The index of a landmark that cannot be of this node's history of the group; nil if all can.
    func contradiction(of theirs: Landmarks, in id: GroupID) -> LogIndex? {
        guard let group = self.table.groups[id] else {
            let own = self.table.recovered[id]?.landmarks ?? Landmarks()
            return theirs.all.first(where: own.contradict)?.index
        }
        self.noteAgreed(in: group)
        guard let end = group.landmarks.last else { return nil }
        return theirs.all.first { landmark in
            if group.landmarks.contradict(landmark) { return true }
            // Beyond its last landmark, this log may have entries that are not agreed. And eras are not compared,
            // because `space recover` gives up agreed entries on purpose.
            guard landmark.index <= end.index, landmark.term.era == end.term.era else { return false }
            return group.landmark(at: landmark.index)?.contradicts(landmark) ?? false
        }?.index
    }

    /// Whether an append would replace entries that were agreed before this run, which the replica does not know.
    ///
    /// Such a sender was deposed, or is of another history. A deposed leader can commit nothing, and another history
    /// reveals itself by its landmarks when it commits. So the append can be dropped in both cases.
    func forbids(_ message: Message, in group: Group) -> Bool {
        guard let end = group.landmarks.last, end.index > group.replica.agreedIndex,
            message.term >= group.replica.term, message.term.era == end.term.era,
            case .append(let append) = message.body
        else { return false }
        return append.entries.contains { entry in
            guard entry.index <= end.index, let term = group.replica.term(at: entry.index) else { return false }
            return term != entry.term
        }
    }
}

extension Group {
    /// The landmark of the entry at `index`, or nil if the log does not know that entry.
    fileprivate func landmark(at index: LogIndex) -> Landmark? {
        guard let term = self.replica.term(at: index), let hash = self.replica.log.hash(at: index) else { return nil }
        return Landmark(index: index, term: term, hash: hash)
    }
}
