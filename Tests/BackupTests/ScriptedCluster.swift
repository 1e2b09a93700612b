import AdminAPI
import Archiving
import BackupFormat
import Client
import Digests
import Foundation
import Replication
import Telemetry

@testable import Backup

/// Three nodes and a clock, on the test's own thread. Time passes only when a job sleeps or waits in vain.
final class ScriptedCluster: JobHost, @unchecked Sendable {
    enum Fate: CaseIterable { case answered, requestLost, replyLost }

    private(set) var now = Nanoseconds.seconds(1)
    private(set) var requests = 0
    /// Called before each request, with its number.
    var fate: (Int) -> Fate = { _ in .answered }
    var archive: (ArchiveRequest, _ node: Int) throws -> any ArchiveCodable = { _, _ in throw AdminError.refused("none")
    }
    var threads: [(name: String, body: () -> Void)] = []
    var spaces: [SpaceInfo] = []
    var version = Feature.histories.version
    var refusesCreations = false
    var status = BackupStatus()
    let monitor = NodeMonitor()
    let target: BackupTarget
    let view = ClusterView(addresses: (1...3).map { ($0, HostPort("node.invalid:\($0)")!) }, access: Access())
    private var swapped: Set<String> = []

    init() throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "kintsugi-\(UUID())")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        self.target = try BackupTarget(folder.path, key: nil, environment: [:])
    }

    deinit { try? FileManager.default.removeItem(atPath: self.target.location) }

    var date: UInt32 { 1_800_000_000 + UInt32(self.now / .seconds(1)) }
    func sleep(_ nanoseconds: UInt64) { self.now += nanoseconds }
    func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) { self.threads.append((name, body)) }
    func discover(_ view: inout ClusterView) {}

    func connect(to address: HostPort, as access: Access) -> Connection {
        {
            self.ask(address, $0, as: access, patience: $1).map(Result.success)
                ?? .failure(ClientError(description: "silent"))
        }
    }

    func ask(_ address: HostPort, _ request: AdminRequest, as access: Access, patience: Int) -> RedisReply? {
        self.requests += 1
        let fate = self.fate(self.requests)
        var reply: RedisReply?
        if fate != .requestLost {
            do { reply = .bulk(try self.answer(request, at: address.port)) } catch { reply = .error("ERR \(error)") }
        }
        if fate == .answered { return reply }
        self.sleep(.milliseconds(UInt64(patience)))
        return nil
    }

    subscript(name: String) -> SpaceInfo? { self.spaces.first { $0.name == name } }

    func add(_ name: String, replacing: String? = nil, maxDisk: Int? = nil) {
        var space = SpaceInfo(
            name: name, kind: .database, strategy: .consensus, copies: 3, min_copies: 2, nodes: [1, 2, 3], bytes: 0,
            survives: 1)
        (space.replaces, space.max_disk) = (replacing, maxDisk)
        self.spaces.append(space)
    }

    func schedule() {
        self.status.schedule = .init(target: self.target.location, every_seconds: 60, keep: 1, since: self.date)
        self.status.schedule?.continuous = true
        self.status.version += 1
    }

    /// What node 1 knows.
    @discardableResult
    func publish(_ role: GroupRole = .leader, term: UInt32 = 1) -> NodeSnapshot {
        var snapshot = NodeSnapshot(self.report(of: 1))
        snapshot.report.status.groups = [.init(group: "system", role: role, era: 0, term: term, commit: 1, applied: 1)]
        snapshot.report.status.peers = [2, 3].map { .init(id: $0, redis: "", up: true) }
        snapshot.backups = (self.status.version, AdminJSON.encode(self.status), AdminJSON.encode(self.target))
        self.monitor.publish(snapshot)
        return snapshot
    }

    private func report(of node: Int) -> NodeReport {
        var report = NodeReport(
            cluster: "scripted", status: NodeStatus(id: node, state: .up, groups: []), nodes: [], spaces: [],
            scrub: ScrubStatus(id: node, state: .off))
        (report.resources.memory_limit_bytes, report.resources.disk_free_bytes) = (1 << 30, 1 << 40)
        return report
    }

    private func answer(_ request: AdminRequest, at node: Int) throws -> [UInt8] {
        switch request {
        case .status: return AdminJSON.encode(self.report(of: node).status)
        case .report: return AdminJSON.encode(self.report(of: node))
        case .node(.list): return AdminJSON.encode(NodeList(nodes: [], version: Int(self.version)))
        case .files(.environment):
            return AdminJSON.encode(FilesEnvironment(endpoint: "", access_key: "", secret_key: "", region: ""))
        case .space(let request): return AdminJSON.encode(SpaceList(spaces: try self.answer(request)))
        case .backup(.archive(let text)):
            return try self.archive(ArchiveRequest(encoded: Base64.decode(text)!), node).encoded
        case .backup(.status): return AdminJSON.encode(self.status)
        case .backup(.report(let status)) where status.version == self.status.version:
            self.status = status
            self.status.version += 1
            return AdminJSON.encode(self.status)
        default: throw AdminError.refused("\(request)")
        }
    }

    private func answer(_ request: SpaceRequest) throws -> [SpaceInfo] {
        func position(of name: String) throws -> Int {
            guard let at = self.spaces.firstIndex(where: { $0.name == name }) else {
                throw AdminError.refused("no \(name)")
            }
            return at
        }
        switch request {
        case .list, .find: break
        case .create(let name, _, let settings) where self[name] == nil && !self.refusesCreations:
            self.add(name, replacing: settings.replaces)
            return self.spaces.suffix(1)
        case .alter(let name, let settings): self.spaces[try position(of: name)].max_disk = settings.maxDisk
        case .drop(let name): self.spaces.remove(at: try position(of: name))
        case .swap(let staged):
            for name in staged where !self.swapped.contains(name) {
                let space = self.spaces.remove(at: try position(of: name))
                self.spaces.removeAll { $0.name == space.replaces }
                self.add(space.replaces!, maxDisk: space.max_disk)
                self.swapped.insert(name)
            }
        default: throw AdminError.refused("\(request)")
        }
        return self.spaces
    }
}
