import Database
import NIOCore
import Node
import NodeCore
import Pages
import Platform
import PostgresRelay
import Replication
import Synchronization

/// A cluster's spaces of kind `database`, as clients' threads reach them through the core loop.
final class SpaceDatabases: DatabaseDirectory {
    private let loop: any EventLoop
    private let gateway: NIOLoopBound<any SpaceGateway>
    private let spaces: NIOLoopBound<any SpaceDirectory>
    private let node: NIOLoopBound<ServiceHost>
    private let views: DatabaseViews
    private let me: Lane.Writer
    /// The databases that a conversion has replaced, and that have no session under their former name.
    private let retired = Mutex<Set<GroupID>>([])
    private let isUpgraded = Atomic(false)
    private let opened = Mutex<[GroupID: Database]>([:])
    /// How many copies this node has given up. A later `Database` counts its locks and commits anew, so it is another writer.
    private let moves = Atomic<UInt64>(0)
    /// For how many seconds each peer has been down.
    private let silence = Mutex<[NodeID: Int]>([:])
    private static let maxSilence = 3
    /// `postgres`: there for clients that connect before they know where to.
    private let lobby: Database

    /// On the core loop.
    init(
        _ gateway: any SpaceGateway, _ spaces: any SpaceDirectory, _ node: ServiceHost, loop: any EventLoop,
        views: DatabaseViews,
        me: Lane.Writer
    ) {
        self.loop = loop
        self.gateway = NIOLoopBound(gateway, eventLoop: loop)
        self.spaces = NIOLoopBound(spaces, eventLoop: loop)
        self.node = NIOLoopBound(node, eventLoop: loop)
        self.views = views
        self.me = me
        self.lobby = Database(views, log: NoLog(), me: me)
    }

    func stop() {
        self.lobby.stop()
        for database in self.opened.withLock({ $0.values.map { $0 } }) { database.stop() }
    }

    func misses(_ node: NodeID) {
        for database in self.opened.withLock({ Array($0.values) }) { database.misses(node) }
    }

    var hasSourcedDefinitions: Bool { self.isUpgraded.load(ordering: .relaxed) }

    /// On the core loop.
    func followVersion() {
        if self.node.value.hasAgreed(on: .sourcedDefinitions) { self.isUpgraded.store(true, ordering: .relaxed) }
    }

    /// On the core loop. Closes the databases that a conversion has replaced since they were opened.
    ///
    /// - Parameter leaving: called for each.
    func followConversions(leaving: (Database) -> Void) {
        for (group, database) in self.opened.withLock({ $0 }) where self.node.value.isRetired(group) {
            guard self.retired.withLock({ $0.insert(group).inserted }) else { continue }
            self.giveUp(database, of: group)
            leaving(database)
        }
    }

    private func giveUp(_ database: Database, of group: GroupID) {
        self.moves.add(1, ordering: .relaxed)
        self.opened.withLock { $0[group] = nil }
        database.finish(.moved)
    }

    /// On the core loop.
    func followCatalog() {
        self.followVersion()
        for (group, database) in self.opened.withLock({ $0 }) {
            database.expectLosses(self.spaces.value.mayLoseWrites(group))
            guard self.spaces.value.isDropped(group) else { continue }
            self.opened.withLock { $0[group] = nil }
            database.finish(.dropped)
        }
    }

    /// On the core loop.
    func names(in outage: Outage) -> DatabaseOutage {
        let spaces = self.spaces.value
        let databases = spaces.groups(of: .database).map { ($0.name, outage.affects($0.group)) }
        return DatabaseOutage(
            isCutOff: outage.isCutOff, isFenced: outage.isFenced, databases: Dictionary(uniqueKeysWithValues: databases)
        )
    }

    func database(named name: String) throws(DatabaseError) -> Database? {
        guard let group = try self.group(of: name) else { return name == "postgres" ? self.lobby : nil }
        return self.open(group)
    }

    func place(ofSessionIn name: String) throws(DatabaseError) -> SessionPlace? {
        guard let group = try self.group(of: name) else { return name == "postgres" ? .here(self.lobby, end: {}) : nil }
        let found = self.onLoop { () -> (isHere: Bool, holder: DatabaseHolder?) in
            let host = self.node.value.sqlHost(of: group)
            guard host == self.me.node else { return (false, host.flatMap(self.holder)) }
            self.node.value.beginSQLSession(in: group)
            return (true, nil)
        }
        guard found?.isHere == true else { return .elsewhere(found?.holder) }
        let end = { self.loop.execute { self.node.value.endSQLSession(in: group) } }
        let database = self.open(group)
        // A conversion may have renamed it meanwhile, and ended only the sessions that it had then.
        guard self.onLoop({ self.spaces.value.group(of: name, .database) }) == group else {
            end()
            return nil
        }
        return .here(database, end: end)
    }

    func noteFailedLogin(to name: String, since: UInt64) {
        _ = self.onLoop {
            self.spaces.value.group(of: name, .database).map {
                self.node.value.noteFailedLogin(to: $0, since: Instant(nanoseconds: since))
            }
        }
    }

    func history(of database: Database) -> DatabaseHistory? {
        guard database !== self.lobby else { return DatabaseHistory(identity: "lobby", mayLoseWrites: false) }
        guard let group = self.opened.withLock({ $0.first { $0.value === database }?.key }) else { return nil }
        return self.onLoop {
            DatabaseHistory(
                identity: "\(group.rawValue).\(self.node.value.era(of: group))",
                mayLoseWrites: self.spaces.value.mayLoseWrites(group))
        }
    }

    private func holder(at host: NodeID) -> DatabaseHolder? {
        self.node.value.relayAddress(of: host).map { address in
            DatabaseHolder(address: address) { self.reaches(host) }
        }
    }

    func reaches(_ node: NodeID) -> Bool { self.silence.withLock { $0[node] ?? 0 } < Self.maxSilence }

    /// On the core loop, once a second.
    func countSilence() {
        let down = self.node.value.peers.filter { !$0.isUp }.map(\.node)
        self.silence.withLock { seconds in
            seconds = Dictionary(uniqueKeysWithValues: down.map { ($0, seconds[$0, default: 0] + 1) })
        }
    }

    /// On the core loop. Closes the databases that this node no longer answers from a copy.
    ///
    /// - Parameter leaving: called for those, and for those whose copies take no new sessions.
    func followCopies(leaving: (Database, _ isGone: Bool) -> Void) {
        guard self.node.value.hasPlacedSpaces else { return }
        for (group, database) in self.opened.withLock({ $0 }) where self.node.value.sqlHost(of: group) != self.me.node {
            let isGone = !self.node.value.hasCopy(of: group)
            if isGone { self.giveUp(database, of: group) }
            leaving(database, isGone)
        }
    }

    private func open(_ group: GroupID) -> Database {
        _ = self.onLoop {
            guard self.node.value.isRetired(group), self.opened.withLock({ $0[group] == nil }) else { return }
            self.retired.withLock { _ = $0.insert(group) }
        }
        defer { _ = self.onLoop { self.followCatalog() } }
        return self.opened.withLock { opened in
            if let database = opened[group] { return database }
            let database = Database(
                self.views,
                log: GroupLog(
                    loop: self.loop, gateway: self.gateway, spaces: self.spaces, node: self.node, group: group),
                me: Lane.Writer(
                    node: self.me.node, instance: self.me.instance ^ self.moves.load(ordering: .relaxed) << 40))
            opened[group] = database
            return database
        }
    }

    private func group(of name: String) throws(DatabaseError) -> GroupID? {
        let spaces = self.spaces
        if let group = self.onLoop({ spaces.value.group(of: name, .database) }) ?? nil { return group }
        let promise = self.loop.makePromise(of: Bool.self)
        self.loop.execute { spaces.value.catchUp { promise.succeed($0) } }
        guard (try? promise.futureResult.wait()) == true else { throw .unreachable }
        return self.onLoop { spaces.value.group(of: name, .database) } ?? nil
    }

    var names: [String] {
        let spaces = self.spaces
        let names = self.onLoop { spaces.value.names(of: .database) } ?? []
        return names.contains("postgres") ? names : (names + ["postgres"]).sorted()
    }

    func create(_ name: String) -> String? {
        let spaces = self.spaces
        return self.answer { done in
            spaces.value.create(name, .database) { outcome in
                if case .failure(let refusal) = outcome { done(refusal.description) } else { done(nil) }
            }
        }
    }

    func drop(_ name: String) -> String? {
        let spaces = self.spaces
        return self.answer { done in spaces.value.drop(name, .database) { done($0?.description) } }
    }

    /// Runs something on the core loop and waits for it. Nil: the node ends.
    private func onLoop<Result: Sendable>(_ body: @escaping @Sendable () -> Result) -> Result? {
        try? self.loop.submit(body).wait()
    }

    private func answer(_ ask: @escaping @Sendable (@escaping (String?) -> Void) -> Void) -> String? {
        let promise = self.loop.makePromise(of: String?.self)
        self.loop.execute { ask { promise.succeed($0) } }
        do { return try promise.futureResult.wait() } catch { return "the node ends" }
    }
}

/// A space's group.
private struct GroupLog: DatabaseLog {
    let loop: any EventLoop
    let gateway: NIOLoopBound<any SpaceGateway>
    let spaces: NIOLoopBound<any SpaceDirectory>
    let node: NIOLoopBound<ServiceHost>
    let group: GroupID

    /// This node may not have heard of the staged space yet, so only a current catalog can say no.
    func isFrozen(byOneOf stagedNames: [String]) throws(DatabaseError) -> Bool {
        let verdict = self.loop.makePromise(of: Bool?.self)
        self.loop.execute {
            func freezes() -> Bool { self.node.value.freezes(self.group, markedBy: stagedNames) }
            guard !freezes() else { return verdict.succeed(true) }
            self.spaces.value.catchUp { isCurrent in verdict.succeed(isCurrent ? freezes() : nil) }
        }
        guard let isFrozen = try? verdict.futureResult.wait() else { throw .unreachable }
        return isFrozen
    }

    func write(_ command: [UInt8], _ answer: @escaping @Sendable (SpaceAnswer) -> Void) {
        self.loop.execute { [sender = Sender.current] in
            Sender.acting(for: sender) {
                self.gateway.value.write(command, to: self.group) { answer(self.checked($0)) }
            }
        }
    }

    func catchUp(_ query: [UInt8], _ answer: @escaping @Sendable (SpaceAnswer) -> Void) {
        self.loop.execute { self.gateway.value.read(query, in: self.group) { answer(self.checked($0)) } }
    }

    /// A node that starts may not have heard of the group yet, and one that is slow not of its end.
    private func checked(_ answer: SpaceAnswer) -> SpaceAnswer {
        if self.spaces.value.isDropped(self.group) { return .refused(.unknownGroup) }
        if case .refused(.unknownGroup) = answer { return .notDone }
        return answer
    }
}

/// Of a database that stays empty.
private struct NoLog: DatabaseLog {
    var takesWrites: Bool { false }
    func write(_ command: [UInt8], _ answer: @escaping @Sendable (SpaceAnswer) -> Void) { answer(.notDone) }
    func catchUp(_ query: [UInt8], _ answer: @escaping @Sendable (SpaceAnswer) -> Void) { answer(.reply([])) }
}
