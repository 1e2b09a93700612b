import Accounts
import Authentication
import Cache

/// ACL, on the cluster's users. Changes go through `AdminService`, like those of `kintsugi user`.
extension RedisConnection {
    func accessControl(_ arguments: RedisArguments) {
        guard let subcommand = CommandTable.subcommand(of: .acl, named: arguments[1]) else { return }
        var shared = Account(name: Account.defaultName, salt: [])
        shared.grant(.admin, in: Grant.allSpaces)
        let accounts = [shared] + self.server.options.authenticator.table.accounts
        switch "\(subcommand.name)" {
        case "whoami": self.answer { $0.bulk(text: self.userName) }
        case "users": self.answer { $0.texts(accounts.map(\.name)) }
        case "list": self.answer { $0.texts(accounts.map(self.line)) }
        case "getuser": self.describe(accounts.first { arguments[2].elementsEqual($0.name.utf8) })
        case "cat": self.categories(arguments)
        case "log": self.denialLog(arguments)
        case "setuser", "deluser": self.changeUsers(arguments)
        default: self.help(Self.accessHelp)
        }
    }

    private func changeUsers(_ arguments: RedisArguments) {
        guard self.executing == nil else { return self.fail("ERR users cannot be changed within a transaction") }
        let words = (2..<arguments.count).map(arguments.text)
        let request: [String]
        if arguments.isWord(1, "deluser") {
            request = ["USER", "REMOVE-ANY"] + words
        } else if let unknown = words.dropFirst().firstIndex(where: { !RedisRules.isKnown($0) }) {
            return self.fail("ERR Error in ACL SETUSER modifier \(unknown): Unknown command or category name in ACL")
        } else {
            request = ["USER", "RULES", words[0], self.server.name(of: self.space)] + words.dropFirst()
        }
        self.administer(request.map { Array($0.utf8) })
    }

    private func flags(of account: Account) -> [String] {
        let needsNoPassword = account.name == Account.defaultName && self.server.options.password == nil
        return [account.isEnabled ? "on" : "off"] + (needsNoPassword ? ["nopass"] : [])
    }

    private func line(of account: Account) -> String {
        let isDefault = account.name == Account.defaultName
        let passwords = isDefault && self.server.options.password != nil ? 1 : account.credentials.count
        let parts: [[String]] = [
            ["user", account.name], self.flags(of: account), Array(repeating: "#(hidden)", count: passwords),
            account.redis.keys, account.redis.channels.isEmpty ? ["resetchannels"] : account.redis.channels,
            account.commandRules, isDefault ? [] : account.spaceRules,
        ]
        return parts.joined().joined(separator: " ")
    }

    private func describe(_ account: Account?) {
        guard let account else { return self.answer { $0.null() } }
        let flags = self.flags(of: account)
        self.answer { reply in
            reply.map(6)
            reply.bulk("flags")
            reply.set(flags.count)
            for flag in flags { reply.simple(flag.utf8) }
            reply.bulk("passwords")
            reply.texts(account.credentials.map { _ in "(hidden)" })
            let rules = [
                ("commands", account.commandRules), ("keys", account.redis.keys), ("channels", account.redis.channels),
            ]
            for (name, words) in rules {
                reply.bulk(text: name)
                reply.bulk(text: words.joined(separator: " "))
            }
            reply.bulk("selectors")
            reply.array(0)
        }
    }

    private func denialLog(_ arguments: RedisArguments) {
        guard arguments.count <= 3 else { return self.fail("ERR syntax error") }
        if arguments.count == 3, arguments.isWord(2, "reset") {
            self.server.denials = DenialLog()
            return self.answer { $0.ok() }
        }
        guard let count = arguments.count == 3 ? self.number(arguments[2]) : 10 else { return }
        self.answer { self.server.denials.write(latest: Int(max(0, count)), to: &$0) }
    }

    private func categories(_ arguments: RedisArguments) {
        guard arguments.count <= 3 else { return self.fail("ERR syntax error") }
        guard arguments.count == 3 else {
            return self.answer { reply in
                reply.array(Self.categoryNames.count)
                for name in Self.categoryNames { reply.bulk(name) }
            }
        }
        guard Self.categoryNames.contains(where: { arguments.isWord(2, $0) }) else {
            return self.fail("ERR Unknown category '", arguments[2], "'")
        }
        let category = Array("@\(arguments.text(2).lowercased())".utf8)
        let names = CommandTexts.all.information.filter { _, text in
            text.elements[6].elements.contains { $0.bytes == category }
        }.keys.sorted { $0.lexicographicallyPrecedes($1) }
        self.answer { reply in
            reply.array(names.count)
            for name in names { reply.bulk(name) }
        }
    }

    private static let categoryNames: [StaticString] = [
        "keyspace", "read", "write", "set", "sortedset", "list", "hash", "string", "bitmap", "hyperloglog", "geo",
        "stream",
        "pubsub", "admin", "fast", "slow", "blocking", "dangerous", "connection", "transaction", "scripting",
    ]

    private static let accessHelp: [StaticString] = [
        "ACL <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", "CAT [<category>]",
        "    List all commands that belong to <category>, or all command categories",
        "    when no category is specified.", "DELUSER <username> [<username> ...]", "GETUSER <username>",
        "    Get the user's details.", "LIST",
        "    Show users details in config file format.", "LOG [<count> | RESET]",
        "SETUSER <username> <attribute> [<attribute> ...]", "USERS", "    List all the registered usernames.", "WHOAMI",
        "    Return the current connection username.", "HELP", "    Prints this help.",
    ]
}
