package import Files
import NIOCore
import Platform
package import Replication

/// Keeps `NodeRooms` current, and lets into the log what `BucketRoom` admits.
extension ChunkStore {
    /// Between two looks at the disks: while spaces are written, and otherwise.
    private static let busyRoomInterval = Duration.milliseconds(200)
    private static let idleRoomInterval = Duration.seconds(2)
    /// How long small contents wait for the packing, before their client is told to slow down.
    private static let packingPatience = Nanoseconds.seconds(5)

    // MARK: The disks

    /// Until it is cancelled.
    func watchRooms() async {
        while !Task.isCancelled {
            // A peer that hangs must not delay the news of the others.
            Task { await self.askForRooms() }
            try? await Task.sleep(for: Self.busyRoomInterval)
            for upkeep in self.upkeepsWithNews() { upkeep.alarm.ring() }
            await self.roomAlarm.wait(atMost: Self.idleRoomInterval)
        }
    }

    /// Those that have a shortage to report, or may have to end one.
    private func upkeepsWithNews() -> [SpaceUpkeep] {
        self.withState { $0.spaces.values.filter(\.shortage.isOpen).compactMap(\.upkeep) }
    }

    /// Measures this node's disk, and asks the others for theirs.
    package func askForRooms() async {
        let own = self.disk.room
        self.changeRooms { rooms in
            rooms.forgetOldReports(now: Self.now)
            rooms.report(own, of: self.options.member.node, now: Self.now)
        }
        let peers = self.withState { state in
            let mayAsk = state.agreedVersion >= Feature.chunkRooms.version
            return state.peers.values.filter { mayAsk && state.reachable.contains($0.holder.member) }
        }
        await withDiscardingTaskGroup { questions in
            for peer in peers {
                questions.addTask {
                    guard let room = await peer.room(patience: Self.bringPatience) else { return }
                    self.changeRooms { $0.report(room, of: peer.holder.member.node, now: Self.now) }
                }
            }
        }
    }

    func noteRefusal(of purpose: ChunkPurpose, by node: NodeID) {
        self.changeRooms { $0.refused(purpose, by: node, now: Self.now) }
    }

    /// The reconcilers report to the core whether their spaces take writes, so they hear when a node fills or has room
    /// again.
    private func changeRooms(_ change: (inout NodeRooms) -> Void) {
        let woken = self.withState { state -> [SpaceUpkeep] in
            let full = state.rooms.full(for: .upload)
            change(&state.rooms)
            state.roomChanges += 1
            return state.rooms.full(for: .upload) == full ? [] : state.spaces.values.compactMap(\.upkeep)
        }
        for upkeep in woken { upkeep.alarm.ring() }
        if !woken.isEmpty { self.surveyAlarm.ring() }
    }

    // MARK: A bucket

    func room(of group: GroupID) async throws -> BucketRoom {
        try await self.client().onCore { node, answer in
            answer(self.room(of: group, node.spaces, node.spaces.contentsView))
        }
    }

    /// In one visit to the core loop.
    func rooms(of groups: [GroupID]) async throws -> [GroupID: BucketRoom] {
        try await self.client().onCore { node, answer in
            let view = node.spaces.contentsView
            answer(Dictionary(uniqueKeysWithValues: groups.map { ($0, self.room(of: $0, node.spaces, view)) }))
        }
    }

    /// On the core loop.
    private func room(of group: GroupID, _ spaces: any SpaceDirectory, _ view: ContentsView) -> BucketRoom {
        var room = self.withState { state in
            let cached = state.spaces[group]?.available.flatMap { $0.roomChanges == state.roomChanges ? $0.bytes : nil }
            let placement = state.spaces[group]?.placement ?? Placement()
            var room = BucketRoom(available: cached ?? state.rooms.available(in: placement, reachable: view.reachable))
            room.underWay = state.spaces[group]?.underWay ?? ContentsDemand()
            let available = (room.available, state.roomChanges)
            state.spaces[group]?.available = available
            return room
        }
        let machine = spaces.appliedState(of: group) as? FilesMachine
        room.inChunks = machine?.chunkBytes ?? 0
        room.loose = machine?.looseBytes ?? 0
        room.quota = view.diskQuotas[group]
        room.packs = view.agreedVersion >= Feature.packs.version
        return room
    }

    /// A client's write was refused for lack of room. On any thread.
    func noteShortage(in group: GroupID) {
        self.withState { $0.spaces[group]?.shortage.notice(now: Self.now) }
        self.chunkLoop.execute { self.roomAlarm.ring() }
    }

    /// Whether the bucket refuses new objects, or has lately refused one here and has little more room now.
    func isFull(_ group: GroupID) async throws -> Bool {
        let room = try await self.room(of: group)
        let isShort = self.withState { $0.spaces[group]?.shortage.lasts(now: Self.now, isAmple: room.isAmple) }
        return room.refusesWrites || isShort == true
    }

    /// Bytes that the space may still take of this node's disk, and all that it could.
    package func capacity(of group: GroupID) async throws -> (free: Int, total: Int) {
        let (disk, bucket) = (self.disk.room, try await self.room(of: group))
        let free = disk.available(for: .contents)
        guard let quota = bucket.quota else { return (free, disk.total) }
        return (min(free, max(0, quota - bucket.stored)), min(disk.total, quota))
    }

    /// Ends an upload as soon as it has outgrown the quota.
    func checkQuota(of group: GroupID, for demand: ContentsDemand) async throws {
        if try await self.room(of: group).verdict(on: demand) == .overQuota {
            self.noteShortage(in: group)
            throw FilesFailure.declined(.outOfMemory)
        }
    }

    // MARK: Commands

    /// Sends a client's command, if the bucket has room for what it adds.
    package func send(_ command: FilesCommand, to group: GroupID) async throws -> FilesReply {
        let client = try self.client()
        guard let demand = command.demand else { return try await client.send(command, to: group) }
        let entry = Entry(
            group: group, bytes: command.encoded, demand: demand, deadline: Self.now + Self.packingPatience)
        try RequestWatch(in: group).check(entry.bytes)
        let answer: SpaceAnswer = try await client.onCore { node, answer in
            self.admit(entry, node.gateway, node.spaces, answer)
        }
        return try FilesClient.reply(in: answer)
    }

    private struct Entry {
        let group: GroupID
        let bytes: [UInt8]
        let demand: ContentsDemand
        let deadline: Instant
        let sender: Sender? = Sender.current

        /// As the replacement of a file by a shorter one.
        func onlyFrees(in spaces: any SpaceDirectory) -> Bool {
            guard let machine = spaces.appliedState(of: self.group) else { return false }
            return self.bytes.withUnsafeBytes { try? machine.growth(by: $0) } == 0
        }
    }

    /// On the core loop.
    private func admit(
        _ entry: Entry, _ gateway: any SpaceGateway, _ spaces: any SpaceDirectory,
        _ answer: @escaping (SpaceAnswer) -> Void
    ) {
        let view = spaces.contentsView
        let judge = { self.room(of: entry.group, spaces, view).verdict(on: entry.demand) }
        var verdict = judge()
        if verdict != .admit, entry.onlyFrees(in: spaces) { verdict = .admit }
        switch verdict {
        case .admit:
            self.count(entry, times: 1)
            Sender.acting(for: entry.sender) {
                gateway.write(entry.bytes, to: entry.group) { outcome in
                    self.count(entry, times: -1)
                    answer(outcome)
                }
            }
        case .wait:
            let now = Self.now
            guard now < entry.deadline else { return answer(.refused(.busy)) }
            spaces.when({ judge() != .wait }, atMost: entry.deadline - now) { isMet in
                // Others that waited may have taken the room by now.
                if isMet { self.admit(entry, gateway, spaces, answer) } else { answer(.refused(.busy)) }
            }
        case .disksFull:
            self.noteShortage(in: entry.group)
            gateway.noteRefusal(in: entry.group)
            answer(.refused(.disksFull))
        case .overQuota:
            self.noteShortage(in: entry.group)
            answer(.refused(.outOfMemory))
        }
    }

    private func count(_ entry: Entry, times: Int) {
        self.withState { state in
            state.spaces[entry.group, default: Space()].underWay.inline += times * entry.demand.inline
            state.spaces[entry.group, default: Space()].underWay.written += times * entry.demand.written
        }
    }
}
