import Archiving
import Files
import NodeCore
import Replication

/// A base for each open chain that lacks one. An attempt that fails is made again after the next batch.
extension SimulatedUploader {
    private static let snapshotPatience = Nanoseconds.seconds(2)

    private struct Attempt {
        let chain: Chain
        let firstBatch: UInt64

        var stream: StreamID { self.chain.source.stream }
    }

    func takeBases() {
        for chain in self.uploader.archived.chains where chain.state == .open {
            guard !self.archive.target.bases.contains(where: { $0.base.starts(chain) }),
                self.basing.insert(chain.source.stream).inserted
            else { continue }
            let attempt = Attempt(chain: chain, firstBatch: self.uploader.firstBatchOfBase)
            if chain.source.kind == .files { self.copyNamedChunks(attempt) } else { self.findEnd(attempt) }
        }
    }

    private func end(_ attempt: Attempt) { self.basing.remove(attempt.stream) }

    /// Nil unless the node leads the stream.
    private static func end(of stream: StreamID, at node: SimulatedNode) -> LogIndex? {
        let answers = ArchiveFeed(node.core!).answers(to: [StreamQuestion(stream, after: nil)], ofLeader: true)
        return answers.first?.stretch?.to.index
    }

    /// Chunks that get their names later come with the chain's entries.
    private func copyNamedChunks(_ attempt: Attempt) {
        self.askAll { node -> [Chunk]? in
            let group = attempt.stream.group
            guard node.core!.inspect(group)?.applied ?? 0 >= attempt.chain.tip.index else { return nil }
            return (node.core!.appliedState(of: group) as? FilesMachine)?.chunkPage(after: 0, limit: .max).named
        } done: { replies in
            guard let named = replies.first?.answer else { return self.end(attempt) }
            self.copy(named) { lacking in if lacking.isEmpty { self.findEnd(attempt) } else { self.end(attempt) } }
        }
    }

    private func findEnd(_ attempt: Attempt) {
        self.askAll { node in
            Self.end(of: attempt.stream, at: node)
        } done: { replies in
            guard let (leader, end) = replies.first else { return self.end(attempt) }
            // A leader that has been replaced may end before the batches that a restore from this base skips.
            let index = max(end, attempt.chain.tip.index)
            self.borrow(from: leader, holding: index, until: self.world.now + Self.snapshotPatience, attempt)
        }
    }

    private func borrow(from leader: SimulatedNode, holding index: LogIndex, until: Nanoseconds, _ attempt: Attempt) {
        guard self.world.now < until else { return self.end(attempt) }
        self.ask(leader) { node -> StoredBase? in
            guard
                case .ready(let mark) = node.core!.state.checkpoints.snapshot(of: attempt.stream.group, holding: index),
                node.disk.condition != .stuck
            else { return nil }
            return StoredBase(copying: mark, from: node.snapshots!, for: attempt.chain, firstBatch: attempt.firstBatch)
        } done: { base in
            guard let base else {
                return self.after(.milliseconds(50)) {
                    self.borrow(from: leader, holding: index, until: until, attempt)
                }
            }
            self.request { [target = self.archive.target] in
                target.bases.append(base)
            } done: { _ in
                self.end(attempt)
            }
        }
    }
}
