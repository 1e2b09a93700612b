import AdminAPI
import Catalog
import Client
import Console
import Glibc
import LocalCluster
import Platform
import Terminal

/// Polls until `find` gives a value. An error is retried, and reported if it is the last result.
///
/// - Parameter what: completes "waiting for".
func waitFor<Value>(_ what: String, seconds: UInt64 = 60, _ find: () throws -> Value?) throws -> Value {
    let began = monotonicNow()
    while true {
        var reason = "."
        do {
            if let value = try find() { return value }
        } catch {
            reason = ": " + ((error as? CommandFailure)?.message ?? "\(error).")
        }
        let waited = monotonicNow() - began
        guard waited < seconds * 1_000_000_000 else {
            throw CommandFailure(code: 1, message: "Timed out after \(seconds) s waiting for \(what)\(reason)")
        }
        usleep(waited < 1_000_000_000 ? 10_000 : 100_000)
    }
}

func waitUntil(_ what: String, seconds: UInt64 = 60, _ holds: () throws -> Bool) throws {
    _ = try waitFor(what, seconds: seconds) { try holds() ? true : nil }
}

extension LocalCluster {
    func node(_ id: Int) -> LocalNode { self.nodes.first { $0.id == id }! }

    @discardableResult
    func ask(_ request: AdminRequest, of id: Int) throws(LocalClusterError) -> RedisReply {
        let reply = ClusterView.ask(HostPort(self.node(id).redis)!, request, as: Access(), patience: 15_000)
        guard let reply, case .bulk = reply else {
            throw LocalClusterError(code: 1, message: "Node \(id) answered: \(reply.map { "\($0)" } ?? "nothing").")
        }
        return reply
    }

    /// The space's leader, once all nodes are up and every replica counts.
    func awaitLeader(of space: String = "default") throws -> Int {
        try waitFor("all nodes to be up") {
            var view = ClusterView(self)
            let statuses = view.statuses()
            let isWhole = statuses.allSatisfy { $0.state == .up && !$0.groups.contains { $0.role == .learner } }
            return isWhole ? ClusterView.leader(of: space, in: statuses) : nil
        }
    }

    func incidents() -> [LedgerEntry] {
        var view = ClusterView(self)
        guard let text = view.incidentsJSON() else { return [] }
        return LedgerEntry.list(text.utf8) ?? []
    }

    /// The node's incidents that are new or have recurred since the ledger was `earlier`, once all are closed and `suffice`.
    /// Their times cannot tell: a node dates an event by the start of its turn, which may precede the fault.
    func awaitClosed(
        _ node: Int, since earlier: [LedgerEntry], until suffice: ([LedgerEntry]) -> Bool = { !$0.isEmpty }
    )
        throws -> [LedgerEntry]
    {
        try waitFor("the incidents of node \(node) to close") {
            let found = self.incidents().filter { incident in
                incident.node == node && !incident.isCaused(by: .unexplained)
                    && !earlier.contains {
                        ($0.id, $0.count, $0.cause) == (incident.id, incident.count, incident.cause)
                    }
            }
            return suffice(found) && found.allSatisfy(\.isClosed) ? found : nil
        }
    }

    func corruptionsFound(by node: Int) throws -> Int {
        try self.ask(.scrub(now: false), of: node).decoded(ScrubStatus.self)?.damaged ?? 0
    }

    /// Runs a whole pass, and waits for its repairs.
    func scrub(_ node: Int) throws {
        let wanted = try waitFor("node \(node) to start a scrub") {
            try self.ask(.scrub(now: true), of: node).decoded(ScrubStatus.self)?.wanted_pass
        }
        try waitUntil("node \(node) to repair what its scrub found") {
            let status = try self.ask(.scrub(now: false), of: node).decoded(ScrubStatus.self)
            return (status?.last_pass?.number ?? 0) >= wanted && status?.open == 0
        }
    }
}
