import Accounts
import Authentication
import Cache
import DequeModule
import Digests
import NIOCore
import Replication

/// AUTH, and the AUTH option of HELLO.
extension RedisConnection {
    private enum Verdict {
        case defaultUser
        case user(Login, space: [UInt8]?)
        case wrong
        /// This node does not know the users just now.
        case undecided
    }

    var userName: String { self.state.user?.name ?? Account.defaultName }
    var remoteHost: String {
        String(self.remoteAddress.dropLast(self.remoteAddress.reversed().prefix { $0 != ":" }.count + 1))
    }

    func isPassword(_ password: UnsafeRawBufferPointer) -> Bool {
        self.server.options.password.map { areEqualInConstantTime($0.utf8, password) } ?? true
    }

    /// On the Cluster port, which has no SELECT, the name is `USER@SPACE`, or a space's name with the shared password.
    private func parse(loginName name: [UInt8]) -> (user: String, space: [UInt8]?) {
        let parts = self.port == .cluster ? name.split(separator: UInt8(ascii: "@"), maxSplits: 1) : [name[...]]
        return (String(decoding: parts.first ?? [], as: UTF8.self), parts.dropFirst().first.map { Array($0) })
    }

    private func judge(_ name: [UInt8]?, _ password: UnsafeRawBufferPointer) -> Verdict {
        guard let name, !name.elementsEqual(Account.defaultName.utf8) else {
            return self.isPassword(password) ? .defaultUser : .wrong
        }
        let authenticator = self.server.options.authenticator
        let (user, space) = self.parse(loginName: name)
        if let login = authenticator.table.login(user, password: Array(password)) {
            return authenticator.isCurrent ? .user(login, space: space) : .undecided
        }
        if self.port == .cluster, self.isPassword(password) { return .defaultUser }
        return authenticator.isLoaded ? .wrong : .undecided
    }

    /// Answers with an error if it returns false.
    func logIn(_ name: UnsafeRawBufferPointer?, _ password: UnsafeRawBufferPointer) -> Bool {
        // A transaction's logins are not slowed down, so a user could guess passwords there.
        guard self.executing == nil || self.state.user == nil else {
            self.fail("ERR AUTH is not supported within a transaction")
            return false
        }
        let name = name.map { Array($0) }
        switch self.judge(name, password) {
        case .defaultUser where self.port != .cluster || self.enterSpace(named: name ?? []):
            guard self.enterFirstSpace(of: nil) else { return false }
            self.become(nil)
        case .user(let login, let space) where self.port != .cluster || self.enterSpace(space, as: login.account):
            guard self.enterFirstSpace(of: login.account) else { return false }
            self.become(login)
        case .undecided:
            if self.leaveToProxy() { return false }
            self.fail("LOADING this node cannot check users just now: try again, or ask another node")
            return false
        case .defaultUser, .user, .wrong:
            self.server.note(.login, of: self.remoteAddress)
            self.fail("WRONGPASS invalid username-password pair or user is disabled.")
            return false
        }
        self.isAuthenticated = true
        return true
    }

    /// Without a name, the first cache that the user has a right in.
    private func enterSpace(_ name: [UInt8]?, as account: Account) -> Bool {
        if let name { return self.enterSpace(named: name) }
        if !account.has(.read, in: "default"),
            account.grants.contains(where: { $0.right >= .read && self.enterSpace(named: Array($0.space.utf8)) })
        {
            return true
        }
        return self.enterSpace(named: [])
    }

    /// What the former user listened to ends, since a revocation would no longer find this connection.
    func become(_ login: Login?) {
        if let former = self.state.user, former.login.credential != login?.credential {
            self.server.unsubscribe(self)
            self.server.monitors.remove(self.id)
        }
        self.state.user = login.map { self.server.user($0, in: self.space) }
    }

    /// An administrator who has changed its own account still gets the reply, which may hold its new password.
    func revoke() {
        self.server.unsubscribe(self)
        self.server.monitors.remove(self.id)
        guard case .operation(.administration, _, _, _)? = self.replies.owed.first else { return self.cutOff() }
        if !self.isClosing { self.closeAfterReplies() }
    }

    // MARK: Slowing down

    /// Counts the logins in an AUTH or HELLO, and runs it when `LoginThrottle` allows. The connection waits with it.
    func throttle(_ spec: CommandSpec, _ arguments: RedisArguments, then run: @escaping (RedisArguments) -> Void) {
        guard self.executing == nil else { return run(arguments) }
        var delay = 0
        for (name, password) in Self.credentials(in: arguments, of: spec.id) {
            let hasFailed = if case .wrong = self.judge(name, password) { true } else { false }
            let user = name.map { self.parse(loginName: Array($0.prefix(64))).user } ?? Account.defaultName
            delay = self.server.options.authenticator.delay(
                ofLogin: user, from: self.remoteHost, over: "redis", hasFailed: hasFailed)
            guard hasFailed else { continue }
            let isKnown = name == nil || self.server.options.authenticator.table[user] != nil
            self.server.denials.add(reason: "auth", object: "AUTH", user: isKnown ? user : "(unknown)", of: self)
            break
        }
        guard delay > 0 else { return run(arguments) }
        let replay = arguments.copied()
        self.isBlocked = true
        self.server.loop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(delay))) {
            guard !self.isClosing else { return }
            self.isBlocked = false
            replay(run)
            self.resume()
            self.server.backend?.turn()
        }
    }

    private static func credentials(
        in arguments: RedisArguments, of id: CommandID
    ) -> [(name: [UInt8]?, password: UnsafeRawBufferPointer)] {
        guard id == .hello else {
            return [(arguments.count > 2 ? Array(arguments[1]) : nil, arguments[arguments.count - 1])]
        }
        var found: [(name: [UInt8]?, password: UnsafeRawBufferPointer)] = []
        var at = 2
        while at + 2 < arguments.count {
            let isLogin = arguments.isWord(at, "auth")
            if isLogin { found.append((Array(arguments[at + 1]), arguments[at + 2])) }
            at += isLogin ? 3 : 2
        }
        return found
    }
}

extension RedisArguments {
    /// Keeps the words beyond the input's lifetime, and lends them to the closure that it is given.
    func copied() -> ((RedisArguments) -> Void) -> Void {
        var bytes: [UInt8] = []
        let ranges = (0..<self.count).map { at in
            bytes += self[at]
            return bytes.count - self[at].count..<bytes.count
        }
        return { [bytes] body in bytes.withUnsafeBytes { body(RedisArguments(bytes: $0, ranges: ranges)) } }
    }

    /// Such a request is not shown by MONITOR or SLOWLOG.
    var mayHoldPassword: Bool {
        self.isWord(0, "auth") || self.isWord(0, "hello")
            || self.count > 1
                && (self.isWord(0, "acl") && self.isWord(1, "setuser")
                    || self.isWord(0, "kintsugi") && ["USER", "BACKUP"].contains(self.text(1).uppercased()))
    }
}
