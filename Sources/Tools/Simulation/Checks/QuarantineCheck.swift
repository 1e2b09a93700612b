import Catalog
import Formats
import NodeCore
import Replication

/// What `kintsugi quarantine` would list and show at the end of a run, compared with what the clients were told.
final class QuarantineCheck: WorldPart {
    private var copiesQuarantine: Bool { self.present[0].core?.agreedVersion ?? 0 >= Feature.recovery.version }

    var isCopied: Bool {
        guard self.options.bug != .losesTails else { return true }
        return !self.copiesQuarantine || self.present.allSatisfy { $0.core?.tails.lackingTails.isEmpty ?? false }
    }

    /// Appends carry tokens that are used once, so the final values tell which of them took effect.
    func check(_ finals: [[UInt8]?]) throws {
        guard self.mayLoseTails, self.copiesQuarantine, self.world.counts.statesFlipped == 0 else { return }
        let applied = Set(
            zip(Clients.keys, finals).filter { $0.0.kind == .list }.flatMap {
                ($0.1 ?? []).split(separator: UInt8(ascii: ";"))
            }
            .compactMap(Clients.number).map { Int($0) })
        let lost = self.operations.indices.filter { at in
            guard case .number = self.operations[at].outcome else { return false }
            return self.operations[at].kind == .append && !applied.contains(at)
        }
        // A lost disk takes along what only it had.
        let isEverythingKept =
            self.world.counts.disksLost + self.world.counts.holesFound + self.world.counts.disksRestored == 0
        for node in self.present {
            let shown = try self.shownAppends(at: node)
            if isEverythingKept, let missing = lost.first(where: { shown[$0] == nil }) {
                throw Violation(
                    .lostWritesListed,
                    "append \(missing) was acknowledged and lost, and node \(node.number) does not show it")
            }
            for (operation, command) in shown.sorted(by: { $0.key < $1.key })
            where applied.contains(operation) && self.originCouldTell(of: command) {
                throw Violation(
                    .lostWritesListed, "append \(operation) took effect, and node \(node.number) shows it as lost")
            }
        }
    }

    /// Only its origin knows that a command was resent. It may have died before it could tell the catalog, or have left the
    /// cluster during an upgrade, while the catalog had no command for that.
    private func originCouldTell(of command: CommandList.Command) -> Bool {
        let origin = self.nodes[Int(command.origin.rawValue) - 1]
        return origin.run.run == command.nodeRun
            && origin.core?.agreedVersion ?? origin.lastAgreedVersion ?? .max >= Feature.recovery.version
    }

    /// By their numbers among the clients' operations, from the node's own files.
    private func shownAppends(at node: SimulatedNode) throws -> [Int: CommandList.Command] {
        var shown: [Int: CommandList.Command] = [:]
        for item in node.core!.tails.listedTails where item.group == .default {
            let files = item.files.compactMap { node.disk.file("quarantine/" + $0.name) }
            let entries = files.flatMap { (try? Quarantine.decode($0.bytes))?.entries ?? [] }
            let listed =
                self.options.bug == .showsRetriedWrites
                ? CommandList.commands(of: entries) : node.core!.tails.lostWrites(of: item, in: entries)
            for (_, command) in listed {
                var writes = LostWrites()
                TailCheck.note(command.bytes, &writes)
                for at in writes.operations where self.operations[at].kind == .append { shown[at] = command }
            }
        }
        return shown
    }
}
