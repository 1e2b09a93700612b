import Eventually
import FoundationEssentials
import Glibc
import KintsugiNode
import Logging
import ServiceLifecycle
import Synchronization
import Testing

/// Its sets and dictionaries have another order in every instance.
private struct Tags: ReplicatedState {
    struct Add: Codable {
        var item: UUID
        var tag: String
    }

    var tags: [UUID: Set<String>] = [:]

    mutating func apply(_ command: Add, context: CommandContext) -> Bool {
        self.tags[command.item, default: []].insert(command.tag).inserted
    }

    func answer(_ tag: String) -> Int { self.tags.values.count { $0.contains(tag) } }
}

private final class Messages: Sendable {
    let all = Mutex<[String]>([])

    func count(of text: String) -> Int { self.all.withLock { $0.count { $0.contains(text) } } }
}

private struct Recorder: LogHandler {
    let messages: Messages
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.info

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { self.metadata[key] }
        set { self.metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        let line = "\(event.message) \(event.metadata?["group"] ?? "")"
        self.messages.all.withLock { $0.append(line) }
    }
}

/// Nodes in this process, on a loopback address of their own.
private final class Cluster: Sendable {
    let directory = FileManager.default.temporaryDirectory.appending(path: "kintsugi-\(UUID())").path
    let seed: KintsugiNode.Seed
    let messages = Messages()

    init(nodes: Int) throws {
        let host = "127." + (0..<3).map { _ in "\(Int.random(in: 2...250))" }.joined(separator: ".")
        let addresses = (1...nodes).map { ($0, KintsugiNode.Address(host: host, port: 9100 + $0)) }
        self.seed = try KintsugiNode.Seed(nodes: Dictionary(uniqueKeysWithValues: addresses))
        try FileManager.default.createDirectory(atPath: self.directory, withIntermediateDirectories: true)
    }

    deinit { try? FileManager.default.removeItem(atPath: self.directory) }

    func settings(_ number: Int) -> KintsugiNode.Settings {
        var settings = KintsugiNode.Settings(number: number, directory: "\(self.directory)/\(number)", seed: self.seed)
        settings.checkpointInterval = .seconds(1)
        settings.requestTimeout = .seconds(600)
        settings.logger = Logger(label: "test") { [messages] _ in Recorder(messages: messages) }
        return settings
    }

    func node(_ number: Int) throws -> ReplicatedNode<Tags> {
        try ReplicatedNode(settings: self.settings(number)) { Tags() }
    }

    func start(_ numbers: ClosedRange<Int>) async throws -> [ReplicatedNode<Tags>] {
        let nodes = try numbers.map(self.node)
        try await withThrowingDiscardingTaskGroup { group in
            for node in nodes { group.addTask { try await node.node.start() } }
        }
        return nodes
    }
}

@Suite(.serialized, .timeLimit(.minutes(2))) struct ReplicatedNodeTests {
    @Test func replicasAgreeOnCheckpointsAndSurviveAFailoverAndARestart() async throws {
        let cluster = try Cluster(nodes: 3)
        var nodes = try await cluster.start(1...3)
        let items = (0..<20).map { _ in UUID() }
        for (position, item) in items.enumerated() {
            for tag in ["a", "b", "c"] { #expect(try await nodes[position % 3].write(.init(item: item, tag: tag))) }
        }
        // A checkpoint is done when a majority has the same bytes.
        let before = cluster.messages.count(of: "checkpoint done default")
        while cluster.messages.count(of: "checkpoint done default") < before + 3 {
            #expect(try await nodes[0].write(.init(item: items[0], tag: "a")) == false)
            try await Task.sleep(for: .milliseconds(100))
            try #require(cluster.messages.count(of: "replicas diverged") == 0)
        }

        let leader = try #require(await nodes[0].node.statusChanges().compactMap(\.leader).first { _ in true })
        try await nodes.remove(at: leader - 1).node.stop()
        let next = await nodes[0].node.statusChanges().first { ($0.leader ?? leader) != leader }
        #expect(next?.isServing == true)
        #expect(try await nodes[1].write(.init(item: UUID(), tag: "a")))
        for node in nodes { try await node.node.stop() }
        #expect(nodes[0].node.status.isServing == false)

        nodes = try await cluster.start(1...3)
        for node in nodes { #expect(try await node.read("a") == 21) }
        for node in nodes { try await node.node.stop() }
    }

    @Test func aChildProcessKeepsNoPortOfAStoppedNode() async throws {
        let cluster = try Cluster(nodes: 2)
        let nodes = try await cluster.start(1...2)
        // It lives until its input is closed.
        let child = try #require(popen("cat", "we"))
        defer { pclose(child) }
        for node in nodes { try await node.node.stop() }
        for node in try await cluster.start(1...2) { try await node.node.stop() }
    }

    @Test func aCancelledStartThrowsAndReleasesTheDirectory() async throws {
        let cluster = try Cluster(nodes: 3)
        for _ in 0..<2 {
            let (node, waits) = (try cluster.node(1), cluster.messages.count(of: "kintsugi starts"))
            let start = Task { try await node.node.start() }
            try await eventually { () async in cluster.messages.count(of: "kintsugi starts") > waits }
            start.cancel()
            await #expect(throws: CancellationError.self) { try await start.value }
            try await node.node.stop()
        }
    }

    @Test func aRequestWithoutAMajorityEndsWhenCancelledOrWhenTheNodeStops() async throws {
        let cluster = try Cluster(nodes: 2)
        let nodes = try await cluster.start(1...2)
        try await nodes[1].node.stop()
        let requests = (0..<2).map { _ in Task { try await nodes[0].read("a") } }
        try await Task.sleep(for: .milliseconds(100))
        requests[0].cancel()
        await #expect(throws: KintsugiNode.Failure.notDone) { try await requests[0].value }
        try await nodes[0].node.stop()
        await #expect(throws: KintsugiNode.Failure.notDone) { try await requests[1].value }
    }

    @Test func itRunsInAServiceGroupAndLeavesTheProgramsDescriptorsAlone() async throws {
        var ends: [Int32] = [0, 0]
        try #require(socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0)
        defer { close(ends[0]) }
        let cluster = try Cluster(nodes: 1)
        let node = try cluster.node(1)
        let group = ServiceGroup(services: [node], logger: Logger(label: "test"))
        let running = Task { try await group.run() }
        try await node.node.waitUntilReady()
        #expect(try await node.write(.init(item: UUID(), tag: "a")))
        #expect(node.node.status.isLeader && node.node.status.leader == 1)

        close(ends[1])
        var end = pollfd(fd: ends[0], events: Int16(POLLIN), revents: 0)
        #expect(poll(&end, 1, 10_000) == 1, "the node holds no copy of the other end")

        await group.triggerGracefulShutdown()
        try await running.value
        await #expect(throws: KintsugiNode.Failure.notDone) { try await node.read("a") }
        await #expect(throws: KintsugiNode.RunError.self) { try await node.run() }
        withExtendedLifetime(cluster) {}
    }

    @Test func badSettingsAndSeedsAreRefused() throws {
        let cluster = try Cluster(nodes: 1)
        let changes: [(inout KintsugiNode.Settings) -> Void] = [
            { $0.number = -1 }, { $0.seed = nil }, { $0.requestTimeout = .seconds(Int64.max) }, { $0.maxMemory = 0 },
            { $0.heartbeatInterval = .zero }, { $0.listenAddress = .init(host: "127.0.0.1", port: 70_000) },
        ]
        for change in changes {
            var settings = cluster.settings(1)
            change(&settings)
            #expect(throws: KintsugiNode.RunError.self) { try ReplicatedNode(settings: settings) { Tags() } }
        }
        let address = KintsugiNode.Address(host: "127.0.0.1", port: 9101)
        let clusters: [[Int: KintsugiNode.Address]] = [
            [:], [0: address], [1: address, 2: address], [1: .init(host: "a\nb", port: 1)],
        ]
        for nodes in clusters {
            #expect(throws: KintsugiNode.RunError.self) { try KintsugiNode.Seed(nodes: nodes) }
        }
        let file = cluster.directory + "/seed"
        try cluster.seed.write(toFile: file)
        #expect(try KintsugiNode.Seed(file: file) == cluster.seed)
        #expect(throws: KintsugiNode.RunError.self) { try cluster.seed.write(toFile: file) }
        #expect(!"\(cluster.settings(1))".contains("key"))
    }
}
