import AdminAPI
import Catalog
import Client
import Console
import Formats
import Glibc
import LocalCluster
import Platform
import Replication
import Terminal

/// `kintsugi drill run`: injects one fault at a time into a cluster of its own, under clients of all protocols.
package final class DrillRun {
    /// Adds spaces of kind `postgres`, which need PostgreSQL to be installed.
    package var usesPostgres = false
    static let nodeOptions = ["--allow-traps"]

    let proxy = PeerProxy()
    var cluster = LocalCluster(nodes: [])
    var workload = Workload([], on: [])
    var random: Random
    private var result: DrillResult
    private let say: (String) -> Void

    /// - Parameter say: receives a line for each fault.
    package init(_ scenario: Scenario, seed: UInt32, say: @escaping (String) -> Void) {
        self.result = DrillResult(scenario: scenario, seed: seed)
        self.random = Random(seed: UInt64(seed))
        self.say = say
    }

    /// - Parameter seconds: after which no further fault begins; nil for one round of the scenario.
    /// - Throws: only if the cluster cannot be set up. Later failures are part of the result.
    package func run(in directory: String, basePort: Int?, seconds: Int?) throws -> DrillResult {
        let began = monotonicNow()
        defer {
            self.workload.stop()
            try? self.cluster.stop()
            self.proxy.stop()
        }
        self.say("Drill \(self.result.scenario.rawValue), seed \(self.result.seed): three nodes in \(directory)")
        try self.startCluster(in: directory, basePort: basePort)
        self.workload = Workload(try self.createSpaces(), on: self.cluster.nodes)
        self.say(DrillResult.Injection.heading)
        self.recordingFailure { try self.injectFaults(seconds: seconds) }
        self.recordingFailure(self.checkHistories)
        self.result.failures += self.result.faults.compactMap(\.failure)
        self.result.writes_per_second = self.workload.acknowledgedBySecond
        self.result.seconds = Double(monotonicNow() - began) / 1e9
        self.result.passed = self.result.failures.isEmpty
        return self.result
    }

    var elapsedSeconds: Double { Double(monotonicNow() - self.workload.began) / 1e9 }

    private func recordingFailure(_ step: () throws -> Void) {
        do { try withLocalCluster(step) } catch {
            self.result.failures.append((error as? CommandFailure)?.message ?? "\(error)")
        }
    }

    // MARK: Setting up

    private func startCluster(in directory: String, basePort: Int?) throws {
        Rotting.useSmallFiles()
        setenv("KINTSUGI_CHECKPOINT_SECONDS", "10", 0)
        let count = Workload.places
        self.cluster = try withLocalCluster {
            // With room for a replacement.
            let base = try LocalCluster.choosePorts(
                count: count + 1, from: basePort,
                offsets: Array(stride(from: 200, through: LocalCluster.peerOffset + PeerProxy.portOffset, by: 100)))
            let peers = try (1...count).map {
                "\($0)=" + (try self.proxy.add(node: $0, peerPort: base + LocalCluster.peerOffset + $0))
            }
            let seed = try ClusterSeed.founding(peers: peers, strategy: .consensus)
            return try LocalCluster.start(
                directory: directory, count: count, basePort: base, protocols: ["postgres", "s3"], program: program(),
                options: Self.nodeOptions,
                makeSeed: { _ in seed.text }, progress: { _ in })
        }
    }

    /// One space for each protocol and strategy, with a client on each node. `primary-backup` is for the kinds whose lost
    /// writes the ledger counts.
    private func createSpaces() throws -> [Writer.Plan] {
        var plans: [Writer.Plan] = []
        let stock = self.usesPostgres ? [("postgres", KindName.postgres)] : []
        for (client, kind) in [("redis", KindName.cache), ("postgres", .database), ("s3", .files)] + stock {
            for strategy in [StrategyName.consensus, .inSync, .primaryBackup]
            where strategy != .primaryBackup || kind == .cache || kind == .database {
                let name = "\(kind == .postgres ? "stock" : client)-\(strategy)"
                let space = try waitFor("the space \(name)") { try self.create(name, kind: kind, strategy: strategy) }
                let plan = Writer.Plan(
                    space: space, pauseMilliseconds: kind == .cache ? 30 : 200, writesPerRead: 5, readsElsewhere: true)
                plans += Array(repeating: plan, count: Workload.places)
                self.result.spaces.append(DrillResult.Space(name: name, client: client, strategy: strategy))
            }
        }
        return plans
    }

    /// Returns nil until the space is listed.
    private func create(_ name: String, kind: KindName, strategy: StrategyName) throws -> ListSpace? {
        let spaces = try self.cluster.ask(.space(.list), of: 1).decoded(SpaceList.self)?.spaces
        guard let space = spaces?.first(where: { $0.name == name }) else {
            let settings = SpaceSettings(strategy: strategy, copies: Workload.places)
            try self.cluster.ask(.space(.create(name: name, kind: kind, settings: settings)), of: 1)
            return nil
        }
        if let number = space.number { return .cache(number: number) }
        if kind == .postgres, space.leader == nil || space.settled != true { return nil }
        if kind == .database || kind == .postgres {
            try SQLLists(self.cluster.node(1), database: name).createTable()
            return .database(name: name)
        }
        let key = try self.cluster.ask(.files(.environment), of: 1).decoded(FilesEnvironment.self)
        return key.map { .bucket(name: name, S3Signer(accessKey: $0.access_key, secretKey: $0.secret_key)) }
    }

    // MARK: Faults

    private func injectFaults(seconds: Int?) throws {
        let scenario = self.result.scenario
        try self.awaitWrites()
        repeat {
            for fault in scenario == .smoke ? scenario.faults : scenario.faults.shuffled(using: &self.random) {
                // Each replacement takes the next port, and a block has 100.
                if fault == .replace, self.cluster.nodes.last!.id >= 50 { continue }
                try self.drill(fault)
                if let seconds, self.elapsedSeconds >= Double(seconds) { return }
            }
        } while seconds != nil
    }

    /// Hits the leader of a random space, heals the fault, and compares the ledger with it.
    private func drill(_ fault: Fault) throws {
        let nodes = self.cluster.nodes.map(\.id)
        let space = self.result.spaces.randomElement(using: &self.random)!.name
        let node = try self.cluster.awaitLeader(of: space)
        let other = nodes.filter { $0 != node }.randomElement(using: &self.random)!
        let before = try self.ledger(.latestIncidents)
        var injection = DrillResult.Injection(
            fault: fault, description: fault.description(node: node, other: other),
            targets: fault == .cut ? [node, other] : [node], nodes: nodes)
        defer {
            self.result.faults.append(injection)
            self.say(injection.line)
        }
        self.workload.setDown(node, true)
        try self.inject(fault, into: node, other: other) {
            injection.second = self.elapsedSeconds
            injection.injected = timeNow()
        }
        _ = try self.cluster.awaitLeader()
        self.workload.setDown(node, false)
        try self.awaitWrites()
        // What is still missing then is the injection's `failure`.
        try? waitUntil("the ledger", seconds: 30) {
            // A fault that repeats the one before raises that incident's count.
            let gained = try self.ledger(.latestIncidents).filter { entry in
                !before.contains { ($0.id, $0.count) == (entry.id, entry.count) }
            }
            injection.compare(with: gained)
            return injection.failure == nil && gained.allSatisfy(\.isClosed)
        }
    }

    private func awaitWrites() throws {
        let before = self.workload.acknowledgedByWriter
        try waitUntil("every client to write") {
            if zip(self.workload.acknowledgedByWriter, before).allSatisfy({ $0 >= $1 + 5 }) { return true }
            throw ClientError(description: "the last error was: \(self.workload.errors.last ?? "none")")
        }
    }

    private func ledger(_ request: AdminRequest) throws -> [LedgerEntry] {
        guard let entries = LedgerEntry.list(try self.cluster.ask(request, of: self.cluster.nodes[0].id).text!.utf8)
        else {
            throw ClientError(description: "the incidents cannot be parsed")
        }
        return entries.filter { $0.id != 0 }
    }

    // MARK: The verdict

    private func checkHistories() throws {
        self.workload.stop()
        let changes = try self.ledger(.incidents).withDistinctFailovers.flatMap(\.groups)
        for (at, var space) in self.result.spaces.enumerated() {
            let tally = try waitFor("the data of \(space.name)") {
                try self.workload.tally(at * Workload.places..<(at + 1) * Workload.places, through: self.cluster.nodes)
            }
            (space.acknowledged, space.lost, space.doubled, space.stale) = (
                tally.acknowledged, tally.lost, tally.doubled, tally.stale
            )
            for change in changes where change.group == space.name {
                space.declared_lost += Int(clamping: change.loss.bound)
            }
            self.result.spaces[at] = space
            self.result.failures += space.failures
        }
    }
}
