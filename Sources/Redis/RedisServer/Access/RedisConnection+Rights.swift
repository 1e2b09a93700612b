import Accounts
import Authentication
import Cache
import NIOCore
import Replication

/// What a user other than `default` may do. Texts as in Redis 7.0.15.
extension RedisConnection {
    /// Runs for every command. It answers with an error if it returns false.
    @inline(__always)
    func permits(_ user: RedisUser, _ spec: CommandSpec, _ arguments: RedisArguments) -> Bool {
        guard self.lastCommandAt < user.validUntil || self.renewLease(of: user) else { return false }
        guard let denial = user.rules.denial(of: spec.id, count: arguments.count - 1, { arguments[$0 + 1] }) else {
            return true
        }
        self.refuse(spec.id, denial)
        return false
    }

    private func renewLease(of user: RedisUser) -> Bool {
        user.validUntil = .uptimeNanoseconds(self.server.options.authenticator.leaseEnd)
        if self.lastCommandAt < user.validUntil { return true }
        if self.leaveToProxy() { return false }
        self.fail("NOQUORUM nothing was written: this node cannot confirm the user's rights")
        self.closeAfterReplies()
        return false
    }

    func refuse(_ id: CommandID, _ denial: CommandRules.Denial) {
        let text: String
        switch denial {
        case .command:
            self.server.denials.add(reason: "command", object: "\(self.lastCommand)", user: self.userName, of: self)
            text = "NOPERM this user has no permissions to run the '\(self.lastCommand)' command"
        case .key(let name), .channel(let name):
            let kind = denial == .key(name) ? "key" : "channel"
            let object = String(decoding: name.prefix(128), as: UTF8.self)
            self.server.denials.add(reason: kind, object: object, user: self.userName, of: self)
            text = "NOPERM this user has no permissions to access one of the \(kind)s used as arguments"
        }
        self.server.statistics.rejected(id)
        if id == .exec { self.abort(text) } else { self.fail(text) }
    }

    /// Answers with an error if it returns false.
    func permitsSelecting(_ space: GroupID) -> Bool {
        let name = self.server.name(of: space)
        // Pools select database 0 when they take a connection back.
        guard let user = self.state.user, space != .default, !user.login.account.has(.read, in: name) else {
            return true
        }
        self.server.denials.add(reason: "command", object: "select", user: user.name, of: self)
        self.fail("NOPERM this user has no permissions in the space '\(name)'")
        return false
    }

    /// The canonical form of a command. A script takes along the rules that its calls must obey.
    @inline(__always)
    func encode(_ id: CommandID, _ arguments: RedisArguments, database: Int, into out: inout [UInt8]) {
        arguments.encode(id, database: database, into: &out)
        if id.isScript, let user = self.state.user { out += user.scriptTrailer }
    }
}
