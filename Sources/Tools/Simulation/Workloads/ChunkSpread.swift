import Files
import NodeCore
import Replication

/// In a third of the runs with files, an operator keeps changing how many nodes have each chunk.
final class ChunkSpread: FilesPart {
    var isOn: Bool {
        guard self.options.nodes >= 3 else { return false }
        return self.options.bug.map { $0 == .dropsUnconfirmedCopies } ?? self.options.variation.spreadsChunks
    }

    func act() {
        guard self.isOn, self.phase == .faults else { return }
        self.after(self.random.below(.seconds(3))) { self.act() }
        let (node, copies) = (self.anyNode(&self.random), UInt8(2 + self.random.below(2)))
        self.after(.milliseconds(200)) {
            guard let process = self.files.processes[node.index] else { return }
            process.after(100_000) { process.submit(.write, FilesCommand.spread(copies: copies).encoded) { _ in } }
        }
    }

    func placement(at node: SimulatedNode) -> Placement {
        guard case .chunks(let page)? = self.files.ask(.chunks(after: .max, limit: 0), at: node)
        else { return Placement() }
        return page.placement
    }

    /// A node deletes its copy of an acknowledged object only after all holders of the slot have stored theirs.
    func checkRemoval(of names: [ChunkName], by placement: Placement) throws {
        guard placement.isSpread else { return }
        for chunk in self.files.objects.filter({ $0.state == .acknowledged }).flatMap(\.chunks)
        where names.contains(chunk.name) {
            let stored = self.files.stored[chunk] ?? []
            if let holder = placement.members(for: chunk.name).first(where: { !stored.contains($0) }) {
                throw Violation(
                    .objectsReadable, "a copy of chunk \(chunk.name) is deleted before node \(holder.node) has one")
            }
        }
    }
}
