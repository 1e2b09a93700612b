import AdminAPI
import Catalog
import Formats
import NodeCore
import Replication

extension AdminService {
    /// Enters the loss in the ledger before the recovery that causes it. If the node dies in between, the ledger lists a loss
    /// too many, and never one too few.
    func recordAcceptedLoss(
        _ change: LegacyRecord.GroupChange, of loss: String = "the writes that only the lost replicas had",
        _ completion: @escaping AdminCompletion, then recover: @escaping () -> Void
    ) {
        // Older nodes do not know the incident's cause.
        guard self.core.hasAgreed(on: .recovery) else { return recover() }
        let incident = AcceptedLoss([change], at: Clock.wall).incident(
            at: self.node.identity.node, run: self.node.identity.run,
            action: "an operator accepted the loss of \(loss)")
        self.node.write(CatalogCommand.report(incident).encoded(), to: .system) { outcome in
            guard case .reply = outcome else {
                return completion(.failure(.timedOut("no leader accepted the request: try again")))
            }
            recover()
        }
    }
}
