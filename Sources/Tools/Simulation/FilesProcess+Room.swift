import Files
import NodeCore
import Replication

/// What `ChunkStore+Admission` and `ChunkStore+Compaction` do, around the same verdicts, surveys and drafts.
extension FilesProcess {
    func watchRooms() {
        guard self.files.cleanup.hasSmallDisks else { return }
        if self.bug == .remembersFullDisks, self.bucketRoom.refusesWrites { return }
        self.after(.milliseconds(100)) {
            self.rooms.forgetOldReports(now: self.now)
            self.rooms.report(self.disk.room, of: self.node.member.node, now: self.now)
            for member in self.core.contents.contentsView.reachable where member != self.node.member {
                self.call(member) { (peer, answer: @escaping (DiskRoom) -> Void) in
                    answer(peer.disk.room)
                } done: { room in
                    if let room { self.rooms.report(room, of: member.node, now: self.now) }
                }
            }
            self.watchRooms()
        }
    }

    var bucketRoom: BucketRoom {
        guard self.files.cleanup.hasSmallDisks else { return BucketRoom(available: .max) }
        let placement = self.header?.placement ?? Placement()
        var room = BucketRoom(
            available: self.rooms.available(in: placement, reachable: self.core.contents.contentsView.reachable))
        guard let machine = self.core.appliedState(of: self.group) as? FilesMachine else { return room }
        room.loose = machine.looseBytes * BucketCleanup.scale
        room.packs = self.core.agreedVersion >= Feature.packs.version
        return room
    }

    /// A client that would have to wait gives up.
    func admits(_ command: FilesCommand) -> Bool {
        let isAdmitted = command.demand.map { self.bucketRoom.verdict(on: $0) == .admit } ?? true
        if !isAdmitted { self.files.cleanup.refusals += 1 }
        return isAdmitted
    }

    /// Returns false if there is nothing to move. Otherwise `done` is called in the end.
    func compact(_ done: @escaping () -> Void) throws -> Bool {
        guard self.files.cleanup.hasSmallDisks, self.core.agreedVersion >= Feature.relocations.version,
            let machine = self.core.appliedState(of: self.group) as? FilesMachine
        else { return false }
        let isShort = self.bucketRoom.isShort
        let isPacker = self.core.contents.contentsView.packer(of: self.group) == self.node.member
        let decision = self.surveyTurn.decide(machine.wear, isShortOfRoom: isShort, isPacker: isPacker, now: self.now)
        // Out of turn too, as runs are short.
        guard decision == .now || decision == .later && self.files.random.chance(1, in: 8) else { return false }
        let findings = machine.survey.sparseChunks(isShortOfRoom: isShort, blockBytes: 2)
        self.surveyTurn.surveyed(machine.wear, isShortOfRoom: isShort, findings, took: 0)
        let load = self.files
        var draft = RelocationDraft()
        var sources: [Chunk] = []
        for sparse in findings.sparse where draft.hasRoom(for: sparse, packBytes: SmallObjects.packBytes) {
            guard let contents = self.read(sparse.chunk) else { continue }
            draft.add(sparse, contents: contents)
            sources.append(sparse.chunk)
        }
        guard !sources.isEmpty else { return false }
        try self.write(lengths: [draft.bytes.count], for: .compaction) { chunks, placement in
            load.small.packs[chunks[0]] = draft.bytes
            for source in sources { load.small.successors[source, default: []].append(chunks[0]) }
            return draft.commands(naming: chunks[0], placement: placement)[0]
        } done: { reply in
            if reply == .done { load.cleanup.relocations += 1 }
            done()
        }
        return true
    }

    /// A pack, from this disk; from any where disks are small, as a full one may lack it.
    func read(_ pack: Chunk) -> [UInt8]? {
        let disks = self.files.cleanup.hasSmallDisks ? self.world.present.map(self.files.chunks) : [self.disk]
        return disks.contains { $0.holds(pack) } ? self.files.small.packs[pack] : nil
    }
}
