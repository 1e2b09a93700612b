import AdminAPI
import Catalog
import Formats
import NodeCore
import Replication

extension AdminService {
    /// The commands that replicas have halted before. Nil if there are none.
    var haltedCommands: [HaltedCommand]? {
        guard let containment = self.core.containment, !containment.openCases.isEmpty else { return nil }
        return containment.openCases.map { subject in
            let halted = subject.halted.map(\.node)
            let running = containment.holders(of: subject.command.group).filter(self.core.isUp)
            return HaltedCommand(
                space: self.node.name(of: subject.command.group), index: subject.command.index,
                nodes: halted.sorted().map(\.number),
                needs_operator: !subject.maySkip && running.allSatisfy(halted.contains))
        }
    }

    /// Permits the skip of the command that a space has halted before, although a client may have seen its effect.
    func skip(in name: String, _ completion: @escaping AdminCompletion) {
        func refuse(_ reason: String) { completion(.failure(.refused(reason))) }
        guard let space = self.core.spaces.first(where: { $0.name == name }) else {
            return refuse("there is no space '\(name)'")
        }
        // An earlier command is one that some replica has got past.
        guard let subject = self.core.containment?.openCases.last(where: { $0.command.group == space.group.id }),
            let halted = self.haltedCommands?.last(where: { $0.space == name })
        else {
            return refuse("'\(name)' has not halted before a command: `kintsugi status` names the spaces that have")
        }
        guard !subject.maySkip else { return completion(.success(.skipped(halted))) }
        guard halted.needs_operator else {
            return refuse(
                "a running replica of '\(name)' has not halted, and may get past the command: try again later")
        }
        let me = self.node.identity.node
        let change = Incident.GroupChange(
            group: space.group.id, from: me, to: me, term: subject.command.point.entry.term)
        let loss = "the command of entry \(halted.index) in \(name), which may have been acknowledged"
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
