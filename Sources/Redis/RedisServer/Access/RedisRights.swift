import Accounts
import Cache

extension CommandRules {
    /// What the account's rights allow in the space, narrowed by its Redis rules.
    init(_ account: Account, in space: String) {
        func patterns(_ rules: [String], prefix: String) -> [[UInt8]] {
            rules.filter { $0.utf8.starts(with: prefix.utf8) }.map { Array($0.utf8.dropFirst(prefix.utf8.count)) }
        }
        let (redis, right) = (account.redis, account.right(in: space))
        let readsAllKeys = redis.keys.contains("~*") || redis.keys.contains("%R~*")
        self.init(
            readable: patterns(redis.keys, prefix: "%R~"), writable: patterns(redis.keys, prefix: "~"),
            channels: patterns(redis.channels, prefix: "&")
        ) { spec, name in
            if [.auth, .hello, .reset, .quit].contains(spec.id) { return true }
            guard redis.allows(name, of: "\(spec.name)"), spec.id != .sync || readsAllKeys else { return false }
            switch CommandRequirement(spec, name) {
            case .anyUser: return true
            case .right(let needed): return right.map { $0 >= needed } ?? false
            case .administrator: return account.isAdministrator
            }
        }
    }
}

/// Who may run a command. Whatever shows or affects other clients, and so other spaces, needs an administrator.
private enum CommandRequirement {
    case anyUser
    /// In the selected space.
    case right(Right)
    case administrator

    private static let subcommandsForAll: Set = [
        "client|id", "client|info", "client|getname", "client|setname", "client|setinfo", "client|reply", "client|help",
        "client|tracking", "client|trackinginfo", "client|caching", "client|getredir", "client|no-touch",
        "client|capa", "config|get", "config|help", "acl|whoami", "acl|cat", "acl|help",
    ]
    private static let readingSubcommands: Set = ["script|exists", "function|list", "function|dump"]

    /// - Parameter name: the command's, or a subcommand's full name.
    init(_ spec: CommandSpec, _ name: String) {
        switch (spec.kind, spec.id) {
        case _ where Self.subcommandsForAll.contains(name): self = .anyUser
        // A transaction's commands were checked when they were queued.
        case (.write, .exec): self = .anyUser
        case (.write, _): self = .right(Self.readingSubcommands.contains(name) ? .read : .write)
        case (.read, _), (.local, .subscribe), (.local, .psubscribe), (.local, .ssubscribe), (.local, .sync):
            self = .right(.read)
        case (.local, .config) where name == "config|set": self = .right(.admin)
        case (.local, let id):
            let harmless: [CommandID] = [
                .ping, .echo, .select, .info, .role, .wait, .waitaof, .command, .time, .lastsave, .multi, .discard,
                .unwatch,
                .unsubscribe, .punsubscribe, .sunsubscribe, .replconf, .cluster,
            ]
            // `AdminService` checks each request of KINTSUGI.
            self = harmless.contains(id) || id == .kintsugi ? .anyUser : .administrator
        case (.internal, _): self = .administrator
        }
    }
}

extension RedisRules {
    /// The last rule that covers the command decides.
    fileprivate func allows(_ name: String, of container: String) -> Bool {
        let rule = self.commands.last { rule in
            let subject = String(rule.dropFirst())
            return subject == "@all" || subject == name || subject == container
                || Self.categories[name]?.contains(subject) == true
        }
        return rule?.hasPrefix("+") ?? false
    }

    /// By full name. Redis has no KINTSUGI.
    private static let categories: [String: Set<String>] = {
        var all: [String: Set<String>] = ["kintsugi": ["@admin", "@slow", "@dangerous"]]
        for (name, text) in CommandTexts.all.information {
            all[String(decoding: name, as: UTF8.self)] = Set(
                text.elements[6].elements.map { String(decoding: $0.bytes, as: UTF8.self) })
        }
        return all
    }()

    private static let subjects = Set(Self.categories.keys).union(Self.categories.values.joined()).union(["@all"])

    /// False for a rule about a command or category that does not exist, which would appear to restrict and would not.
    static func isKnown(_ rule: String) -> Bool {
        guard rule.hasPrefix("+") || rule.hasPrefix("-") else { return true }
        return Self.subjects.contains(rule.dropFirst().lowercased())
    }
}
