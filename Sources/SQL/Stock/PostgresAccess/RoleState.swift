package import Accounts
import SQLText

/// What a server has of one user's role, and what makes that agree with the user's right.
package struct RoleState: Equatable, Sendable {
    package struct Server: Equatable, Sendable {
        /// The first version in which a membership has options, and one row for each grantor.
        package static let versionWithOptions = 16

        var hasOptions: Bool
        /// SQL has granted something to `Role.reader`, or named it in a policy.
        var hasReaderGrants: Bool
        /// `Role.operators` exists, and every node would take it from a former administrator.
        package let hasOperators: Bool

        /// For `hasReaderGrants`, and whether `Role.operators` exists.
        package static let query = """
            SELECT EXISTS (SELECT FROM pg_shdepend WHERE refclassid = 'pg_authid'::regclass
                AND refobjid = '\(Role.reader)'::regrole)
              OR EXISTS (SELECT FROM pg_auth_members WHERE member = '\(Role.reader)'::regrole
                AND roleid <> 'pg_read_all_data'::regrole),
              to_regrole('\(Role.operators)') IS NOT NULL
            """

        package init(version: Int, hasReaderGrants: Bool, hasOperators: Bool = false) {
            self.hasOperators = hasOperators
            self.hasOptions = version >= Self.versionWithOptions
            self.hasReaderGrants = hasReaderGrants
        }
    }

    package struct Change: Equatable, Sendable {
        /// What the role owns goes to the common owner first, in the space's database.
        package var reassigns = false
        /// The role becomes a writer's, so more than its objects goes to the common owner (`RoleTakeover`).
        package var isTakeover = false
        package var statements: [String] = []
    }

    private struct Membership: Equatable {
        var group: String
        var member: String
        var grantor: String

        func revocation(on server: Server) -> String {
            let clause = server.hasOptions ? " GRANTED BY \(quoted(self.grantor)) CASCADE" : ""
            return "REVOKE \(quoted(self.group)) FROM \(quoted(self.member))\(clause)"
        }
    }

    package let name: String
    /// It cannot be a user's role.
    package private(set) var isSuperuser = false
    private var exists = false
    private var canLogIn = false
    /// In the roles that stand for rights.
    private var memberships: [Membership] = []
    /// In it, through which the common owner is its member.
    private var ownerPaths: [Membership] = []
    /// The others in it.
    private var members: [Membership] = []
    /// In `Role.operators`.
    private var powers: [Membership] = []

    /// For the role of that name, or else for all that can log in or have such a name.
    package static func query(for names: [String], andLogins: Bool) -> String {
        let groups = [Role.owner, Role.reader, Role.viewer, Role.operators].map { "to_regrole('\($0)')" }.joined(
            separator: ", ")
        return """
            SELECT r.rolname, r.rolsuper, r.rolcanlogin,
              CASE WHEN m.member = r.oid THEN 'group' WHEN pg_has_role('\(Role.owner)', m.member, 'MEMBER') THEN 'owner'
                WHEN m.roleid = r.oid THEN 'member' END,
              pg_get_userbyid(m.roleid), pg_get_userbyid(m.member), pg_get_userbyid(m.grantor)
            FROM pg_authid r LEFT JOIN pg_auth_members m
              ON m.member = r.oid AND m.roleid IN (\(groups)) OR m.roleid = r.oid
            WHERE r.rolname = ANY (ARRAY[\(names.map(literal).joined(separator: ", "))]::name[])
            \(andLogins ? "OR r.rolcanlogin" : "")
            """
    }

    /// One for each name and for each other role in the query's rows, sorted by name. Reserved names are left out.
    package static func all(named names: [String], in rows: [[String]]) -> [RoleState] {
        var states = Dictionary(names.map { (ExactText($0), RoleState(name: $0)) }) { first, _ in first }
        for row in rows where row.count == 7 { states[ExactText(row[0]), default: RoleState(name: row[0])].take(row) }
        return states.values.filter { !Role.isReserved($0.name) }.sorted { $0.name < $1.name }
    }

    private init(name: String) { self.name = name }

    private mutating func take(_ row: [String]) {
        self.exists = true
        self.isSuperuser = row[1] == "t"
        self.canLogIn = row[2] == "t"
        let membership = Membership(group: row[4], member: row[5], grantor: row[6])
        switch row[3] {
        case "group" where membership.group == Role.operators: self.powers.append(membership)
        case "group": self.memberships.append(membership)
        case "owner": self.ownerPaths.append(membership)
        case "member": self.members.append(membership)
        default: break
        }
    }

    /// Empty if nothing needs to change.
    ///
    /// - Parameter right: nil if the role is no user's. It then stays, with what SQL has granted it.
    package func change(for right: Right?, isAdministrator: Bool = false, on server: Server) -> Change {
        guard !self.isSuperuser else { return Change() }
        var change = self.changeOfGroup(for: right, on: server)
        if !isAdministrator { change.statements += self.powers.map { $0.revocation(on: server) } }
        guard right != nil, server.hasOperators else { return change }
        if isAdministrator {
            change.statements += self.promotion(on: server)
        } else if !self.members.contains(where: { $0.member == Role.operators }) {
            change.statements.append("GRANT \(quoted(self.name)) TO \(Role.operators)")
        }
        return change
    }

    /// Members of the role would share its powers, so it keeps none. A restore has to be one, and the powers wait for its end.
    private func promotion(on server: Server) -> [String] {
        guard !self.members.contains(where: { $0.member == Role.restorer }) else { return [] }
        let revocations = self.members.map { $0.revocation(on: server) }
        let options = server.hasOptions ? " WITH INHERIT TRUE" : ""
        return revocations + (self.powers.isEmpty ? ["GRANT \(Role.operators) TO \(quoted(self.name))\(options)"] : [])
    }

    private func changeOfGroup(for right: Right?, on server: Server) -> Change {
        var change = Change()
        let role = quoted(self.name)
        func revoke(_ membership: Membership) { change.statements.append(membership.revocation(on: server)) }
        if right != nil, !self.canLogIn {
            change.statements.append("\(self.exists ? "ALTER" : "CREATE") ROLE \(role) LOGIN")
        }

        let wanted = right.flatMap { Self.group(for: $0, on: server) }
        for membership in self.memberships where membership.group != wanted { revoke(membership) }
        // A writer owns what it has created after `SET ROLE NONE`, and could go on changing that.
        change.reassigns = wanted != Role.owner && self.memberships.contains { $0.group == Role.owner }
        guard let wanted, !self.memberships.contains(where: { $0.group == wanted }) else { return change }
        if wanted == Role.owner {
            // Two roles cannot be members of each other. Other grants depend on the superuser's, and go first.
            for path in self.ownerPaths where path.grantor != Role.superuser { revoke(path) }
            for path in self.ownerPaths where path.grantor == Role.superuser { revoke(path) }
            change.reassigns = self.exists
            change.isTakeover = self.exists
        }
        let options = server.hasOptions ? " WITH INHERIT TRUE, SET \(wanted == Role.owner)" : ""
        change.statements.append("GRANT \(wanted) TO \(role)\(options)")
        return change
    }

    /// Before version 16 any member can become the shared reader, and change the settings that all readers take from it. So
    /// readers are its members there only if that gives them something.
    private static func group(for right: Right, on server: Server) -> String? {
        right == .read && !server.hasOptions && !server.hasReaderGrants ? Role.viewer : Role.shared(by: right)
    }
}
