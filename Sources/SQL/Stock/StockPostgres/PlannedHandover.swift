import Logging
import PostgresFailover
import PostgresRelay
import Replication

/// Prepares a handover while the primary still serves, and then proposes it. It runs at any node, on a thread of its own.
struct PlannedHandover: Sendable {
    /// `transfer` waits for 10 s in all, and a node that stops for 5 s.
    private static let limit = (usual: Nanoseconds.seconds(5), stopping: Nanoseconds.seconds(2))

    let space: PostgresSpace
    let record: FailoverRecord
    let successor: Int

    /// False if this node is already preparing one to another successor.
    @discardableResult
    func begin() -> Bool {
        let earlier = self.space.shared.quietly { shared in
            defer { shared.plannedSuccessor = shared.plannedSuccessor ?? self.successor }
            return shared.plannedSuccessor
        }
        if let earlier { return earlier == self.successor }
        self.space.node.startThread("pg-handover") {
            self.prepare()
            self.propose()
            self.space.shared.quietly { $0.plannedSuccessor = nil }
        }
        return true
    }

    private func prepare() {
        let began = Instant.now
        func keepWaiting() -> Bool {
            let limit = self.space.shared.quietly { $0.isStopping } ? Self.limit.stopping : Self.limit.usual
            return .now - began < limit && self.space.isIn(self.record.term)
        }
        // The primary would otherwise write its dirty pages when it has stopped serving.
        _ = try? AdminSession(self.space.connect(.direct, self.record), keepWaiting).run("CHECKPOINT", keepWaiting)
        while keepWaiting() {
            let isReady = self.space.shared.wait(atMost: .milliseconds(50)) {
                $0.record.isReadyToLead(self.successor) ? true : nil
            }
            if isReady == true { return }
        }
    }

    private func propose() {
        let shared = self.space.shared.value
        guard shared.record.successors(in: shared.view.surroundings).contains(self.successor),
            self.space.propose(.handOver(term: self.record.term, successor: self.successor)) == true,
            case let slots = shared.record.slots(missingAt: self.successor), !slots.isEmpty
        else { return }
        self.space.logger.warning(
            "handing over to a copy that lacks slots", metadata: ["slots": "\(slots.joined(separator: " "))"])
    }
}
