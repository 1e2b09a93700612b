import Digests

/// The one user as whom a proxy logs in.
package struct ProxyLogin: Equatable, Sendable {
    /// Nil for the user `default`.
    package var user: String?
    /// Nil for a cluster without a password.
    package var password: String?
    /// The password before the last change. Clients may still give it, and the nodes decide whether it is valid.
    package var formerPassword: String?
    /// The cache that database 0 stands for. Without one, the node chooses it by the user's rights.
    package var cache: String?

    package init(user: String?, password: String?, cache: String? = nil) {
        self.user = user
        self.password = password
        self.cache = cache
    }

    /// The login after a reload. It remembers the same user's former password.
    package func replaced(by successor: ProxyLogin) -> ProxyLogin {
        guard successor.user == self.user else { return successor }
        var login = successor
        login.formerPassword = successor.password == self.password ? self.formerPassword : self.password
        return login
    }

    /// Those that a local client may give. There are none for a cluster without a password.
    package var passwords: [String] {
        guard let password else { return [] }
        return [password, self.formerPassword].compactMap { $0 }
    }

    /// What follows the greeting on each connection to a node.
    package var request: RequestWords? {
        guard let password else { return nil }
        return ["AUTH", self.user, password].compactMap { $0 }.map { Array($0.utf8) }
    }
}

/// Decides which of a local client's requests go to a node. The client has to give the proxy's own password, with the
/// user's name, with `default`, or with no name.
struct LoginGate {
    enum Verdict: Equatable {
        case forward(RequestWords)
        case answer([UInt8])
        case reset
        case quit
    }

    var login: ProxyLogin
    private var hasLoggedIn = false
    /// It outlasts a `RESET`, because earlier requests may still need a link.
    private var givenPassword: String?

    init(_ login: ProxyLogin) { self.login = login }

    var isOpen: Bool { self.hasLoggedIn || self.login.password == nil }

    /// The client's login at a node. It has the client's own password, so a client ends when that one is revoked.
    var request: RequestWords? { ProxyLogin(user: self.login.user, password: self.givenPassword).request }

    mutating func judge(_ words: RequestWords) -> Verdict {
        let name = words[0]
        if name.spells("quit") { return .quit }
        if name.spells("reset"), words.count == 1 {
            self.hasLoggedIn = false
            return .reset
        }
        if name.spells(ProxyRequest.name) { return .answer(.error("ERR a proxy does not serve another proxy")) }
        guard self.login.password != nil else { return self.judgeWithoutPassword(words) }
        if name.spells("auth") { return self.judgeAuth(words) }
        if name.spells("hello") { return self.judgeHello(words) }
        return self.forward(words)
    }

    /// A login that reached the node would be lost at the next one.
    private func judgeWithoutPassword(_ words: RequestWords) -> Verdict {
        let logsIn = words[0].spells("auth") || words[0].spells("hello") && Self.placeOfAuth(inHello: words) != nil
        return logsIn ? .answer(.error("ERR the proxy's file has no password, so it takes no login")) : .forward(words)
    }

    private mutating func judgeAuth(_ words: RequestWords) -> Verdict {
        guard words.count == 2 || words.count == 3 else { return .answer(.error("ERR syntax error")) }
        let isRight = self.logIn(user: words.count == 3 ? words[1] : nil, password: words[words.count - 1])
        return .answer(isRight ? .ok : Self.wrongPassword)
    }

    private mutating func judgeHello(_ words: RequestWords) -> Verdict {
        var rest = words
        while let at = Self.placeOfAuth(inHello: rest) {
            guard self.logIn(user: rest[at + 1], password: rest[at + 2]) else { return .answer(Self.wrongPassword) }
            rest.removeSubrange(at..<at + 3)
        }
        return self.forward(rest)
    }

    /// The only other option, SETNAME, has one argument.
    private static func placeOfAuth(inHello words: RequestWords) -> Int? {
        stride(from: 2, to: words.count - 2, by: 2).first { words[$0].spells("auth") }
    }

    private func forward(_ words: RequestWords) -> Verdict {
        self.isOpen ? .forward(words) : .answer(.error("NOAUTH Authentication required."))
    }

    private mutating func logIn(user: [UInt8]?, password: [UInt8]) -> Bool {
        // redis-cli sends an empty name for a URL that has none.
        let names = ["", "default", self.login.user ?? "default"].map { Array($0.utf8) }
        let isKnown = user.map { names.contains($0) } ?? true
        let match = self.login.passwords.first { areEqualInConstantTime($0.utf8, password) }
        guard let match, isKnown else { return false }
        self.givenPassword = match
        self.hasLoggedIn = true
        return true
    }

    private static let wrongPassword = [UInt8].error("WRONGPASS invalid username-password pair or user is disabled.")
}
