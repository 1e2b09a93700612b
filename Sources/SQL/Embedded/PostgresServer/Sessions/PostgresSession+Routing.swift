import Accounts
import PostgresRelay

extension PostgresSession {
    /// Returns false at once if the database is not the router's.
    func route(to name: String, _ parameters: [String: String]) throws -> Bool {
        guard let router = self.server.options.router, router.routes(name) else { return false }
        router.relay(try self.handOver(to: name, parameters))
        return true
    }

    func handOver(to name: String, _ parameters: [String: String]) throws -> RoutedClient {
        let account = self.login.value?.account
        guard account?.has(.read, in: name) ?? true else {
            throw PostgresError("42501", "permission denied for database \"\(name)\"")
        }
        try self.flush()
        return RoutedClient(
            connection: self.stream.lend(), database: name, parameters: parameters,
            mayWrite: account?.has(.write, in: name) ?? true, isAdministrator: self.isAdministrator,
            isWelcome: { !self.cancellation.isGone && (try? self.checkLogin()) != nil })
    }
}
