package import Accounts
import Platform
import Synchronization

/// The accounts as one node enforces them. The core loop publishes them, and the servers of all protocols ask from any thread.
///
/// Users are served only until the end of the lease that comes with them: see `AccessLease`.
package final class Authenticator: Sendable {
    /// Events that wait for the catalog. The oldest make room.
    private static let maxPendingEvents = 64

    private struct State {
        var table = AccountTable()
        var isLoaded: Bool
        var leaseEnd: UInt64 = 0
        var throttle = LoginThrottle()
        var audit = AuditLog()
    }

    private let state: Mutex<State>

    /// - Parameter isLoaded: false if a node will publish its catalog.
    package init(isLoaded: Bool = true) { self.state = Mutex(State(isLoaded: isLoaded)) }

    // MARK: The node

    /// - Parameter leaseEnd: by `monotonicNow`.
    package func publish(_ table: AccountTable, leaseEnd: UInt64) {
        self.state.withLock { ($0.table, $0.isLoaded, $0.leaseEnd) = (table, true, leaseEnd) }
    }

    package func withdraw() {
        self.state.withLock { ($0.table, $0.isLoaded, $0.leaseEnd) = (AccountTable(), false, 0) }
    }

    package func takeEvents() -> [AuditEvent] {
        self.state.withLock { state in
            defer { state.audit = AuditLog() }
            return state.audit.events
        }
    }

    // MARK: The servers

    package var table: AccountTable { self.state.withLock { $0.table } }

    /// By `monotonicNow`.
    package var leaseEnd: UInt64 { self.state.withLock { $0.leaseEnd } }

    /// False while the node starts, and does not know the users or the S3 master key yet.
    package var isLoaded: Bool { self.state.withLock { $0.isLoaded } }

    /// Whether a user's login can be decided now. If not, the client is to try again or elsewhere.
    package var isCurrent: Bool {
        self.state.withLock { $0.isLoaded && ($0.table.accounts.isEmpty || monotonicNow() < $0.leaseEnd) }
    }

    /// Nil if the login must end.
    package func renewed(_ login: Login) -> Login? {
        self.state.withLock { monotonicNow() < $0.leaseEnd ? $0.table.renewed(login) : nil }
    }

    /// Counts a login for the throttle, and a failed one for the audit log.
    ///
    /// - Returns: the milliseconds that its answer waits.
    package func delay(ofLogin user: String, from address: String, over name: String, hasFailed: Bool) -> Int {
        if hasFailed { self.noteDenial(of: "\(name) login", user: user, from: address) }
        let now = monotonicNow() / 1_000_000
        return Int(self.state.withLock { $0.throttle.delay(for: user, from: address, hasFailed: hasFailed, now: now) })
    }

    /// Records an administrative act of a protocol's own, such as `DROP DATABASE`.
    package func note(_ action: String, _ outcome: AuditEvent.Outcome, by login: Login?, from address: String) {
        self.note(action, outcome, user: login?.account.name ?? Account.defaultName, from: address)
    }

    package func noteDenial(of action: String, user: String, from address: String) {
        self.note(action, .denied, user: user, from: address)
    }

    private func note(_ action: String, _ outcome: AuditEvent.Outcome, user: String, from address: String) {
        self.state.withLock { state in
            let isKnown = user == Account.defaultName || state.table[user] != nil
            let event = AuditEvent(
                time: realTime() / 1_000_000, node: 0, user: isKnown ? user : "", address: address, action: action,
                outcome: outcome)
            state.audit.append(event, limit: Self.maxPendingEvents)
        }
    }
}
