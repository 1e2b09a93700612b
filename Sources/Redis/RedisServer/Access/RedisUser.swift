import Accounts
import Authentication
import Cache
import NIOCore
import Platform
import Replication

/// A login's rights in one space, resolved once and shared by its connections.
final class RedisUser {
    let login: Login
    let rules: CommandRules
    let label: CrashLabel
    /// Follows the arguments of its scripts. Empty if nothing that a script can call is denied.
    let scriptTrailer: [UInt8]
    /// The node's lease, as last seen.
    var validUntil = NIODeadline.distantPast

    init(_ login: Login, in space: String) {
        self.login = login
        self.rules = CommandRules(login.account, in: space)
        self.label = CrashLabel(login.account.name)
        self.scriptTrailer = login.account.redis == .unrestricted ? [] : self.rules.encoded
    }

    var name: String { self.login.account.name }
}

extension RedisServer {
    struct UserKey: Hashable {
        var accessKey: String
        var space: GroupID
    }

    private static let maxResolvedUsers = 4096

    func user(_ login: Login, in space: GroupID) -> RedisUser {
        let key = UserKey(accessKey: login.credential.s3.id, space: space)
        if let known = self.users[key], known.login == login { return known }
        if self.users.count >= Self.maxResolvedUsers { self.users = [:] }
        let user = RedisUser(login, in: self.name(of: space))
        self.users[key] = user
        return user
    }

    /// Empty for a space that is gone, so only a right in all spaces applies to it.
    func name(of space: GroupID) -> String { space == .default ? "default" : self.backend?.name(ofSpace: space) ?? "" }

    /// Ends the connections of users who lost a right, their password or their database 0, and gives the others their new rights.
    func followAccounts() {
        for connection in self.connections.values {
            guard let login = connection.state.user?.login else { continue }
            guard let renewed = self.options.authenticator.renewed(login) else {
                connection.revoke()
                continue
            }
            guard renewed != login else { continue }
            connection.state.user = self.user(renewed, in: connection.space)
            if connection.hasLostFirstSpace(with: renewed.account) { connection.revoke() }
        }
    }
}
