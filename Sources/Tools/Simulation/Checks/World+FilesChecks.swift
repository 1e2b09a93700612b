import Files
import NodeCore
import Replication

/// What must hold of a space of files.
extension World {
    /// From the applied state of a running node.
    func ask(_ query: FilesQuery, at node: SimulatedNode) -> FilesReply? {
        guard let group = self.files?.group, let machine = node.core?.machine(of: group) else { return nil }
        var call = Call()
        _ = query.encoded.withUnsafeBytes { machine.read($0, &call) }
        return try? FilesReply(call.reply).withoutNotes
    }

    private func namedChunks(at node: SimulatedNode) -> [Chunk] {
        var (named, after): ([Chunk], UInt64) = ([], 0)
        while after < .max, case .chunks(let page)? = self.ask(.chunks(after: after, limit: .max), at: node) {
            named += page.named
            after = page.through
        }
        return named
    }

    /// The chunks that a node has to keep.
    private func share(of node: SimulatedNode) -> [Chunk] {
        let placement = self.chunkPlacement(at: node)
        return self.namedChunks(at: node).filter { placement.keeps($0.name, at: node.member.node) }
    }

    private func isUp(_ node: SimulatedNode) -> Bool {
        node.core.map { $0.reporter.isReady && !$0.groupStatus.contains(where: \.isRecovering) } ?? false
    }

    /// At all times: every acknowledged object has its chunks on some disk, and a node is `up` only with those from before its start.
    func checkChunks() throws {
        guard let load = self.files else { return }
        for node in self.present {
            guard let owed = load.owed[node.index], self.isUp(node) else { continue }
            let (named, disk) = (Set(self.namedChunks(at: node)), self.chunks(of: node))
            // Slots that came to the node after its start are a move, and no part of its recovery.
            let placement = self.chunkPlacement(at: node)
            let isSame = !placement.isSpread || load.processes[node.index]?.firstPlacement == placement.version
            let own = owed.filter { isSame && placement.keeps($0.name, at: node.member.node) }
            if let chunk = own.first(where: { named.contains($0) && !disk.holds($0) }) {
                throw Violation(.upWithChunks, "node \(node.number) is up without chunk \(chunk.name)")
            }
            load.owed[node.index] = nil
        }
        let disks = self.present.map(self.chunks)
        for (key, object) in load.objects.enumerated() where object.state == .acknowledged {
            guard let chunk = object.chunks.first(where: { chunk in !disks.contains { $0.holds(chunk) } }) else {
                continue
            }
            throw Violation(.objectsReadable, "no node has chunk \(chunk.name) of object \(key)")
        }
    }

    /// Since the healing every node and every mount has served a write, and no node knows of chunks to fetch or to remove.
    var areFilesSettled: Bool {
        guard let load = self.files else { return true }
        guard let group = load.group, self.nodesWithoutPut.isEmpty, !self.needsBucketRoom,
            load.mixed?.isSettled ?? true,
            !self.hasMountSessions || load.mounts.allSatisfy(\.unserved.isEmpty)
        else { return false }
        return self.present.allSatisfy { node in
            let (named, disk) = (self.share(of: node), self.chunks(of: node))
            guard !self.spreadsChunks || self.chunkPlacement(at: node).next.isEmpty else { return false }
            return self.isUp(node) && disk.lacking(named, in: group).count == node.core!.contents.contentsProgress.lost
                && Set(named.map(\.name)).isSuperset(of: disk.stored(in: group) ?? [])
                && (!disk.isDamaged || self.options.bug == .trustsDeletedChunks)
        }
    }

    /// At the end.
    func checkFiles() throws {
        guard let load = self.files else { return }
        let first = self.present[0]
        try self.checkSmallObjects(at: first)
        let named = self.namedChunks(at: first)
        for node in self.present {
            try load.mixed?.check(at: node)
            guard self.namedChunks(at: node) == named else {
                throw Violation(.equalStates, "node \(node.number) names other chunks than node \(first.number)")
            }
            if let chunk = self.share(of: node).first(where: { !self.chunks(of: node).holds($0) }) {
                throw Violation(.objectsReadable, "node \(node.number) does not have chunk \(chunk.name) in the end")
            }
        }
        var uploads: [FilesReply.Upload] = []
        while case .uploads(let page, _)? = self.ask(
            .uploads(
                prefix: [], afterKey: uploads.last?.key ?? [], afterUpload: uploads.last?.number ?? 0, limit: .max),
            at: first), !page.isEmpty
        {
            uploads += page
        }
        try SimulatedMount.checkOrder(of: uploads)
        for (number, object) in load.objects.enumerated() where object.state == .acknowledged {
            guard self.ask(.object(key: FilesLoad.key(number), .all, limit: 1), at: first)?.chunks == object.chunks
            else {
                throw Violation(.noAcknowledgedWriteLost, "object \(number) is gone")
            }
        }
        let applied = Set(uploads.map(\.key))
        if let key = load.mounts.flatMap(\.acknowledged).first(where: { !applied.contains($0) }) {
            throw Violation(.noAcknowledgedWriteLost, "the change \(key) of a mount is gone")
        }
    }
}
