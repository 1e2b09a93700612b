/// The rules of Redis's `ACL SETUSER`, and one of our own: `space:NAME:connect|read|write|admin|none`.
extension Account {
    /// An error names the rule by its position, because a mistyped rule may be a password.
    package mutating func apply(_ rules: [String], using random: inout some RandomNumberGenerator)
        throws(AccountRefusal)
    {
        // Each new password takes milliseconds.
        guard rules.count(where: { $0.utf8.first == UInt8(ascii: ">") }) <= Self.maxCredentials else {
            throw AccountRefusal("a user has at most \(Self.maxCredentials) passwords")
        }
        for (position, rule) in rules.enumerated() {
            do { try self.apply(rule: rule, using: &random) } catch {
                throw AccountRefusal("Error in ACL SETUSER modifier \(position + 1): \(error.reason)")
            }
        }
    }

    private mutating func apply(rule: String, using random: inout some RandomNumberGenerator) throws(AccountRefusal) {
        let rest = String(decoding: rule.utf8.dropFirst(), as: UTF8.self)
        switch rule.utf8.first {
        case UInt8(ascii: ">"):
            guard self.credential(for: Array(rest.utf8)) == nil else { return }
            self.credentials.append(try Credential(password: rest, salt: self.salt, using: &random))
        case UInt8(ascii: "<"):
            guard let credential = self.credential(for: Array(rest.utf8)) else {
                throw AccountRefusal("The password you are trying to remove from the user does not exist")
            }
            self.credentials.removeAll { $0 == credential }
        case UInt8(ascii: "#"), UInt8(ascii: "!"):
            throw AccountRefusal("hashed passwords are not supported, because PostgreSQL logins need another hash")
        case UInt8(ascii: "("): throw AccountRefusal("selectors are not supported")
        case UInt8(ascii: "~"): try Self.add(rule, to: &self.redis.keys, all: "~*")
        case UInt8(ascii: "&"): try Self.add(rule, to: &self.redis.channels, all: "&*")
        case UInt8(ascii: "%"): try self.addKeys(withAccess: rest)
        case UInt8(ascii: "+"), UInt8(ascii: "-"): self.addCommands(rule.lowercased())
        default: try self.apply(word: rule.lowercased())
        }
    }

    private mutating func apply(word: String) throws(AccountRefusal) {
        switch word {
        case "on": self.isEnabled = true
        case "off": self.isEnabled = false
        case "allkeys": self.redis.keys = ["~*"]
        case "resetkeys": self.redis.keys = []
        case "allchannels": self.redis.channels = ["&*"]
        case "resetchannels": self.redis.channels = []
        case "allcommands": self.addCommands("+@all")
        case "nocommands": self.addCommands("-@all")
        case "resetpass": self.credentials = []
        case "reset": (self.isEnabled, self.credentials, self.grants, self.redis) = (false, [], [], .nothing)
        case "clearselectors", "sanitize-payload": break
        case "nopass": throw AccountRefusal("a user needs a password")
        default:
            let parts = word.split(separator: ":").map(String.init)
            guard parts.count == 3, parts[0] == "space", parts[2] == "none" || Right(name: parts[2]) != nil else {
                throw AccountRefusal("Syntax error")
            }
            self.grant(Right(name: parts[2]), in: parts[1])
        }
    }

    private mutating func addCommands(_ rule: String) {
        if rule.dropFirst() == "@all" { self.redis.commands = [] }
        self.redis.commands.removeAll { $0.dropFirst() == rule.dropFirst() }
        if rule != "-@all" { self.redis.commands.append(rule) }
    }

    private mutating func addKeys(withAccess rule: String) throws(AccountRefusal) {
        guard let tilde = rule.utf8.firstIndex(of: UInt8(ascii: "~")) else { throw AccountRefusal("Syntax error") }
        let pattern = String(decoding: rule.utf8[tilde...], as: UTF8.self)
        switch String(decoding: rule.utf8[..<tilde], as: UTF8.self).uppercased() {
        case "R": try Self.add("%R" + pattern, to: &self.redis.keys, all: "~*")
        case "RW", "WR": try Self.add(pattern, to: &self.redis.keys, all: "~*")
        case "W": throw AccountRefusal("write-only keys are not supported")
        default: throw AccountRefusal("Syntax error")
        }
    }

    private static func add(_ pattern: String, to patterns: inout [String], all: String) throws(AccountRefusal) {
        guard pattern.unicodeScalars.allSatisfy({ $0 > " " && $0 != "\u{fffd}" }) else {
            throw AccountRefusal("Syntax error")
        }
        if pattern == all { patterns = [] }
        guard patterns != [all] else {
            throw AccountRefusal("the user has * already, so use resetkeys or resetchannels first")
        }
        if !patterns.contains(where: { $0.utf8.elementsEqual(pattern.utf8) }) { patterns.append(pattern) }
    }

    /// As `ACL GETUSER` shows them.
    package var commandRules: [String] {
        self.redis.commands.first == "+@all" ? self.redis.commands : ["-@all"] + self.redis.commands
    }

    package var spaceRules: [String] { self.grants.map { "space:\($0.space):\($0.right)" } }
}
