import Cache
import DequeModule
import NodeCore
import Replication
import Sharding

/// What the Cluster port does differently from the plain one.
extension RedisConnection {
    private static let clusterDown = "CLUSTERDOWN nothing was written: this node cannot serve the space, so ask another"

    /// - Returns: false if the request is to run as on the plain port, which also refuses what is malformed.
    func interceptForCluster(_ arguments: RedisArguments) -> Bool {
        guard self.state.version == 3 || self.subscriptions.isEmpty else { return false }
        guard let spec = CommandTable.spec(named: arguments[0]) else { return false }
        guard spec.accepts(argumentCount: arguments.count - 1) else { return false }
        if spec.id == .auth || spec.id == .hello { return self.awaitSpace(spec, arguments) }
        guard self.isAuthenticated else { return false }
        if spec.id == .select && integer(arguments[1]) != 0 || Self.namesDatabase(spec.id, arguments) {
            self.fail(
                "ERR \("\(spec.name)".uppercased()) is not allowed in cluster mode: the user name selects the space")
            return true
        }
        if spec.id == .scan || spec.id == .keys || spec.id == .randomkey { self.redirection.hasAskedForKeys = true }
        guard let key = Self.firstKey(of: spec, arguments), let refusal = self.refusal(spec, key: key) else {
            return false
        }
        self.server.statistics.rejected(spec.id)
        self.fail(refusal)
        return true
    }

    // MARK: Redirects

    private func refusal(_ spec: CommandSpec, key: UnsafeRawBufferPointer) -> String? {
        let request = Redirection.Request(
            isRead: spec.kind == .read && spec.id != .watch,
            isSilent: self.state.replyMode == .off || self.state.replyMode == .skip,
            continuesWork: !self.replies.owed.isEmpty || !self.state.watched.isEmpty
                || self.state.transaction?.commands.isEmpty == false)
        let before = self.redirection
        return self.redirection.decide(request) { () -> String? in
            guard !self.server.outage.affects(self.space) else {
                // So that `turnClientsAway` closes the connection.
                self.usedSpace = self.space
                return Self.clusterDown
            }
            let group = self.shards.map { $0.shards[$0.position(of: HashSlot.of(key))].group } ?? self.space
            if before.hasAskedForKeys, self.shards == nil || before.listedShards.contains(group) { return nil }
            let master = self.server.discovery.redirect(for: group, now: self.lastCommandAt)
            return master.map { "MOVED \(HashSlot.of(key)) \($0.host):\($0.port)" }
        }
    }

    private static func firstKey(of spec: CommandSpec, _ arguments: RedisArguments) -> UnsafeRawBufferPointer? {
        guard spec.kind == .read || spec.kind == .write else { return nil }
        var place = spec.keys.first
        if spec.id == .xread || spec.id == .xreadgroup {
            let options = (spec.id == .xread ? 1 : 4)..<arguments.count
            place = options.first { arguments.isWord($0, "streams") }.map { $0 + 1 } ?? 0
        } else if place == 0, spec.keyCount > 0, integer(arguments[spec.keyCount]) ?? 0 > 0 {
            place = spec.keyCount + 1
        }
        return (1..<arguments.count).contains(place) ? arguments[place] : nil
    }

    // MARK: The user name selects the space

    /// Clients do not retry after `WRONGPASS`, so a login waits for a space that this node may not have heard of yet.
    private func awaitSpace(_ spec: CommandSpec, _ arguments: RedisArguments) -> Bool {
        guard self.state.transaction == nil,
            let at = (0..<arguments.count).first(where: { arguments.isWord($0, "auth") }),
            at + 2 < arguments.count, self.isPassword(arguments[at + 2])
        else { return false }
        let user = Array(arguments[at + 1])
        let isKnown = { self.space(named: user) != nil }
        guard !isKnown() else { return false }
        self.hold(arguments, until: isKnown) { arguments in
            guard isKnown() || self.server.backend?.hasServed == true else {
                self.fail("\(PostponedRequest.loading)")
                // Its next requests would run in the former space.
                if self.isAuthenticated { self.closeAfterReplies() }
                return
            }
            self.local(spec, arguments)
        }
        return true
    }

    private func space(named user: [UInt8]) -> (id: GroupID, number: UInt32)? {
        if user.isEmpty || user.elementsEqual("default".utf8) { return (.default, 0) }
        guard let number = self.server.discovery.source?.number(ofCache: user) else { return nil }
        return self.server.backend?.space(numbered: number).map { ($0, number) }
    }

    /// False if there is no such cache, or a transaction ties the connection to another.
    func enterSpace(named user: [UInt8]) -> Bool {
        guard let space = self.space(named: user) else { return false }
        guard space.id == self.space || self.state.watched.isEmpty && self.executing == nil else { return false }
        self.space = space.id
        self.state.selected = Int(space.number)
        self.trackSelectedSpace()
        return true
    }

    // MARK: CLUSTER

    private enum Question: String, CaseIterable {
        case info, slots, shards, nodes, replicas, slaves, myid, keyslot, help

        var argument: String? {
            self == .keyslot ? " <key>" : [.replicas, .slaves].contains(self) ? " <node-id>" : nil
        }
    }

    private var slotMap: SlotMap? {
        let discovery = self.server.discovery
        var shards: [SlotMap.Shard] = []
        for shard in (self.shards ?? ShardMap(unsharded: self.space)).shards {
            guard let topology = discovery.source?.topology(of: shard.group),
                let master = discovery.endpoint(of: discovery.choice(for: shard.group).master, .cluster),
                master.node != topology.me || self.server.backend?.hasServed == true
            else { return nil }
            if master.node == topology.me, self.shards != nil { discovery.cover(shard.group) }
            shards.append(SlotMap.Shard(slots: shard.slots, master: master, topology: topology))
        }
        return SlotMap(shards) { discovery.endpoint(of: $0, .cluster) }
    }

    func cluster(_ arguments: RedisArguments) {
        guard self.port == .cluster else { return self.fail("ERR This instance has cluster support disabled") }
        guard let question = Question(rawValue: arguments.text(1).lowercased()) else {
            return self.unknownSubcommand(of: CommandTable.spec(.cluster), arguments)
        }
        guard arguments.count == (question.argument == nil ? 2 : 3) else {
            return self.failArity("cluster|\(question.rawValue)")
        }
        switch (question, self.slotMap) {
        case (.help, _):
            self.answer { $0.texts(Question.allCases.map { $0.rawValue.uppercased() + ($0.argument ?? "") }) }
        case (.keyslot, _): self.answer { $0.integer(Int64(HashSlot.of(arguments[2]))) }
        case (.myid, _): self.answer { $0.bulk(text: self.server.discovery.ownEndpoint(.cluster)?.id ?? "") }
        case (.info, let map): self.answer { $0.verbatim(lines: SlotMap.infoLines(map)) }
        case (_, nil): self.fail(Self.clusterDown)
        case (.slots, let map?): self.answer(map.writeSlots)
        case (.shards, let map?): self.answer { map.writeShards(to: &$0, hasTLS: self.server.options.tls != nil) }
        case (.nodes, let map?): self.answer { $0.verbatim(lines: map.nodeLines, ending: "\n") }
        case (.replicas, let map?), (.slaves, let map?):
            guard let lines = map.replicaLines(ofMaster: arguments.text(2)) else {
                return self.fail("ERR The specified node is not a master")
            }
            self.answer { $0.texts(lines) }
        }
    }
}
