import Locking
import Logging
import PostgresFailover
import PostgresRelay
import Replication

/// Prepares a handover while the primary still serves, and then proposes it. It runs at any node, on a thread of its own.
struct PlannedHandover: Sendable {
    /// `transfer` waits for 90 s in all, and a node that stops for 5 s.
    private static let limit = (
        checkpoint: Nanoseconds.seconds(60), successor: Nanoseconds.seconds(5), stopping: Nanoseconds.seconds(2)
    )

    /// Clients are held while the successor receives the rest of the WAL, so it first gets all but this much.
    private static let toleratedFlushLag: LSN = 1 << 20
    /// From the beginning. It leaves `transfer` time for the handover itself.
    private static let catchUpLimit = Nanoseconds.seconds(70)

    let space: any ManagedSpace
    let record: FailoverRecord
    let successor: Int
    /// By the operator. If not, the handover goes to the standby that is the best when it is prepared.
    let isNamed: Bool

    /// False if this node is already preparing one to another successor.
    @discardableResult
    func begin() -> Bool {
        let earlier = self.space.shared.quietly { shared in
            defer { shared.plannedSuccessor = shared.plannedSuccessor ?? self.successor }
            return shared.plannedSuccessor
        }
        if let earlier { return earlier == self.successor }
        self.space.startThread("pg-handover") {
            self.prepare()
            self.propose()
            self.space.shared.quietly { $0.plannedSuccessor = nil }
        }
        return true
    }

    private func prepare() {
        let began = self.space.now
        func isWanted() -> Bool {
            let isStopping = self.space.shared.quietly { $0.isStopping }
            return self.space.isIn(self.record.term) && !(isStopping && self.space.now - began >= Self.limit.stopping)
        }
        // The primary would otherwise write its dirty pages when it has stopped serving.
        var keepWaiting = self.space.within(Self.limit.checkpoint, while: isWanted)
        let failoverSlots = try? self.space.ask(
            ["CHECKPOINT; SELECT count(*) FROM pg_replication_slots s WHERE to_jsonb(s) ->> 'failover' = 'true'"],
            self.record, keepWaiting)
        self.awaitWAL { isWanted() && self.space.now - began < Self.catchUpLimit }
        keepWaiting = self.space.within(Self.limit.successor, while: isWanted)
        while keepWaiting() {
            let isReady = self.space.wait(atMost: .milliseconds(50)) { shared in
                guard let successor = self.choice(in: shared) else { return false }
                return shared.record.isReadyToLead(successor, hasFailoverSlots: failoverSlots != ["0"])
            }
            if isReady { return }
        }
    }

    /// Waits for as long as the successor catches up, as it does behind a narrow link.
    private func awaitWAL(_ keepWaiting: KeepWaiting) {
        var least = self.flushLag(in: self.space.shared.value)
        while least > Self.toleratedFlushLag, keepWaiting() {
            let before = least
            self.space.wait(atMost: Self.limit.successor) { self.flushLag(in: $0) < before || $0.isStopping }
            least = self.flushLag(in: self.space.shared.value)
            guard least < before else { return }
        }
    }

    private func flushLag(in shared: PostgresSpace.Shared) -> LSN {
        guard let successor = self.choice(in: shared) else { return 0 }
        return shared.record.nodes[shared.record.primary]?.lags?[successor]?.flush ?? 0
    }

    private func choice(in shared: PostgresSpace.Shared) -> Int? {
        shared.record.successors(in: shared.view.surroundings).first { !self.isNamed || $0 == self.successor }
    }

    private func propose() {
        let shared = self.space.shared.value
        guard let successor = self.choice(in: shared),
            self.space.propose(.handOver(term: self.record.term, successor: successor)) == true,
            case let slots = shared.record.slots(missingAt: successor), !slots.isEmpty
        else { return }
        self.space.logger.warning(
            "handing over to a copy that lacks slots", metadata: ["slots": "\(slots.joined(separator: " "))"])
    }
}
