import Accounts
import Cache
import NodeCore
import Replication
import Sharding

/// CONFIG.
extension RedisConnection {
    /// What CONFIG GET knows: Redis's names, with values that describe what holds here.
    private var configuration: [(name: String, value: String)] {
        let options = self.server.options
        let shared = CacheSetting.allCases.map { setting in
            let value = String(decoding: self.server.backend?.value(of: setting, in: self.space) ?? [], as: UTF8.self)
            return (setting.rawValue, setting == .quota && value == "0" ? "\(options.maxMemory)" : value)
        }
        // Some clients refuse a number that is not below it, without asking.
        let databases = max(Self.databases.count, Int(self.server.backend?.highestNumber ?? 0) + 1)
        let fixed = [
            ("appendfsync", "always"), ("appendonly", "yes"), ("bind", options.host), ("cluster-enabled", "no"),
            ("databases", "\(databases)"), ("hz", "10"), ("io-threads", "1"),
            ("maxclients", "\(options.maxClients)"), ("maxmemory-clients", "0"),
            ("port", "\(self.server.port)"), ("proto-max-bulk-len", "\(RESPParser.maxBulk)"), ("protected-mode", "no"),
            ("replica-read-only", "no"), ("requirepass", self.state.user == nil ? options.password ?? "" : ""),
            ("save", ""),
            ("slave-read-only", "no"), ("tcp-backlog", "4096"), ("tcp-keepalive", "300"), ("timeout", "0"),
        ]
        let slow = [
            ("slowlog-log-slower-than", self.server.statistics.slowFrom.map { "\($0 / 1000)" } ?? "-1"),
            ("slowlog-max-len", "\(self.server.slowLog.maxLength)"),
            ("busy-reply-threshold", "\(self.server.busyMilliseconds)"),
            ("lua-time-limit", "\(self.server.busyMilliseconds)"),
            ("tracking-table-max-keys", "\(self.server.trackers.maxKeys)"),
        ]
        return (fixed + slow + shared + Self.hints.map { ($0.name, self.server.hints[$0.name] ?? $0.value) }).sorted {
            $0.0 < $1.0
        }
    }

    /// What tells Redis how to lay out its memory, and when to note what is slow. A node takes any value, gives it back, and goes
    /// its own way: clients that set them at their start go on.
    private static let hints: [(name: String, value: String)] = [
        ("active-expire-effort", "1"), ("activedefrag", "no"), ("activerehashing", "yes"),
        ("hash-max-listpack-entries", "512"), ("hash-max-listpack-value", "64"),
        ("hash-max-ziplist-entries", "512"), ("hash-max-ziplist-value", "64"), ("hll-sparse-max-bytes", "3000"),
        ("latency-monitor-threshold", "0"), ("lazyfree-lazy-expire", "no"), ("lazyfree-lazy-server-del", "no"),
        ("lazyfree-lazy-user-del", "no"), ("lazyfree-lazy-user-flush", "no"), ("list-compress-depth", "0"),
        ("list-max-listpack-size", "-2"), ("list-max-ziplist-size", "-2"),
        ("set-max-intset-entries", "512"), ("set-max-listpack-entries", "128"), ("set-max-listpack-value", "64"),
        ("stream-node-max-bytes", "4096"), ("zset-max-listpack-entries", "128"),
        ("zset-max-listpack-value", "64"), ("zset-max-ziplist-entries", "128"), ("zset-max-ziplist-value", "64"),
    ]

    func config(_ arguments: RedisArguments) {
        if arguments.isWord(1, "get") {
            let found = self.configuration.filter { parameter in
                (2..<arguments.count).contains { at in
                    Array(parameter.name.utf8).withUnsafeBytes { globMatches(arguments[at], $0, ignoresCase: true) }
                }
            }
            self.answer { reply in
                reply.map(found.count)
                for parameter in found {
                    reply.bulk(Array(parameter.name.utf8))
                    reply.bulk(Array(parameter.value.utf8))
                }
            }
        } else if arguments.isWord(1, "set") {
            self.configSet(arguments)
        } else if arguments.isWord(1, "resetstat") {
            self.server.traffic.reset()
            self.server.statistics.reset()
            self.server.waits.reset()
            self.answer { $0.ok() }
        } else if arguments.isWord(1, "rewrite") {
            self.fail("ERR The server is running without a config file")
        } else {
            self.help(Self.configHelp)
        }
    }

    /// All or nothing. What holds at all nodes belongs to the space selected, and is an entry of its log; the rest cannot be set
    /// while the node runs, and to set what is already so is no error.
    private func configSet(_ arguments: RedisArguments) {
        guard arguments.count % 2 == 0 else { return self.fail("ERR syntax error") }
        let known = self.configuration
        var hints: [String: String] = [:]
        var settings: [[UInt8]] = []
        var slow: (from: Int64?, length: Int64?)
        var busy: Int64?
        var trackedKeys: Int64?
        for at in stride(from: 2, to: arguments.count, by: 2) {
            let name = arguments.text(at).lowercased()
            guard let parameter = known.first(where: { $0.name == name }) else {
                return self.fail("ERR Unknown option or number of arguments for CONFIG SET - '", arguments[at], "'")
            }
            func refuse(_ reason: String) {
                self.fail("ERR CONFIG SET failed (possibly related to argument '\(name)') - \(reason)")
            }
            // The other settings belong to the node, and not to the selected space.
            guard CacheSetting(rawValue: name) != nil || self.state.user?.login.account.isAdministrator ?? true else {
                return self.refuse(.config, .command)
            }
            if let setting = CacheSetting(rawValue: name) {
                if let reason = setting.refusal(of: arguments[at + 1]) { return refuse(reason) }
                let isSupported = !setting.needsVersion7 || self.server.backend?.supportsEviction == true
                let isSame = arguments[at + 1].elementsEqual(parameter.value.utf8)
                guard isSupported || isSame else { return refuse("not all nodes are upgraded yet") }
                // Also if it seems the same: what this node knows of the space may be behind.
                if isSupported { settings += [Array(name.utf8), Array(arguments[at + 1])] }
            } else if name.hasPrefix("slowlog-") {
                guard let value = integer(arguments[at + 1]) else {
                    return refuse("argument couldn't be parsed into an integer")
                }
                let least: Int64 = name == "slowlog-max-len" ? 0 : -1
                guard value >= least else {
                    return refuse("argument must be between \(least) and \(Int64.max) inclusive")
                }
                if least == 0 { slow.length = value } else { slow.from = value }
            } else if ["busy-reply-threshold", "lua-time-limit", "tracking-table-max-keys"].contains(name) {
                guard let value = integer(arguments[at + 1]), value >= 0 else {
                    return refuse("argument must be between 0 and \(Int64.max) inclusive")
                }
                if name == "tracking-table-max-keys" { trackedKeys = value } else { busy = value }
            } else if Self.hints.contains(where: { $0.name == name }) {
                hints[name] = arguments.text(at + 1)
            } else if !arguments[at + 1].elementsEqual(parameter.value.utf8) {
                return refuse("can't set immutable config")
            }
        }
        guard settings.isEmpty || self.executing == nil else {
            return self.fail("ERR CONFIG SET of what holds at all nodes is not supported within a transaction")
        }
        self.server.hints.merge(hints) { $1 }
        if let busy { self.server.busyMilliseconds = busy }
        if let trackedKeys { self.server.trackers.maxKeys = Int(trackedKeys) }
        if let length = slow.length { self.server.slowLog.maxLength = Int(length) }
        if let from = slow.from {
            self.server.statistics.slowFrom =
                from < 0 ? nil : UInt64(from).multipliedReportingOverflow(by: 1000).partialValue
        }
        guard !settings.isEmpty else { return self.answer { $0.ok() } }
        self.submitDefinition(CommandCoding.encode(.setting, settings), .setting)
    }

    private static let configHelp: [StaticString] = [
        "CONFIG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "GET <pattern>",
        "    Return parameters matching the glob-like <pattern> and their values.",
        "SET <directive> <value>",
        "    Set the configuration <directive> to <value>.",
        "RESETSTAT",
        "    Reset statistics reported by the INFO command.",
        "REWRITE",
        "    Rewrite the configuration file.",
        "HELP",
        "    Prints this help.",
    ]
}
