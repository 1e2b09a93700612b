import Accounts
import Authentication
import Cache
import NIOCore
import Replication

/// CLIENT and COMMAND.
extension RedisConnection {
    func client(_ arguments: RedisArguments) {
        guard let subcommand = CommandTable.subcommand(of: .client, named: arguments[1]) else { return }
        switch "\(subcommand.name)" {
        case "id": self.answer { $0.integer(Int64(self.id)) }
        case "getname": self.answer { if self.state.name.isEmpty { $0.null() } else { $0.bulk(self.state.name) } }
        case "setname":
            let name = Array(arguments[2])
            guard Self.isName(name) else { return self.fail(Self.badName) }
            self.state.name = name
            self.answer { $0.ok() }
        case "setinfo": self.setInfo(arguments)
        // The only capability is to follow redirects from a replica, and every node takes writes.
        case "capa": self.answer { $0.ok() }
        case "info": self.answer { $0.verbatim(Array((self.description + "\n").utf8)) }
        case "list": self.clientList(arguments)
        case "kill": self.clientKill(arguments)
        case "no-evict":
            guard arguments.isWord(2, "on") || arguments.isWord(2, "off") else { return self.fail("ERR syntax error") }
            self.state.noEvict = arguments.isWord(2, "on")
            self.answer { $0.ok() }
        case "no-touch":
            guard arguments.isWord(2, "on") || arguments.isWord(2, "off") else { return self.fail("ERR syntax error") }
            guard !self.lacks(.redis74) else { return self.fail(Self.needsUpgrade) }
            self.state.noTouch = arguments.isWord(2, "on")
            self.answer { $0.ok() }
        case "tracking": self.clientTracking(arguments)
        case "trackinginfo": self.trackingInfo()
        case "caching": self.clientCaching(arguments)
        case "getredir": self.answer { $0.integer(self.redirectNumber) }
        case "unblock": self.clientUnblock(arguments)
        case "reply":
            if arguments.isWord(2, "on") {
                self.state.replyMode = .on
                self.answer { $0.ok() }
            } else if arguments.isWord(2, "off") {
                self.state.replyMode = .off
            } else if arguments.isWord(2, "skip") {
                if self.state.replyMode != .off { self.state.replyMode = .skipNext }
            } else {
                self.fail("ERR syntax error")
            }
        default: self.help(Self.clientHelp)
        }
    }

    private func setInfo(_ arguments: RedisArguments) {
        let value = Array(arguments[3])
        let isName = arguments.isWord(2, "lib-name")
        guard isName || arguments.isWord(2, "lib-ver") else {
            return self.fail("ERR Unrecognized option '", arguments[2], "'")
        }
        guard Self.isName(value) else {
            return self.fail(
                "ERR \(isName ? "lib-name" : "lib-ver") cannot contain spaces, newlines or special characters.")
        }
        if isName { self.state.library.name = value } else { self.state.library.version = value }
        self.answer { $0.ok() }
    }

    /// A line of CLIENT LIST: Redis's fields in its order; what has no meaning here is 0.
    var description: String {
        let now = NIODeadline.now()
        func seconds(_ since: NIODeadline) -> Int64 { (now - since).nanoseconds / 1_000_000_000 }
        let name = String(decoding: self.state.name, as: UTF8.self)
        let queued = self.state.transaction?.commands.count ?? self.executing
        let flags =
            (queued == nil ? "" : "x") + (self.state.noEvict ? "e" : "") + (self.subscriptions.isEmpty ? "" : "P")
            + self.trackingFlags + (self.state.noTouch ? "T" : "")
        let library = [self.state.library.name, self.state.library.version].map { String(decoding: $0, as: UTF8.self) }
        let unsent = self.unsentBytes
        return "id=\(self.id) addr=\(self.remoteAddress) laddr=\(self.localAddress) fd=-1 name=\(name) "
            + "age=\(seconds(self.openedAt)) idle=\(seconds(self.lastCommandAt)) flags=\(flags.isEmpty ? "N" : flags) "
            + "db=\(self.state.selected) sub=\(self.subscriptionCount(.channel)) "
            + "psub=\(self.subscriptionCount(.pattern)) ssub=\(self.subscriptionCount(.shard)) multi=\(queued ?? -1) qbuf=0 qbuf-free=0 argv-mem=0 "
            + "multi-mem=\(self.state.transaction?.bytes ?? 0) rbs=0 rbp=0 obl=0 oll=0 omem=\(unsent) tot-mem=\(unsent) "
            + "events=r cmd=\(self.lastCommand) user=\(self.userName) redir=\(self.redirectNumber) resp=\(self.state.version) "
            + "lib-name=\(library[0]) lib-ver=\(library[1])"
    }

    /// Selects the clients of a TYPE of CLIENT LIST or KILL. For an unknown one, it answers with an error.
    private func filter(ofType word: UnsafeRawBufferPointer) -> ((RedisConnection) -> Bool)? {
        if spells(word, "normal") { return { $0.subscriptions.isEmpty } }
        if spells(word, "pubsub") { return { !$0.subscriptions.isEmpty } }
        let others: [StaticString] = ["master", "replica", "slave"]
        if others.contains(where: { spells(word, $0) }) { return { _ in false } }
        self.fail("ERR Unknown client type '", word, "'")
        return nil
    }

    private func clientList(_ arguments: RedisArguments) {
        var chosen = self.server.connections.values.sorted { $0.id < $1.id }
        if arguments.count == 4, arguments.isWord(2, "type") {
            guard let isOfType = self.filter(ofType: arguments[3]) else { return }
            chosen = chosen.filter(isOfType)
        } else if arguments.count > 3, arguments.isWord(2, "id") {
            var ids: [ConnectionID] = []
            for at in 3..<arguments.count {
                guard let id = integer(arguments[at]) else { return self.fail("ERR Invalid client ID") }
                if id > 0 { ids.append(ConnectionID(id)) }
            }
            chosen = ids.compactMap { self.server.connections[$0] }
        } else if arguments.count != 2 {
            return self.fail("ERR syntax error")
        }
        let text = chosen.map { $0.description + "\n" }.joined()
        self.answer { $0.verbatim(Array(text.utf8)) }
    }

    private func clientKill(_ arguments: RedisArguments) {
        if arguments.count == 3 {
            let address = arguments.text(2)
            guard let found = self.server.connections.values.first(where: { $0.remoteAddress == address }) else {
                return self.fail("ERR No such client")
            }
            self.answer { $0.ok() }
            return found === self ? self.closeAfterReplies() : found.close()
        }
        var filters: [(RedisConnection) -> Bool] = []
        var skipsSelf = true
        var at = 2
        while at < arguments.count {
            guard at + 1 < arguments.count else { return self.fail("ERR syntax error") }
            let value = arguments.text(at + 1)
            if arguments.isWord(at, "id") {
                let text: StaticString = "ERR client-id should be greater than 0"
                guard let id = self.number(arguments[at + 1], in: 1...Int64.max, text, outOfRange: text) else { return }
                filters.append { $0.id == ConnectionID(id) }
            } else if arguments.isWord(at, "addr") {
                filters.append { $0.remoteAddress == value }
            } else if arguments.isWord(at, "maxage") {
                guard let seconds = self.number(arguments[at + 1], in: 1...Int64(UInt32.max)) else { return }
                filters.append { NIODeadline.now() - $0.openedAt >= .seconds(seconds) }
            } else if arguments.isWord(at, "laddr") {
                filters.append { $0.localAddress == value }
            } else if arguments.isWord(at, "user") {
                guard value == Account.defaultName || self.server.options.authenticator.table[value] != nil else {
                    return self.fail("ERR No such user '", arguments[at + 1], "'")
                }
                filters.append { $0.userName == value }
            } else if arguments.isWord(at, "type") {
                guard let isOfType = self.filter(ofType: arguments[at + 1]) else { return }
                filters.append(isOfType)
            } else if arguments.isWord(at, "skipme") {
                guard arguments.isWord(at + 1, "yes") || arguments.isWord(at + 1, "no") else {
                    return self.fail("ERR syntax error")
                }
                skipsSelf = arguments.isWord(at + 1, "yes")
            } else {
                return self.fail("ERR syntax error")
            }
            at += 2
        }
        let victims = self.server.connections.values.filter { connection in
            !(skipsSelf && connection === self) && filters.allSatisfy { $0(connection) }
        }
        self.answer { $0.integer(Int64(victims.count)) }
        for victim in victims { if victim === self { self.closeAfterReplies() } else { victim.close() } }
    }

    private func clientUnblock(_ arguments: RedisArguments) {
        guard arguments.count <= 4 else { return self.fail("ERR syntax error") }
        let isError = arguments.count == 4 && arguments.isWord(3, "error")
        guard arguments.count == 3 || isError || arguments.isWord(3, "timeout") else {
            return self.fail("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
        }
        guard let id = self.number(arguments[2]) else { return }
        let waited = id > 0 && self.server.unblock(ConnectionID(id), isError ? .unblocked : .timeout)
        self.answer { $0.integer(waited ? 1 : 0) }
    }

    func help(_ lines: [StaticString]) {
        self.answer { reply in
            reply.array(lines.count)
            for line in lines { reply.simple(line) }
        }
    }

    // MARK: COMMAND

    func commandTable(_ arguments: RedisArguments) {
        let names = CommandTexts.names
        /// The names asked for, in lower case; all where there are none.
        func asked() -> [[UInt8]] {
            arguments.count == 2 ? names : (2..<arguments.count).map { Array(arguments.text($0).lowercased().utf8) }
        }
        let subcommand = arguments.count == 1 ? "info" : arguments.text(1).lowercased()
        switch subcommand {
        case "count": self.answer { $0.integer(Int64(names.count)) }
        case "info":
            let chosen = arguments.count == 1 ? names : asked()
            self.answer { reply in
                reply.array(chosen.count)
                for name in chosen {
                    if let found = CommandTexts.all.information[name] { found.write(to: &reply) } else { reply.null() }
                }
            }
        case "docs":
            let chosen = asked().filter { CommandTexts.all.documentation[$0] != nil }
            self.answer { reply in
                reply.map(chosen.count)
                for name in chosen {
                    reply.bulk(name)
                    CommandTexts.all.documentation[name]?.write(to: &reply)
                }
            }
        case "list": self.commandList(arguments)
        case "getkeys": self.getKeys(arguments)
        case "getkeysandflags": self.getKeys(arguments, withFlags: true)
        default: self.help(Self.commandHelp)
        }
    }

    private func commandList(_ arguments: RedisArguments) {
        var chosen = Array(CommandTexts.all.information.keys)
        if arguments.count > 2 {
            guard arguments.count == 5, arguments.isWord(2, "filterby") else { return self.fail("ERR syntax error") }
            if arguments.isWord(3, "module") {
                chosen = []
            } else if arguments.isWord(3, "aclcat") {
                let category = Array("@\(arguments.text(4).lowercased())".utf8)
                chosen = chosen.filter { name in
                    CommandTexts.all.information[name]!.elements[6].elements.contains { $0.bytes == category }
                }
            } else if arguments.isWord(3, "pattern") {
                let pattern = arguments[4]
                chosen = chosen.filter { name in name.withUnsafeBytes { globMatches(pattern, $0, ignoresCase: true) } }
            } else {
                return self.fail("ERR syntax error")
            }
        }
        chosen.sort { $0.lexicographicallyPrecedes($1) }
        self.answer { reply in
            reply.array(chosen.count)
            for name in chosen { reply.bulk(name) }
        }
    }

    // MARK: HELP

    // Redis's lines for the subcommands that there are.

    private static let clientHelp: [StaticString] = [
        "CLIENT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "CACHING (YES|NO)",
        "    Enable/disable tracking of the keys for next command in OPTIN/OPTOUT modes.",
        "GETREDIR",
        "    Return the client ID we are redirecting to when tracking is enabled.",
        "GETNAME",
        "    Return the name of the current connection.",
        "ID",
        "    Return the ID of the current connection.",
        "INFO",
        "    Return information about the current client connection.",
        "KILL <ip:port>",
        "    Kill connection made from <ip:port>.",
        "KILL <option> <value> [<option> <value> [...]]",
        "    Kill connections. Options are:",
        "    * ADDR (<ip:port>|<unixsocket>:0)",
        "      Kill connections made from the specified address",
        "    * LADDR (<ip:port>|<unixsocket>:0)",
        "      Kill connections made to specified local address",
        "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
        "      Kill connections by type.",
        "    * USER <username>",
        "      Kill connections authenticated by <username>.",
        "    * SKIPME (YES|NO)",
        "      Skip killing current connection (default: yes).",
        "LIST [options ...]",
        "    Return information about client connections. Options:",
        "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
        "      Return clients of specified type.",
        "REPLY (ON|OFF|SKIP)",
        "    Control the replies sent to the current connection.",
        "SETNAME <name>",
        "    Assign the name <name> to the current connection.",
        "UNBLOCK <clientid> [TIMEOUT|ERROR]",
        "    Unblock the specified blocked client.",
        "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
        "         [OPTIN] [OPTOUT] [NOLOOP]",
        "    Control server assisted client side caching.",
        "TRACKINGINFO",
        "    Report tracking status for the current connection.",
        "NO-EVICT (ON|OFF)",
        "    Protect current client connection from eviction.",
        "HELP",
        "    Prints this help.",
    ]

    private static let commandHelp: [StaticString] = [
        "COMMAND <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "(no subcommand)",
        "    Return details about all Redis commands.",
        "COUNT",
        "    Return the total number of commands in this Redis server.",
        "LIST",
        "    Return a list of all commands in this Redis server.",
        "INFO [<command-name> ...]",
        "    Return details about multiple Redis commands.",
        "    If no command names are given, documentation details for all",
        "    commands are returned.",
        "DOCS [<command-name> ...]",
        "    Return documentation details about multiple Redis commands.",
        "    If no command names are given, documentation details for all",
        "    commands are returned.",
        "GETKEYS <full-command>",
        "    Return the keys from a full Redis command.",
        "GETKEYSANDFLAGS <full-command>",
        "    Return the keys and the access flags from a full Redis command.",
        "HELP",
        "    Prints this help.",
    ]
}
