import Catalog
import NodeCore
import Replication

extension PlantedBug {
    /// Before a core's tick.
    func misleadLedger(of core: NodeCore, isDiskFull: Bool) {
        switch self {
        case .swallowsFaults:
            let open = core.ledger.facts.conditions.all.first { !$0.filing.isClosed }
            core.misreport { facts in
                if let open { facts.conditions.removeAll { $0.subject != open.subject } }
            }
        case .reportsFromReplay:
            guard !core.isMeasuring, core.ledger.closed.contains(where: { $0.cause == .diskLost }) else { return }
            core.book.damaged(.diskLost)
            core.book.repairedAll(.diskLost)
        case .infersOutages:
            let suspects = !core.trustsEverybody
            core.misreport { facts in facts.interruptions.removeAll { _ in !suspects } }
        case .reportsFromEachPart:
            if isDiskFull { core.book.damaged(.rot) } else { core.book.repairedAll(.rot) }
        default: break
        }
    }
}
