import Accounts
import RedisProxy
import Replication

/// What the database number 0 stands for on the plain port. It is `default`, unless the user has rights in exactly one other
/// cache. In Redis, channels ignore the number, so applications send no SELECT on the connections that subscribe.
extension RedisConnection {
    /// The number of the cache that a connection of this user starts in. Nil stands for the user `default`.
    func numberOfFirstSpace(of account: Account?) -> Int64 {
        // If a proxy's default cache is gone, no other takes its place.
        if let home = self.proxy?.home {
            return self.server.discovery.source?.number(ofCache: home).map { Int64($0) } ?? -1
        }
        guard let account, !account.has(.read, in: "default"), let source = self.server.discovery.source else {
            return 0
        }
        let readable = account.grants.filter { $0.right >= .read }
        let caches = readable.compactMap { source.number(ofCache: Array($0.space.utf8)) }
        return caches.count == 1 ? Int64(caches[0]) : 0
    }

    /// Takes a connection that logs in to the user's first space, unless it has chosen one. It answers with an error if it
    /// returns false.
    func enterFirstSpace(of account: Account?) -> Bool {
        guard self.port == .plain, !self.state.hasChosenSpace else { return true }
        let number = self.numberOfFirstSpace(of: account)
        guard let space = self.space(of: number), space != self.space else { return true }
        guard self.state.watched.isEmpty, self.executing == nil else {
            // In `default` the user is refused everything. In the former user's cache, it could write to the wrong place.
            if self.space == .default { return true }
            self.fail("ERR keys of another space are watched: UNWATCH first, a transaction is of one space")
            return false
        }
        self.space = space
        self.state.selected = Int(number)
        self.trackSelectedSpace()
        return true
    }

    /// Whether the connection is in database 0, and new connections with these rights would use another cache as that.
    /// It then has to end:
    ///
    /// 1. An application without a database number holds a lock in its only cache.
    /// 2. Its user gets a right in `default`, so new connections start there, and one of them takes the same lock.
    func hasLostFirstSpace(with account: Account) -> Bool {
        guard self.port == .plain, !self.state.hasChosenSpace else { return false }
        guard let first = self.space(of: self.numberOfFirstSpace(of: account)), first != self.space else {
            return false
        }
        return account.has(.read, in: self.server.name(of: first))
    }

    /// Whether the client is in this cache as its database 0.
    func takesForZero(_ space: GroupID) -> Bool {
        self.port == .plain && !self.state.hasChosenSpace && self.space == space
    }

    /// The number that a client means by this one in SELECT. Pools select 0 when they take a connection back.
    func number(meantBy index: Int64) -> Int64 {
        index == 0 ? self.numberOfFirstSpace(of: self.state.user?.login.account) : index
    }
}
