import Cache
import RedisProxy

/// Commands that clients send as they connect, and those of restores and proxies. `CommandTable` does not list them, so no
/// script, transaction or rule can name them.
extension RedisConnection {
    private enum Unlisted: String {
        case readonly, readwrite, asking, module
        case install = "kintsugi.install"

        var wordCount: Int {
            switch self {
            case .readonly, .readwrite, .asking: 1
            case .module: 2
            case .install: CommandTable.spec(.install).arity
            }
        }
    }

    func runUnlisted(_ arguments: RedisArguments) {
        if self.port == .plain, arguments.isWord(0, ProxyRequest.name) { return self.runForProxy(arguments) }
        guard self.state.version == 3 || self.subscriptions.isEmpty, arguments[0].count <= 16,
            let command = Unlisted(rawValue: arguments.text(0).lowercased()),
            command != .asking || self.port == .cluster
        else { return self.unknown(arguments) }
        if command == .module, arguments.count > 1, !arguments.isWord(1, "list") {
            return self.fail("ERR modules are not supported")
        }
        guard arguments.count == command.wordCount else { return self.failArity(command.rawValue) }
        guard self.isAuthenticated else { return self.fail("NOAUTH Authentication required.") }
        guard self.state.transaction == nil else {
            return self.fail("ERR '\(command.rawValue)' is not supported within a transaction")
        }
        switch command {
        case .module: return self.answer { $0.array(0) }
        case .readonly, .readwrite: self.redirection.readsAnywhere = command == .readonly
        case .install: return self.install(arguments)
        case .asking: break
        }
        self.answer { $0.ok() }
    }
}
