package import Accounts
package import AdminAPI
import Authentication
import Formats
import Platform
import Replication

/// Who makes an administrative request. The front end has authenticated them.
package struct AdminCaller: Sendable {
    /// Nil for the user `default`, who may make every request.
    var login: Login?
    var address: String

    package init(_ login: Login?, address: String) {
        self.login = login
        self.address = address
    }

    /// The node itself.
    package static let defaultUser = AdminCaller(nil, address: "")

    var name: String { self.login?.account.name ?? Account.defaultName }
}

extension Account {
    func meets(_ requirement: AdminRequirement) -> Bool {
        switch requirement {
        case .anyUser: true
        case .reader(let space): self.has(.read, in: space)
        case .spaceAdministrator(let space): self.has(.admin, in: space)
        case .administrator: self.isAdministrator
        }
    }
}

extension AdminService {
    /// Checks the caller's rights, carries out the request, and records it.
    ///
    /// - Parameter completion: called once, on the core loop, possibly before this call returns.
    package func handle(_ request: AdminRequest, as caller: AdminCaller, completion: @escaping AdminCompletion) {
        let authenticator = self.node.authenticator
        if let login = caller.login, authenticator.renewed(login)?.account.meets(request.requirement) != true {
            authenticator.noteDenial(of: request.auditText, user: caller.name, from: caller.address)
            return completion(.failure(Self.denial(of: request.requirement, to: caller.name)))
        }
        let event = AuditEvent(
            time: realTime() / 1_000_000, node: self.node.identity.node.rawValue, user: caller.name,
            address: caller.address, action: request.auditText, outcome: .done)
        let audit = PendingAudit(event)
        self.carryOut(request, as: caller, audit) { outcome in
            if case .failure = outcome { audit.event.outcome = .failed }
            if request.isAudited, !audit.isInCatalog { self.node.record(audit.event) }
            completion(outcome)
        }
    }

    private static func denial(of requirement: AdminRequirement, to user: String) -> AdminError {
        let need =
            switch requirement {
            case .anyUser: "a valid login"
            case .reader(let space): "the right to read '\(space)'"
            case .spaceAdministrator(let space): "the right admin in '\(space)'"
            case .administrator: "an administrator"
            }
        return AdminError(.denied, "the user '\(user)' may not do this: it needs \(need)")
    }
}

/// A request's event. A change of users or keys commits it in its own entry, so that neither exists without the other.
final class PendingAudit {
    var event: AuditEvent
    var isInCatalog = false

    init(_ event: AuditEvent) { self.event = event }
}
