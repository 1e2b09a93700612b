import AdminAPI
import Catalog
import Formats
import NodeCore
import Replication

extension AdminService {
    /// The commands that replicas have halted before. Nil if there are none.
    var haltedCommands: [HaltedCommand]? {
        let commands = self.core.containment?.openCases.map(self.describe) ?? []
        return commands.isEmpty ? nil : commands
    }

    private func describe(_ subject: CrashLedger.Case) -> HaltedCommand {
        HaltedCommand(
            space: self.node.name(of: subject.command.group), index: subject.command.index,
            nodes: subject.halted.map(\.node.number).sorted(),
            needs_operator: self.core.containment?.needsOperator(subject) == true)
    }

    /// Permits the skip of the command that a space has halted before, although a client may have seen its effect.
    func skip(in name: String, _ completion: @escaping AdminCompletion) {
        func refuse(_ reason: String) { completion(.failure(.refused(reason))) }
        guard let space = self.core.spaces.first(where: { $0.name == name }) else {
            return refuse("there is no space '\(name)'")
        }
        let shards = self.core.spaces.filter { $0.name == name || $0.parent == space.group.id }.map(\.group.id)
        let cases = self.core.containment?.openCases.filter { shards.contains($0.command.group) } ?? []
        guard let subject = cases.first(where: { $0.maySkip || self.describe($0).needs_operator }) else {
            return refuse(
                cases.isEmpty
                    ? "'\(name)' has not halted before a command: `kintsugi status` names the spaces that have"
                    : "a running replica of '\(name)' has not halted, and may get past the command: try again later")
        }
        let halted = self.describe(subject)
        guard !subject.maySkip else { return completion(.success(.skipped(halted))) }
        let me = self.node.identity.node
        let change = LegacyRecord.GroupChange(
            group: subject.command.group, from: me, to: me, term: subject.command.point.entry.term)
        let loss = "the command of entry \(halted.index) in \(halted.space), which may have been acknowledged"
        self.recordAcceptedLoss(change, of: loss, completion) {
            self.node.write(CatalogCommand.halt(subject.command, .lossAccepted).encoded(), to: .system) { outcome in
                guard case .reply = outcome else {
                    return completion(.failure(.timedOut("no leader accepted the request: try again")))
                }
                completion(.success(.skipped(halted)))
            }
        }
    }
}
