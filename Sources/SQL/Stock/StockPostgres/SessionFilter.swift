import PostgresAccess
import PostgresFailover
import PostgresMessages

/// What the primary's node does to the bytes of one client's session: it refuses some statements, adds hints to errors, and finds the
/// replies that must be held.
final class SessionFilter {
    private let gate: CommitGate
    private let space: PostgresSpace
    private var growth = GrowthGuard()
    private var logins = LoginGuard()
    private var hints: RefusalHints
    private var conversation = Conversation()

    init(_ gate: CommitGate, _ space: PostgresSpace) {
        self.gate = gate
        self.space = space
        self.hints = RefusalHints(allowsRoles: space.record.specification?.rolesRule == true)
    }

    /// If not, a request that was just received has to wait for `awaitPassage`.
    var isPassable: Bool { !self.gate.requestHolds.isHolding && self.space.roles.hasCaughtUpWithAccounts(self.space) }

    func awaitPassage() {
        self.gate.requestHolds.awaitEnd()
        self.space.roles.catchUpWithAccounts(self.space)
    }

    func clientSent(_ bytes: inout [UInt8]) throws {
        bytes = try self.growth.clientSent(bytes, isRefusing: self.gate.refusesGrowth)
        bytes = try self.logins.clientSent(bytes) { [space] in RoleKeeper.isUser($0, of: space) }
    }

    /// As the bytes arrive: they may be held for longer than the node remembers its cancellations.
    func serverSent(_ bytes: inout [UInt8]) throws {
        bytes = try self.hints.serverSent(self.growth.serverSent(bytes, hasCancelled: self.gate.hasCancelled))
    }

    /// Takes what `serverSent` has left.
    func mustHold(_ bytes: [UInt8]) throws -> Bool { try self.conversation.serverSent(bytes) }
}
