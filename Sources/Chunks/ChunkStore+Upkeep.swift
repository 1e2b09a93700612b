import Files
import NIOCore
package import Replication

/// This node comes to have all that its spaces name, and nothing else: chunks that it missed while it was away, or lost with its
/// disk, or that rotted, are fetched; those that nothing names any more, or ever will, go. One comparison does all of it.
extension ChunkStore {
    private static let pageChunks = 2000
    private static let copiesAtOnce = 4

    func keepUp() async {
        // An idle cluster is left in peace.
        var pause = Duration.seconds(1)
        while !Task.isCancelled {
            var isBusy = false
            if let spaces = try? await self.client().spaces() {
                for space in spaces {
                    // Without a majority, or while the space is being made: again later.
                    isBusy = (try? await self.lookAfter(space.group, space.name)) ?? true || isBusy
                }
                for group in self.disk.groups where !spaces.contains(where: { $0.group == group }) {
                    guard (try? await self.client().isDropped(group)) ?? false else { continue }
                    self.disk.removeAll(in: group)
                    self.withState { $0.spaces[group] = nil }
                }
            }
            pause = isBusy ? .seconds(1) : min(pause * 2, .seconds(8))
            try? await Task.sleep(for: pause)
        }
    }

    /// One step of it. The store goes on by itself; tests do not wait for that.
    ///
    /// - Parameter space: the name under which its objects are booked.
    /// - Returns: whether there is more to do soon.
    package func lookAfter(_ group: GroupID, _ space: String) async throws -> Bool {
        try await self.claim(group)
        let client = try self.client()
        let settled = self.withState { state -> (writer: UInt32, below: UInt32)? in
            guard let space = state.spaces[group], space.numbers.settled > space.reported else { return nil }
            return (space.writer, space.numbers.settled)
        }
        if let settled {
            do {
                _ = try await client.send(
                    .settle(node: self.options.member.node.rawValue, writer: settled.writer, below: settled.below),
                    to: group)
                self.withState { $0.spaces[group]?.reported = settled.below }
            } catch FilesFailure.declined(.disksFull) {
                // What was removed to make room is to go all the same.
            }
        }
        let disk = self.disk.changes
        let page = try await self.lookForHolders(of: group)
        if try await self.place(group, page.placement) { return true }
        for holder in page.holders { try await self.settleIfAway(holder, in: group) }
        // It goes on without this too, once a second.
        if page.isReleasing {
            while case .releasing(true) = try await client.send(.release, to: group) {}
            return true
        }
        let compared = self.withState { $0.spaces[group]?.compared }
        if let compared, compared == (page.changes, disk) { return settled != nil }
        let (me, placement) = (self.options.member, page.placement)
        let isDone = try await self.compare(group, space)
        if isDone { self.withState { $0.spaces[group]?.compared = (page.changes, disk) } }
        // What this node lacks it waits for as long as somebody may have it.
        let members = try await client.members().members
        guard isDone || !placement.holders.contains(where: { members.contains($0) }) else { return true }
        if placement.next.contains(me), !placement.whole.contains(me) {
            _ = try await client.send(.whole(me, version: placement.version), to: group)
        }
        return true
    }

    /// Longer than a client waits for a node that is cut off.
    private static let patienceWithWriters = Duration.seconds(10)

    /// A writer says every few seconds which of its numbers are settled. For one that is away others do, as far as they have chunks:
    ///
    /// 1. Objects fill the disks through node 1, which dies before it has settled their numbers.
    /// 2. They are deleted. For all that the others know their names are still to come: no room is made.
    ///
    /// Where it was only cut off, the state refuses what it had under way, and takes what it writes from then on.
    private func settleIfAway(_ holder: ChunkHolder, in group: GroupID) async throws {
        let isUp = try await self.client().isUp(holder.member.node)
        let due = self.withState { state -> ContinuousClock.Instant? in
            let known = state.spaces[group]?.absent[holder.writer]
            let due = known ?? .now + Self.patienceWithWriters
            state.spaces[group]?.absent[holder.writer] = isUp ? .none : .some(due)
            return isUp ? nil : due
        }
        guard let due, due <= .now, let held = self.disk.held(in: group) else { return }
        if let last = held.last(where: { $0.writer == holder.writer })?.number, last >= holder.settled, last < .max {
            do {
                _ = try await self.client().send(
                    .settle(node: holder.member.node.rawValue, writer: holder.writer, below: last + 1), to: group)
            } catch FilesFailure.declined(.disksFull) { return }
        }
        self.withState { $0.spaces[group]?.absent[holder.writer] = .some(nil) }
    }

    /// - Returns: whether nothing is left to be done.
    private func compare(_ group: GroupID, _ space: String) async throws -> Bool {
        guard let held = self.disk.held(in: group) else { return false }
        let missedBefore = self.withState { $0.spaces[group]?.missing ?? [] }
        var missed: Set<ChunkName> = []
        var after: UInt64 = 0
        var next = 0
        while true {
            let reply = try await self.client().ask(.chunks(after: after, limit: UInt32(Self.pageChunks)), in: group)
            guard case .chunks(let page) = reply else { throw FilesFailure.unreadable }
            let end = held[next...].firstIndex { $0.rawValue > page.through } ?? held.count
            let (garbage, missing) = page.compare(with: Array(held[next..<end]))
            next = end
            self.disk.remove(garbage, in: group)
            await self.madeGood(garbage.map { ($0, 0) }, in: group, space)
            // What was named a moment ago may still be on its way here: it is fetched once it has been missed twice.
            let wanted = missing.filter { missedBefore.contains($0.name) }
            missed.formUnion(missing.map(\.name))
            let copied = await self.copy(wanted, in: group)
            missed.subtract(copied.map(\.name))
            await self.madeGood(copied.map { ($0.name, Int($0.length)) }, in: group, space)
            if page.isLast { break }
            after = page.through
        }
        let isWhole = missed.isEmpty
        self.withState { [missed] in $0.spaces[group]?.missing = missed }
        return isWhole
    }

    /// - Returns: those that are here now.
    private func copy(_ chunks: [Chunk], in group: GroupID) async -> [Chunk] {
        await withTaskGroup(of: Chunk?.self) { tasks in
            var copied: [Chunk] = []
            for (at, chunk) in chunks.enumerated() {
                if at >= Self.copiesAtOnce, let chunk = await tasks.next() ?? nil { copied.append(chunk) }
                tasks.addTask { (try? await self.copy(chunk, in: group)) ?? false ? chunk : nil }
            }
            for await chunk in tasks { if let chunk { copied.append(chunk) } }
            return copied
        }
    }

    private func copy(_ chunk: Chunk, in group: GroupID) async throws -> Bool {
        let (bytes, sums) = try await self.fetch(chunk, 0..<Int(chunk.length), in: group)
        return await withCheckedContinuation { continuation in
            self.disk.write(chunk, bytes, sums: sums, in: group) { continuation.resume(returning: $0.isDurable) }
        }
    }
}
