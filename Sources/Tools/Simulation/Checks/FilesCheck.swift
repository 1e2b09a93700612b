import Files
import NodeCore
import Replication

/// What must hold of a space of files.
final class FilesCheck: FilesPart {
    /// The chunks that a node has to keep.
    private func share(of node: SimulatedNode) -> [Chunk] {
        let placement = self.files.spread.placement(at: node)
        return self.files.namedChunks(at: node).filter { placement.keeps($0.name, at: node.member.node) }
    }

    private func isUp(_ node: SimulatedNode) -> Bool {
        node.core.map { $0.health.isReady && !$0.groupStatus.contains(where: \.isRecovering) } ?? false
    }

    /// At all times: every acknowledged object has its chunks on some disk, and a node is `up` only with those from before its start.
    func checkChunks() throws {
        for node in self.present {
            guard let owed = self.files.owed[node.index], self.isUp(node) else { continue }
            let (named, disk) = (Set(self.files.namedChunks(at: node)), self.files.chunks(of: node))
            // Slots that came to the node after its start are a move, and no part of its recovery.
            let placement = self.files.spread.placement(at: node)
            let isSame = !placement.isSpread || self.files.processes[node.index]?.firstPlacement == placement.version
            let own = owed.filter { isSame && placement.keeps($0.name, at: node.member.node) }
            if let chunk = own.first(where: { named.contains($0) && !disk.holds($0) }) {
                throw Violation(.upWithChunks, "node \(node.number) is up without chunk \(chunk.name)")
            }
            self.files.owed[node.index] = nil
        }
        let disks = self.present.map(self.files.chunks)
        for (key, object) in self.files.objects.enumerated() where object.state == .acknowledged {
            guard let chunk = object.chunks.first(where: { chunk in !disks.contains { $0.holds(chunk) } }) else {
                continue
            }
            throw Violation(.objectsReadable, "no node has chunk \(chunk.name) of object \(key)")
        }
    }

    /// Since the healing every node and every mount has served a write, and no node knows of chunks to fetch or to remove.
    var isSettled: Bool {
        guard let group = self.files.group, self.files.nodesWithoutPut.isEmpty, !self.files.cleanup.needsRoom,
            self.files.mixed?.isSettled ?? true,
            !self.files.hasMountSessions || self.files.mounts.allSatisfy(\.unserved.isEmpty)
        else { return false }
        return self.present.allSatisfy { node in
            let (named, disk) = (self.share(of: node), self.files.chunks(of: node))
            guard !self.files.spread.isOn || self.files.spread.placement(at: node).next.isEmpty else { return false }
            return self.isUp(node) && disk.lacking(named, in: group).count == node.core!.contents.contentsProgress.lost
                && Set(named.map(\.name)).isSuperset(of: disk.stored(in: group) ?? [])
                && (!disk.isDamaged || self.options.bug == .trustsDeletedChunks)
        }
    }

    /// At the end.
    func checkEnd() throws {
        let first = self.present[0]
        try self.files.small.checkSmallObjects(at: first)
        let named = self.files.namedChunks(at: first)
        for node in self.present {
            try self.files.mixed?.check(at: node)
            guard self.files.namedChunks(at: node) == named else {
                throw Violation(.equalStates, "node \(node.number) names other chunks than node \(first.number)")
            }
            if let chunk = self.share(of: node).first(where: { !self.files.chunks(of: node).holds($0) }) {
                throw Violation(.objectsReadable, "node \(node.number) does not have chunk \(chunk.name) in the end")
            }
        }
        var uploads: [FilesReply.Upload] = []
        while case .uploads(let page, _)? = self.files.ask(
            .uploads(
                prefix: [], afterKey: uploads.last?.key ?? [], afterUpload: uploads.last?.number ?? 0, limit: .max),
            at: first), !page.isEmpty
        {
            uploads += page
        }
        try SimulatedMount.checkOrder(of: uploads)
        for (number, object) in self.files.objects.enumerated() where object.state == .acknowledged {
            for (range, chunks) in object.reads
            where self.files.ask(.object(key: FilesLoad.key(number), range, limit: 1), at: first)?.chunks != chunks {
                throw Violation(.noAcknowledgedWriteLost, "object \(number) is gone")
            }
        }
        let applied = Set(uploads.map(\.key))
        if let key = self.files.mounts.flatMap(\.acknowledged).first(where: { !applied.contains($0) }) {
            throw Violation(.noAcknowledgedWriteLost, "the change \(key) of a mount is gone")
        }
    }
}
