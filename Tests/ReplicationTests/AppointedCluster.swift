import Catalog
import Replication
import Testing

/// A cluster whose terms a record gives out: the tests carry it to the members by hand.
final class AppointedCluster {
    let cluster: Cluster
    var record: GroupRecord

    init(
        _ strategy: Strategy = .inSync, copies: [UInt32] = [1, 2, 3], minCopies: Int = 1,
        configure: (inout ReplicaConfiguration) -> Void = { _ in }
    ) {
        self.cluster = Cluster(voters: copies) {
            $0.strategy = strategy
            configure(&$0)
        }
        self.record =
            strategy.isAppointed
            ? GroupRecord(strategy: strategy, era: 1, copies: copies.map(member), minCopies: minCopies)
            : GroupRecord(strategy: strategy, era: 0, copies: [], minCopies: 0)
    }

    func primary(_ number: UInt32) -> GroupRecord.Primary { self.cluster[number].present }

    @discardableResult
    func change(_ change: GroupRecord.Change) -> Bool { self.record.apply(change, madeOf: self.record.version) }

    /// These members' copies of the catalog are up to date.
    func tell(_ numbers: UInt32...) {
        for number in numbers {
            let appointment = self.record.appointment(for: self.cluster[number].present)
            self.cluster.input(number) { $0.configure(appointment, now: $1, into: &$2) }
        }
    }

    func appoint(_ number: UInt32, lost: UInt32...) {
        self.change(.appoint(self.primary(number), lost: lost.map(member)))
        for member in self.cluster.members where member.isAlive { self.tell(member.id.node.rawValue) }
        self.cluster.settle()
    }

    /// The system group's voters say that it still leads.
    func confirm(_ number: UInt32) {
        guard let question = self.cluster[number].questions.last else { return }
        self.cluster.input(number) { $0.confirmed(question, now: $1, into: &$2) }
        self.cluster.settle()
    }

    func commit(of number: UInt32) -> LogIndex { self.cluster[number].replica.commitIndex }
}
