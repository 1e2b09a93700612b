import Replication
internal import Replication

/// The commands by which a node keeps a space's placement and writers up to date.
extension ChunkReconciler {
    mutating func chores(
        _ header: ChunkPage, _ view: ContentsView, _ writer: ChunkWriter, _ disk: some ChunkInventory, _ now: Instant
    ) -> [Step] {
        let placement = header.placement
        var steps: [Step] = []
        if let command = placement.change(toward: view) { steps.append(.send(command)) }
        if let own = header.holders.first(where: { $0.member == self.me && $0.run == self.run }),
            own.writer == writer.number
        {
            if writer.settled > own.settled {
                steps.append(.send(.settle(node: self.me.node.rawValue, writer: own.writer, below: writer.settled)))
            }
        } else if view.agreedVersion >= Feature.mountSessions.version
            || (placement.members + view.voters).contains(self.me)
        {
            steps.append(.claim)
        }
        let reported = placement.spread?.sites[self.me.node]
        var site = placement.spread.map { _ in ChunkSite(zone: view.zone, megabytes: disk.megabytes) }
        site?.maxSlots = self.maxSlots ?? reported?.maxSlots ?? SlotTable.count
        if let site, reported?.isClose(to: site) != true {
            // Before `whole`, so that no move is done that was planned without this node's zone.
            steps.append(.send(.locate(self.me.node, site)))
        } else if self.isWhole(for: placement), placement.next.contains(self.me), !placement.whole.contains(self.me) {
            steps.append(.send(.whole(self.me, version: placement.version)))
        }
        steps += self.commandsForAbsentWriters(header, view, now).map { .send($0) }
        if header.isReleasing { steps.append(.send(.release)) }
        return steps
    }

    /// A writer regularly reports which of its numbers are settled. The others do that for one that is away. Otherwise:
    ///
    /// 1. Objects fill the disks through node 1, which dies before it has settled their numbers.
    /// 2. They are deleted. The others cannot tell that no entry will name these chunks again, and make no room.
    ///
    /// If the writer was only cut off, the state refuses what it had in progress and accepts what it writes afterwards.
    private mutating func commandsForAbsentWriters(
        _ header: ChunkPage, _ view: ContentsView, _ now: Instant
    ) -> [FilesCommand] {
        var commands: [FilesCommand] = []
        var awaySince: [UInt32: Instant] = [:]
        for holder in header.holders where !view.reachable.contains(where: { $0.node == holder.member.node }) {
            let since = self.awaySince[holder.writer] ?? now
            let isDue = now - since >= self.timing.absence
            awaySince[holder.writer] = isDue ? now : since
            guard isDue else { continue }
            let node = holder.member.node.rawValue
            if view.agreedVersion >= Feature.mountSessions.version, !header.placement.members.contains(holder.member) {
                commands.append(.dismiss(node: node, writer: holder.writer))
            } else if let last = self.comparer.lastAwaitingName(of: holder.writer), last >= holder.settled, last < .max
            {
                commands.append(.settle(node: node, writer: holder.writer, below: last + 1))
            }
        }
        self.awaySince = awaySince
        return commands
    }
}
