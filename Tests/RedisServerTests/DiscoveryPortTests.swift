import Cache
import Eventually
import NIOCore
import NodeCore
import Replication
import Synchronization
import Testing

@testable import RedisServer

/// Node 1 with one more port, in a topology that the test dictates.
private final class DiscoveryServer: TopologySource, Sendable {
    let server: TestServer
    let clusterID = String(repeating: "c", count: 32)
    private let port: Int
    private let view = Mutex(Topology(leader: 1))

    init(_ kind: RedisPort, password: String? = nil, maxClients: Int = 100) throws {
        self.server = try TestServer(password: password, maxClients: maxClients, isDeferred: true, spaces: [16])
        self.port = try self.server.inspect { server, _ in server.listen(as: kind, host: "127.0.0.1", port: 0) }.wait()
        try self.server.inspect { server, _ in
            server.discovery.source = self
            if kind == .sentinel { server.discovery.sentinel = SentinelOptions(name: "main", master: .sticky) }
            server.discovery.tick()
        }
    }

    func topology(of space: GroupID) -> Topology { self.view.withLock { $0 } }
    func address(of node: NodeID, _ port: RedisPort) -> (host: String, port: Int)? { (port.name, Int(node.rawValue)) }
    func number(ofCache name: [UInt8]) -> UInt32? { name == Array("jobs".utf8) ? 16 : nil }

    func connect() throws -> ClientSocket { try ClientSocket(port: self.port) }
    func stop() { try? self.server.stop() }

    func set(_ topology: Topology) throws {
        try self.server.inspect { server, _ in
            self.view.withLock { $0 = topology }
            server.outage.spaces = topology.isCutOff ? [.default] : []
            server.supervise()
        }
    }

    /// At once, because the other of nodes 1 and 2 is drained.
    func move(to node: UInt32) throws { try self.set(Topology(leader: node, drained: 3 - node)) }
}

extension ClientSocket {
    /// Sends inline commands as one pipeline. Each reply comes as one line, without the lengths of its strings.
    fileprivate func run(_ commands: String..., replies: Int? = nil) throws -> [String] {
        try self.replies(to: commands.flatMap { Array("\($0)\r\n".utf8) }, count: replies ?? commands.count).map {
            String(decoding: $0, as: UTF8.self).split(separator: "\r\n").filter { $0.first != "$" }.joined(
                separator: " ")
        }
    }
}

@Suite struct ClusterPortTests {
    private let moved = "-MOVED 12182 cluster:2"

    @Test func aRedirectedRequestIsNotSubmitted() throws {
        let node = try DiscoveryServer(.cluster)
        defer { node.stop() }
        try node.move(to: 2)
        let client = try node.connect()
        let replies = try client.run(
            "INCR foo", "PUBLISH news a", "EVAL x 1 foo", "BLPOP foo 0", "XREAD STREAMS foo 0", "WATCH foo")
        #expect(replies == [moved, ":0", moved, moved, moved, moved])
        #expect(try client.run("MULTI", "INCR foo") == ["+OK", moved])
        try node.move(to: 1)
        #expect(try client.run("INCR foo", "EXEC")[1].hasPrefix("-EXECABORT"))
        #expect(try client.run("DBSIZE") == [":0"])
    }

    @Test func workThatBeganHereEndsHere() throws {
        let node = try DiscoveryServer(.cluster)
        defer { node.stop() }
        let (transaction, watcher, pipeline) = (try node.connect(), try node.connect(), try node.connect())
        #expect(try transaction.run("MULTI", "INCR a") == ["+OK", "+QUEUED"])
        #expect(try watcher.run("WATCH b") == ["+OK"])
        try node.server.inspect { $1.isHeld = true }
        for count in 1...2 {
            _ = try pipeline.run("INCR c", replies: 0)
            try eventually {
                try node.server.inspect { server, _ in server.asked.count == count }
            }
            try node.move(to: 2)
        }
        try node.server.inspect { $1.isHeld = false }
        #expect(try pipeline.run(replies: 2) == [":1", ":2"])
        #expect(try transaction.run("INCR a", "EXEC") == ["+QUEUED", "*2 :1 :2"])
        #expect(try watcher.run("MULTI", "INCR b", "EXEC").last == "*1 :1")
        for client in [transaction, watcher, pipeline] { #expect(try client.run("INCR foo") == [moved]) }
    }

    @Test func theCountEqualsTheAcknowledgementsWhileTheMasterMoves() throws {
        let node = try DiscoveryServer(.cluster)
        defer { node.stop() }
        let client = try node.connect()
        var replies: [String] = []
        // Every choice of master before each of six commands.
        for masters in UInt32(0)..<64 {
            for (at, command) in ["INCR foo", "MULTI", "INCR foo", "INCR foo", "EXEC", "INCR foo"].enumerated() {
                try node.move(to: 1 + (masters >> at) & 1)
                replies += try client.run(command)
            }
        }
        let acknowledged = replies.flatMap { $0.split(separator: " ") }.count { $0.first == ":" }
        #expect(acknowledged > 0 && replies.contains(moved))
        #expect(try node.server.connect().run("GET foo") == ["\(acknowledged)"])
    }

    @Test func replicasServeReadsAndRequestsWithoutReplies() throws {
        let node = try DiscoveryServer(.cluster)
        defer { node.stop() }
        try node.move(to: 2)
        let client = try node.connect()
        #expect(try client.run("CLIENT REPLY SKIP", "INCR foo", "GET foo", replies: 1) == [moved])
        #expect(
            try client.run("READONLY", "GET foo", "INCR foo", "READWRITE", "GET foo") == [
                "+OK", "1", moved, "+OK", moved,
            ])
    }

    @Test func theUserNameSelectsTheSpace() throws {
        let node = try DiscoveryServer(.cluster, password: "word")
        defer { node.stop() }
        let client = try node.connect()
        #expect(
            try client.run("AUTH jobs wrong", "AUTH other word").map { $0.prefix(10) } == ["-WRONGPASS", "-WRONGPASS"])
        #expect(try client.run("CLUSTER SLOTS", "GET foo", "READONLY").count { $0.hasPrefix("-NOAUTH") } == 3)
        #expect(try client.run("AUTH jobs word", "SELECT 0", "INCR foo") == ["+OK", "+OK", ":1"])
        #expect(try client.run("MULTI", "SELECT 0", "INCR foo", "EXEC").last == "*2 +OK :2")
        #expect(try client.run("SELECT 1", "MOVE foo 1").count { $0.contains("not allowed in cluster mode") } == 2)
        #expect(try client.run("AUTH word", "DBSIZE") == ["+OK", ":0"])
        #expect(try client.run("HELLO 3 AUTH jobs word", "GET foo").last == "2")
        #expect(try node.server.connect().run("AUTH word", "SELECT 16", "GET foo").last == "2")
    }

    @Test func theMapNamesLiveNodes() throws {
        let node = try DiscoveryServer(.cluster)
        defer { node.stop() }
        try node.set(Topology(leader: 2, down: 3))
        let id = (0...3).map { "\(node.clusterID)0000000\($0)" }
        let replies = try node.connect().run("CLUSTER SLOTS", "CLUSTER NODES", "CLUSTER SHARDS", "INFO cluster")
        #expect(replies[0] == "*1 *4 :0 :16383 *3 cluster :2 \(id[2]) *3 cluster :1 \(id[1])")
        #expect(
            replies[1] == """
                \(id[2]) cluster:2@0 master - 0 0 0 connected 0-16383
                \(id[1]) cluster:1@0 myself,slave \(id[2]) 0 0 0 connected
                \(id[3]) cluster:3@0 slave,fail \(id[2]) 0 0 0 disconnected

                """)
        #expect(replies[2].hasPrefix("*1 *4 slots *2 :0 :16383 nodes *3 *14 id \(id[2]) port :2"))
        #expect(replies[3] == "# Cluster cluster_enabled:1")
        #expect(try node.server.connect().run("INFO cluster", "INCR foo") == ["# Cluster cluster_enabled:0", ":1"])
    }

    @Test func aCutOffNodeRefusesAndCloses() throws {
        let node = try DiscoveryServer(.cluster)
        defer { node.stop() }
        let (client, cutOff) = (try node.connect(), Topology(leader: nil, isCutOff: true))
        try node.set(cutOff)
        #expect(try client.run("CLUSTER INFO")[0].hasPrefix("cluster_state:fail"))
        #expect(try client.run("CLUSTER SLOTS", "INCR foo").count { $0.hasPrefix("-CLUSTERDOWN") } == 2)
        try node.set(cutOff)
        #expect(try client.rest(after: []).isEmpty)
        #expect(try node.server.connect().run("DBSIZE") == [":0"])
    }

    @Test func everyCommandWithKeysIsAnsweredWhateverItsArguments() throws {
        let node = try DiscoveryServer(.cluster)
        defer { node.stop() }
        try node.move(to: 2)
        let client = try node.connect()
        for spec in CommandTable.specs where spec.kind != .local || spec.id == .cluster {
            // A connection that has listed keys is no longer redirected.
            let client = [.scan, .keys, .randomkey].contains(spec.id) ? try node.connect() : client
            for rest in ["", "9", "9 9", "keyslot", "0 0 streams", "1 1 1 1 1 streams"] {
                #expect(try client.run("\(spec.name) \(rest)").count == 1)
            }
        }
        #expect(try client.run("DBSIZE") == [":0"])
    }
}

@Suite struct SentinelPortTests {
    private let question = "SENTINEL get-master-addr-by-name main"

    @Test func itNeedsNoPasswordAndReachesNoData() throws {
        let node = try DiscoveryServer(.sentinel, password: "word")
        defer { node.stop() }
        let client = try node.connect()
        #expect(try client.run(question, question + "2", "ROLE") == ["*2 redis 1", "*-1", "*2 sentinel *1 main"])
        #expect(try client.run("AUTH wrong", "AUTH word").map { $0.prefix(10) } == ["-WRONGPASS", "+OK"])
        let allowed: [CommandID] = [
            .ping, .hello, .auth, .quit, .role, .info, .subscribe, .psubscribe, .unsubscribe, .punsubscribe,
        ]
        for spec in CommandTable.specs where !allowed.contains(spec.id) {
            let reply = try client.run("\(spec.name)" + String(repeating: " list", count: max(0, abs(spec.arity) - 1)))[
                0]
            #expect(reply.hasPrefix(spec.id == .client ? "-ERR the Sentinel" : "-ERR unknown command"), "\(spec.name)")
        }
        #expect(try !client.run("INFO everything")[0].contains("Keyspace"))
        #expect(
            try client.run("SENTINEL", "SENTINEL master", "SENTINEL failover main").count { $0.hasPrefix("-ERR") } == 3)
    }

    @Test func trackingIsAcceptedAndTellsOfNoKey() throws {
        let node = try DiscoveryServer(.sentinel)
        defer { node.stop() }
        let client = try node.connect()
        #expect(
            try client.run("HELLO 3", "CLIENT TRACKING ON BCAST", "CLIENT CAPA redirect").suffix(2) == ["+OK", "+OK"])
        #expect(try node.server.connect().run("SET secret 1") == ["+OK"])
        #expect(try client.run("PING") == ["+PONG"])
    }

    @Test func subscribersHearOfFailuresOnly() throws {
        let node = try DiscoveryServer(.sentinel)
        defer { node.stop() }
        let client = try node.connect()
        #expect(try client.run("SUBSCRIBE +switch-master", "PSUBSCRIBE *").last == "*3 psubscribe * :2")
        #expect(try node.server.connect().run("PUBLISH +switch-master mine") == [":0"])
        try node.set(Topology(leader: 2))
        try node.set(Topology(leader: 3, down: 1))
        let event = "+switch-master main redis 1 redis 3"
        #expect(try client.run("PING", replies: 3) == ["*3 message \(event)", "*4 pmessage * \(event)", "*2 pong"])
        try node.set(Topology(leader: nil, isCutOff: true))
        #expect(try client.rest(after: []).isEmpty)
        #expect(try node.connect().run(question, "SENTINEL masters") == ["*-1", "*0"])
    }

    @Test func aQuestionWaitsForTheElection() throws {
        let node = try DiscoveryServer(.sentinel)
        defer { node.stop() }
        try node.set(Topology(leader: nil, down: 1))
        let client = try node.connect()
        #expect(try client.run(question, "PING") == ["*-1", "+PONG"], "but not for ever")
        try node.server.inspect { $1.holdsDiscovery = true }
        _ = try client.run(question, "PING", replies: 0)
        try eventually { try node.server.inspect { server, _ in !server.discovery.held.isEmpty } }
        try node.set(Topology(leader: 2))
        #expect(try client.run(replies: 2) == ["*2 redis 2", "+PONG"])
    }

    @Test func aCutOffNodeHangsUpOnBlockedWorkers() throws {
        let node = try DiscoveryServer(.sentinel)
        defer { node.stop() }
        let worker = try node.server.connect()
        #expect(try worker.run("INCR a", "BRPOP a 0", "BRPOP jobs 0", replies: 2)[1].hasPrefix("-WRONGTYPE"))
        try eventually { try node.server.inspect { server, _ in server.waitingCount == 1 } }
        try node.set(Topology(leader: nil, isCutOff: true))
        #expect(try worker.rest(after: []).isEmpty)
    }

    @Test func itsClientsAreLimited() throws {
        let node = try DiscoveryServer(.sentinel, maxClients: 2)
        defer { node.stop() }
        let client = try node.connect()
        for count in 1...64 { #expect(try client.run("SUBSCRIBE \(count)") == ["*3 subscribe \(count) :\(count)"]) }
        #expect(try client.run("SUBSCRIBE more")[0].hasPrefix("-ERR too many"))
        #expect(try node.connect().run(replies: 1) == ["-ERR max number of clients reached"])
        #expect(try node.server.connect().run("PING") == ["+PONG"])
        #expect(try client.run("*11")[0].hasPrefix("-ERR Protocol error"))
    }
}
