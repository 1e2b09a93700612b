import Accounts
import Authentication
import Cache
import DequeModule
import Replication

/// What `CLIENT TRACKING ON` has said, and what has followed from it.
struct Tracking {
    enum Mode { case standard, optIn, optOut, broadcast }

    var mode = Mode.standard
    var prefixes: [[UInt8]] = []
    /// NOLOOP.
    var skipsOwnWrites = false
    var redirect: ConnectionID?
    var isRedirectBroken = false
    /// `CLIENT CACHING` has made an exception for the next command or transaction.
    var isException = false
    /// Those that it is tracked in, and whether it has asked anything there. It leaves one at SELECT only if it has not.
    var spaces: [GroupID: Bool] = [:]
    /// A tracked request that may run a script is under way.
    var awaitsScript = false
    /// Of the read that waits for elements. Nothing is held back for its reply, so that is never to be remembered.
    var awaitedKeys: [[UInt8]] = []

    var tracksNextRead: Bool {
        switch self.mode {
        case .standard: true
        case .optIn: self.isException
        case .optOut: !self.isException
        case .broadcast: false
        }
    }
}

/// Client-side caching. Texts as in Redis 7.4.
extension RedisConnection {
    /// A client that asks for more `BCAST` prefixes, or for a longer one, gets an error.
    private static let maxPrefixes = 256
    private static let maxPrefixBytes = 1024

    // MARK: CLIENT TRACKING

    func clientTracking(_ arguments: RedisArguments) {
        guard let wanted = self.trackingOptions(arguments) else { return }
        if arguments.isWord(2, "off") {
            self.endTracking()
            return self.answer { $0.ok() }
        }
        guard arguments.isWord(2, "on") else { return self.fail("ERR syntax error") }
        if let refusal = self.refusal(of: wanted) { return self.fail(refusal) }
        // A sentinel has no keys, and its clients have no right to hear of any.
        guard self.port != .sentinel else { return self.answer { $0.ok() } }
        // Clients send it with their first words, and give up at an error.
        let backend = self.server.backend
        self.hold(arguments, until: { backend?.supports(.redis74) == true }) { _ in
            guard backend?.supports(.redis74) == true else {
                return self.fail(backend?.hasServed == true ? Self.needsUpgrade : "\(PostponedRequest.loading)")
            }
            self.beginTracking(wanted)
        }
    }

    /// Nil after an error.
    private func trackingOptions(_ arguments: RedisArguments) -> Tracking? {
        var tracking = Tracking()
        var modes: Set<Tracking.Mode> = []
        var refusal: String?
        var at = 3
        while at < arguments.count, refusal == nil {
            let hasValue = at + 1 < arguments.count
            switch arguments.text(at).lowercased() {
            case "bcast": modes.insert(.broadcast)
            case "optin": modes.insert(.optIn)
            case "optout": modes.insert(.optOut)
            case "noloop": tracking.skipsOwnWrites = true
            case "prefix" where hasValue:
                at += 1
                tracking.prefixes.append(Array(arguments[at]))
            case "redirect" where hasValue && tracking.redirect != nil:
                refusal = "ERR A client can only redirect to a single other client"
            case "redirect" where hasValue:
                at += 1
                guard let id = self.number(arguments[at]) else { return nil }
                tracking.redirect = ConnectionID(clamping: id)
                if self.redirectTarget(ConnectionID(clamping: id)) == nil {
                    refusal = "ERR The client ID you want redirect to does not exist"
                }
            default: refusal = "ERR syntax error"
            }
            at += 1
        }
        if modes.count > 1, refusal == nil {
            refusal =
                modes.contains(.broadcast)
                ? "ERR OPTIN and OPTOUT are not compatible with BCAST"
                : "ERR You can't specify both OPTIN mode and OPTOUT mode"
        }
        if let refusal {
            self.fail(refusal)
            return nil
        }
        tracking.mode = modes.first ?? .standard
        return tracking
    }

    private func refusal(of wanted: Tracking) -> String? {
        let advice = "before disabling tracking for this client, and then re-enabling it with a different mode."
        guard wanted.prefixes.isEmpty || wanted.mode == .broadcast else {
            return "ERR PREFIX option requires BCAST mode to be enabled"
        }
        if let mode = self.state.tracking?.mode, mode != wanted.mode {
            if [mode, wanted.mode].contains(.broadcast) { return "ERR You can't switch BCAST mode on/off \(advice)" }
            if ![mode, wanted.mode].contains(.standard) { return "ERR You can't switch OPTIN/OPTOUT mode \(advice)" }
        }
        let existing = self.state.tracking?.prefixes ?? []
        guard existing.count + wanted.prefixes.count <= Self.maxPrefixes,
            wanted.prefixes.allSatisfy({ $0.count <= Self.maxPrefixBytes })
        else { return "ERR a client may track \(Self.maxPrefixes) prefixes of \(Self.maxPrefixBytes) bytes each" }
        for (at, prefix) in wanted.prefixes.enumerated() {
            for (kind, others) in [("an existing", existing[...]), ("another provided", wanted.prefixes[(at + 1)...])] {
                guard let other = others.first(where: { $0.starts(with: prefix) || prefix.starts(with: $0) }) else {
                    continue
                }
                let names = [prefix, other].map { String(decoding: $0, as: UTF8.self) }
                return "ERR Prefix '\(names[0])' overlaps with \(kind) prefix '\(names[1])'. "
                    + "Prefixes for a single client must not overlap."
            }
        }
        return nil
    }

    private func beginTracking(_ wanted: Tracking) {
        var tracking = self.state.tracking ?? Tracking()
        tracking.mode = wanted.mode
        tracking.skipsOwnWrites = wanted.skipsOwnWrites
        tracking.redirect = wanted.redirect
        tracking.isRedirectBroken = false
        if wanted.mode == .broadcast {
            let prefixes = Set(tracking.prefixes + (wanted.prefixes.isEmpty ? [[]] : wanted.prefixes))
            tracking.prefixes = prefixes.sorted { $0.lexicographicallyPrecedes($1) }
        }
        self.state.tracking = tracking
        self.trackSelectedSpace()
        self.answer { $0.ok() }
    }

    func endTracking() {
        guard let tracking = self.state.tracking.take() else { return }
        for space in tracking.spaces.keys { self.server.trackers.remove(self.id, from: space) }
    }

    /// Clients turn tracking on before they select their cache.
    func trackSelectedSpace() {
        guard let tracking = self.state.tracking, tracking.spaces[self.space] == nil else { return }
        for (space, hasAsked) in tracking.spaces where !hasAsked {
            self.state.tracking?.spaces[space] = nil
            self.server.trackers.remove(self.id, from: space)
        }
        self.state.tracking?.spaces[self.space] = false
        self.server.trackers.add(self.id, to: self.space, isBroadcast: tracking.mode == .broadcast)
    }

    /// Another user's connection would learn the names of keys that it may not read.
    private func redirectTarget(_ id: ConnectionID) -> RedisConnection? {
        guard let target = self.server.connections[id], target.isAuthenticated, !target.isClosing,
            target.port != .sentinel, target.userName == self.userName
        else { return nil }
        return target
    }

    // MARK: CLIENT CACHING and TRACKINGINFO

    func clientCaching(_ arguments: RedisArguments) {
        guard let mode = self.state.tracking?.mode else {
            return self.fail(
                "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
            )
        }
        let isYes = arguments.isWord(2, "yes")
        guard isYes || arguments.isWord(2, "no") else { return self.fail("ERR syntax error") }
        guard mode == (isYes ? .optIn : .optOut) else {
            let (word, name) = isYes ? ("YES", "OPTIN") : ("NO", "OPTOUT")
            return self.fail("ERR CLIENT CACHING \(word) is only valid when tracking is enabled in \(name) mode.")
        }
        self.state.tracking?.isException = true
        self.answer { $0.ok() }
    }

    /// After each request. The exception outlasts other CLIENT commands, and holds for a whole transaction.
    func endCachingException() {
        guard self.state.transaction == nil, !"\(self.lastCommand)".hasPrefix("client|") else { return }
        self.state.tracking?.isException = false
    }

    /// As CLIENT GETREDIR has it: -1 without tracking, and 0 without a redirect.
    var redirectNumber: Int64 { self.state.tracking.map { Int64(clamping: $0.redirect ?? 0) } ?? -1 }

    /// For CLIENT LIST.
    var trackingFlags: String {
        guard let tracking = self.state.tracking else { return "" }
        return "t" + (tracking.isRedirectBroken ? "R" : "") + (tracking.mode == .broadcast ? "B" : "")
    }

    func trackingInfo() {
        var flags = [self.state.tracking == nil ? "off" : "on"]
        if let tracking = self.state.tracking {
            switch tracking.mode {
            case .standard: break
            case .broadcast: flags.append("bcast")
            case .optIn: flags += tracking.isException ? ["optin", "caching-yes"] : ["optin"]
            case .optOut: flags += tracking.isException ? ["optout", "caching-no"] : ["optout"]
            }
            if tracking.skipsOwnWrites { flags.append("noloop") }
            if tracking.isRedirectBroken { flags.append("broken_redirect") }
        }
        let (redirect, prefixes) = (self.redirectNumber, self.state.tracking?.prefixes ?? [])
        self.answer { reply in
            reply.map(3)
            reply.bulk("flags")
            reply.set(flags.count)
            for flag in flags { reply.bulk(text: flag) }
            reply.bulk("redirect")
            reply.integer(redirect)
            reply.bulk("prefixes")
            reply.array(prefixes.count)
            for prefix in prefixes { reply.bulk(prefix) }
        }
    }

    // MARK: Reads

    /// The request's reply is owed already, and it has not been submitted yet.
    func track(_ command: [UInt8], _ purpose: Purpose) {
        self.trackSelectedSpace()
        self.state.tracking?.spaces[self.space] = true
        if self.replies.owed.count == 1 { self.state.tracking?.awaitsScript = false }
        guard self.state.tracking?.tracksNextRead == true else { return }
        let (id, keys) = command.withUnsafeBytes { (CommandReader($0)?.id, CommandTable.keysRead(by: $0)) }
        if id?.isScript == true || id == .trial || id == .exec { self.state.tracking?.awaitsScript = true }
        if purpose == .blocking {
            self.state.tracking?.awaitedKeys = keys
        } else if !keys.isEmpty {
            self.server.trackers.track(keys, for: self.id, in: self.space)
        }
    }

    func scriptRead(_ keys: [[UInt8]], in space: GroupID) {
        if self.state.tracking?.awaitsScript == true { self.server.trackers.track(keys, for: self.id, in: space) }
    }

    /// A transaction has asked for tracking itself. Its reads are over by then, so the client must not remember them.
    func invalidateReads(of command: [UInt8]) {
        let (id, keys) = command.withUnsafeBytes { (CommandReader($0)?.id, CommandTable.keysRead(by: $0)) }
        if id?.isScript == true { self.invalidations.add(.everything) }
        if !keys.isEmpty { self.invalidations.add(.keys(keys)) }
    }

    /// A request has got its reply.
    func sendInvalidations(after purpose: Purpose) {
        self.invalidations.noteAnswered()
        if purpose == .blocking, let keys = self.state.tracking?.awaitedKeys, !keys.isEmpty {
            self.state.tracking?.awaitedKeys = []
            self.invalidations.add(.keys(keys))
        }
        if !self.invalidations.isEmpty { self.sendInvalidations() }
    }

    // MARK: Invalidations

    /// One message for each prefix, with the keys that the user may read.
    func broadcast(_ keys: [[UInt8]], of space: GroupID) {
        var keys = keys
        if let login = self.state.user?.login {
            guard login.account.has(.read, in: self.server.name(of: space)) else { return }
            keys = keys.filter(self.server.user(login, in: space).rules.mayRead)
        }
        for prefix in self.state.tracking?.prefixes ?? [] {
            let matching = keys.filter { $0.starts(with: prefix) }
            if !matching.isEmpty { self.invalidate(.keys(matching)) }
        }
    }

    func invalidate(_ invalidation: Invalidation) {
        self.invalidations.add(invalidation)
        self.sendInvalidations()
    }

    /// Between two replies, never within one.
    func sendInvalidations() {
        while let invalidation = self.invalidations.next() {
            guard let tracking = self.state.tracking else { continue }
            guard let id = tracking.redirect else {
                self.push(invalidation, isRedirected: false)
                continue
            }
            if let target = self.redirectTarget(id) {
                target.push(invalidation, isRedirected: true)
            } else {
                self.reportBrokenRedirect(to: id)
            }
        }
    }

    /// A RESP2 connection takes it only as a message, while it is subscribed.
    private func push(_ invalidation: Invalidation, isRedirected: Bool) {
        var message = ReplyBuffer()
        if self.state.version == 3 {
            message.push(2)
            message.bulk("invalidate")
        } else {
            guard isRedirected, !self.subscriptions.isEmpty else { return }
            message.array(3)
            message.bulk("message")
            message.bulk("__redis__:invalidate")
        }
        switch invalidation {
        case .everything: if self.state.version == 3 { message.null() } else { message.bytes += "$-1\r\n".utf8 }
        case .keys(let keys):
            message.array(keys.count)
            for key in keys { message.bulk(key) }
        }
        self.push(message.bytes)
    }

    private func reportBrokenRedirect(to id: ConnectionID) {
        self.state.tracking?.isRedirectBroken = true
        guard self.state.version == 3 else { return }
        var message = ReplyBuffer()
        message.push(2)
        message.bulk("tracking-redir-broken")
        message.integer(Int64(clamping: id))
        self.push(message.bytes)
    }
}
