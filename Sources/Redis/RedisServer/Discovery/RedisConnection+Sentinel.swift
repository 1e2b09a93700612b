import Cache
import NodeCore
import Replication

/// The Sentinel port. It needs no password, so it has a short list of commands, none of which reaches a space.
extension RedisConnection {
    /// A Sentinel client that subscribes to more channels, or to a longer name, gets an error.
    static let maxSentinelChannels = 64
    static let maxSentinelChannelBytes = 128
    /// A Sentinel client with more unread replies is disconnected.
    private static let maxSentinelUnsentBytes = 1 << 20

    private var serviceName: String { self.server.discovery.sentinel?.name ?? "" }

    func runAsSentinel(_ arguments: RedisArguments) {
        guard self.replies.unsent <= Self.maxSentinelUnsentBytes else { return self.cutOff() }
        let spec = CommandTable.spec(named: arguments[0])
        let isListening = self.state.version == 2 && !self.sentinelChannels.isEmpty
        if isListening, !(spec.map { Self.isForSubscribers($0.id) } ?? false) {
            return self.fail("ERR only (P)SUBSCRIBE / (P)UNSUBSCRIBE / PING / QUIT are allowed in this context")
        }
        if arguments.isWord(0, "sentinel") { return self.sentinel(arguments) }
        guard let spec else { return self.unknown(arguments) }
        guard spec.accepts(argumentCount: arguments.count - 1) else { return self.failArity("\(spec.name)") }
        self.lastCommand = spec.name
        switch spec.id {
        case .ping, .hello, .auth, .quit: self.local(spec, arguments)
        case .client:
            guard let subcommand = CommandTable.subcommand(of: .client, named: arguments[1]),
                ["id", "getname", "setname", "setinfo", "capa", "tracking"].contains("\(subcommand.name)")
            else {
                return self.fail(
                    "ERR the Sentinel port has only CLIENT ID, GETNAME, SETNAME, SETINFO, CAPA and TRACKING")
            }
            guard subcommand.accepts(argumentCount: arguments.count - 1) else {
                return self.failArity("\(subcommand.fullName)")
            }
            self.local(spec, arguments)
        case .role:
            self.answer { reply in
                reply.array(2)
                reply.bulk("sentinel")
                reply.texts([self.serviceName])
            }
        case .info: self.sentinelInfo()
        case .subscribe, .psubscribe, .unsubscribe, .punsubscribe: self.changeSentinelChannels(spec, arguments)
        default: self.unknown(arguments)
        }
    }

    func failArity(_ name: String) { self.fail("ERR wrong number of arguments for '\(name)' command") }

    // MARK: SENTINEL

    private enum Question: String, CaseIterable {
        case address = "get-master-addr-by-name"
        case master, masters, replicas, slaves, sentinels, ckquorum, myid, help

        var takesName: Bool { ![.masters, .myid, .help].contains(self) }
        var usage: String { self.rawValue.uppercased() + (self.takesName ? " <master-name>" : "") }
    }

    private func sentinel(_ arguments: RedisArguments) {
        self.lastCommand = "sentinel"
        guard arguments.count > 1 else { return self.failArity("sentinel") }
        guard let question = Question(rawValue: arguments.text(1).lowercased()) else {
            return self.fail("ERR unknown subcommand '", arguments.word(1), "'. Try SENTINEL HELP.")
        }
        guard arguments.count == (question.takesName ? 3 : 2) else {
            return self.failArity("sentinel|\(question.rawValue)")
        }
        if question.takesName, !arguments[2].elementsEqual(self.serviceName.utf8) {
            return question == .address ? self.answer { $0.nullArray() } : self.fail(Self.noSuchMaster)
        }
        guard [.address, .master, .masters].contains(question) else { return self.answer(question) }
        // Clients ask the moment their node dies, and most report an error if no sentinel knows its successor yet.
        let server = self.server
        self.hold(
            arguments, until: { server.outage.affects(.default) || server.discovery.sentinelMaster() != nil },
            answer: { _ in self.answer(question) })
    }

    private static let noSuchMaster = "ERR No such master with that name"

    private func answer(_ question: Question) {
        let discovery = self.server.discovery
        let master = discovery.sentinelMaster()
        switch question {
        case .address:
            self.answer { if let master { $0.texts([master.host, "\(master.port)"]) } else { $0.nullArray() } }
        case .master:
            guard let master else { return self.fail(Self.noSuchMaster) }
            self.answer { $0.fields(self.fields(ofMaster: master)) }
        case .masters: self.answer(list: master.map { [self.fields(ofMaster: $0)] } ?? [])
        case .replicas, .slaves: self.answer(list: [])
        case .sentinels:
            self.answer(
                list: self.otherSentinels.map { other, isAvailable in
                    Self.fields(of: other, name: other.id, flags: isAvailable ? "sentinel" : "s_down,sentinel")
                })
        case .ckquorum:
            guard master != nil else { return self.fail("NOQUORUM this node reaches no leader") }
            let usable = 1 + self.otherSentinels.count(where: \.isAvailable)
            self.answer { $0.simple("OK \(usable) usable Sentinels".utf8) }
        case .myid: self.answer { $0.bulk(text: discovery.ownEndpoint(.sentinel)?.id ?? "") }
        case .help: self.answer { $0.texts(Question.allCases.map(\.usage)) }
        }
    }

    private func answer(list: [[(String, String)]]) {
        self.answer { reply in
            reply.array(list.count)
            for fields in list { reply.fields(fields) }
        }
    }

    private var otherSentinels: [(endpoint: Endpoint, isAvailable: Bool)] {
        guard let topology = self.server.discovery.source?.topology(of: .default) else { return [] }
        return topology.nodes.filter { $0.id != topology.me }.compactMap { node in
            self.server.discovery.endpoint(of: node.id, .sentinel).map { ($0, node.isAvailable) }
        }
    }

    private static func fields(of node: Endpoint, name: String, flags: String) -> [(String, String)] {
        [("name", name), ("ip", node.host), ("port", "\(node.port)"), ("runid", node.id), ("flags", flags)]
    }

    private func fields(ofMaster master: Endpoint) -> [(String, String)] {
        let topology = self.server.discovery.source?.topology(of: .default)
        let voters = topology?.nodes.count(where: \.hasCopy) ?? 0
        return Self.fields(of: master, name: self.serviceName, flags: "master") + [
            ("role-reported", "master"), ("config-epoch", "\(topology?.term ?? 0)"), ("num-slaves", "0"),
            ("num-other-sentinels", "\(self.otherSentinels.count)"), ("quorum", "\(voters / 2 + 1)"),
        ]
    }

    private func sentinelInfo() {
        let master = self.server.discovery.sentinelMaster()
        var lines = [
            "# Server", "redis_version:\(Self.redisVersion)", "redis_mode:sentinel", "server_name:kintsugi", "",
            "# Sentinel", "sentinel_masters:\(master == nil ? 0 : 1)",
        ]
        if let master {
            lines.append(
                "master0:name=\(self.serviceName),status=ok,address=\(master.host):\(master.port),slaves=0,"
                    + "sentinels=\(1 + self.otherSentinels.count)")
        }
        self.answer { $0.verbatim(lines: lines) }
    }

    // MARK: Events

    struct SentinelChannel: Equatable {
        var name: [UInt8]
        var isPattern: Bool
    }

    private func changeSentinelChannels(_ spec: CommandSpec, _ arguments: RedisArguments) {
        let isPattern = spec.id == .psubscribe || spec.id == .punsubscribe
        var channels = (1..<arguments.count).map { SentinelChannel(name: Array(arguments[$0]), isPattern: isPattern) }
        if channels.isEmpty { channels = self.sentinelChannels.filter { $0.isPattern == isPattern } }
        func confirm(_ name: [UInt8]?) {
            self.answer { reply in
                reply.push(3)
                reply.bulk(spec.name)
                if let name { reply.bulk(name) } else { reply.null() }
                reply.integer(Int64(self.sentinelChannels.count))
            }
        }
        if channels.isEmpty { confirm(nil) }
        for channel in channels {
            self.sentinelChannels.removeAll { $0 == channel }
            if spec.id == .subscribe || spec.id == .psubscribe {
                guard self.sentinelChannels.count < Self.maxSentinelChannels,
                    channel.name.count <= Self.maxSentinelChannelBytes
                else { return self.fail("ERR too many channels, or too long a name, for the Sentinel port") }
                self.sentinelChannels.append(channel)
            }
            confirm(channel.name)
        }
    }

    func publishSwitch(_ message: String) {
        guard self.replies.unsent <= Self.maxSentinelUnsentBytes else { return self.cutOff() }
        let event = Array("+switch-master".utf8)
        for channel in self.sentinelChannels where !self.isClosing {
            let isMatch =
                channel.isPattern
                ? channel.name.withUnsafeBytes { pattern in event.withUnsafeBytes { globMatches(pattern, $0) } }
                : channel.name == event
            guard isMatch else { continue }
            self.answer { reply in
                reply.push(channel.isPattern ? 4 : 3)
                reply.bulk(text: channel.isPattern ? "pmessage" : "message")
                if channel.isPattern { reply.bulk(channel.name) }
                reply.bulk(event)
                reply.bulk(text: message)
            }
        }
    }
}
