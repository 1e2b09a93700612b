import Accounts
import Authentication
import Platform
import PostgresRelay

extension PostgresSession {
    /// Returns false at once if the database is not the router's.
    func route(to name: String, _ parameters: [String: String]) throws -> Bool {
        guard let router = self.server.options.router, router.routes(name) else { return false }
        router.relay(try self.handOver(to: name, parameters, needing: .connect))
        return true
    }

    func handOver(to name: String, _ parameters: [String: String], needing least: Right) throws -> RoutedClient {
        let account = self.login.value?.account
        guard account?.has(least, in: name) ?? true else {
            throw PostgresError("42501", "permission denied for database \"\(name)\"")
        }
        let mode = Self.readMode(in: parameters)
        guard ["linearizable", "stale"].contains(mode) else {
            throw PostgresError("22023", "invalid value for parameter \"kintsugi.read\": it is linearizable, or stale")
        }
        try self.flush()
        var renewedFor: UInt64?
        var client = RoutedClient(
            connection: self.stream.lend(), database: name, parameters: parameters,
            isGone: { self.cancellation.isGone },
            hasRights: { account == nil || self.renewLogin(knowing: &renewedFor) })
        client.readsStale = mode == "stale"
        if let proxy {
            client.proxy = RoutedProxy(
                isRecalled: { proxy.entry?.isRecalled == true }, isDismissed: { self.isDismissed })
        }
        guard let account else { return client }
        client.user = RoutedUser(name: account.name, generation: self.server.options.authenticator.table.generation)
        client.right = account.right(in: name) ?? least
        client.isAdministrator = account.isAdministrator
        return client
    }

    /// A right that the user gains reaches its role in PostgreSQL, and so this session, which must end when that right goes again.
    ///
    /// - Parameter known: the generation of the accounts at the last renewal. While that stays, only the lease can end a login.
    private func renewLogin(knowing known: inout UInt64?) -> Bool {
        let authenticator = self.server.options.authenticator
        // In this order, so that a lease that came with newer accounts never vouches for older ones.
        let leaseEnd = authenticator.leaseEnd
        let generation = authenticator.table.generation
        guard generation != known else { return monotonicNow() < leaseEnd }
        guard let login = self.login.value else { return true }
        guard let renewed = authenticator.renewed(login) else { return false }
        known = generation
        if renewed.account.grants != login.account.grants { self.login.value = renewed }
        return true
    }
}
