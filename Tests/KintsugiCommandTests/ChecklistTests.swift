import AdminAPI
import Client
import Console
import Testing

@testable import KintsugiCommand

/// Each thing that `kintsugi doctor` is to find, in a cluster that is otherwise in order.
@Suite struct ChecklistTests {
    private static let now = 1_800_000_000

    private static func sound() -> Checklist {
        let nodes = (1...3).map {
            NodeInfo(id: $0, state: .up, peer: "10.0.0.\($0):7101", redis: "", spaces: 1, leads: 0)
        }
        let reports = nodes.map { node -> NodeReport in
            var certificate = NodeStatus.Certificate(expires: "2030-01-01T00:00:00Z", is_due: false)
            certificate.is_required = true
            certificate.authority = AuthorityInfo(fingerprint: "AA", expires: "2036-01-01T00:00:00Z")
            var status = NodeStatus(id: node.id, state: .up, groups: [], certificate: certificate)
            status.peers = nodes.filter { $0.id != node.id }.map { .init(id: $0.id, redis: "", up: true) }
            var report = NodeReport(
                cluster: "c", status: status, nodes: nodes, spaces: [], scrub: ScrubStatus(id: node.id, state: .off))
            report.resources.disk_free_bytes = 1000
            report.resources.disk_margin_bytes = 100
            report.console = "https://host:7401"
            report.has_majority = true
            return report
        }
        var backups = BackupStatus()
        backups.schedule = .init(target: "/vault", every_seconds: 3600, keep: 1, since: 0)
        backups.schedule?.encrypted = true
        backups.last_good = .init(node: 1, target: "/vault", started: UInt32(Self.now))
        backups.last_verified = backups.last_good
        let user = UserInfo(
            user: "shop", enabled: true, administrator: false, rights: [:], passwords: 1, access_keys: [])
        return Checklist(
            flags: "--dir D", now: Self.now, nodes: nodes, reports: reports,
            spaces: [],
            users: [user], backups: backups, withoutPassword: [], ports: [])
    }

    private static func findings(of unjudged: Checklist) -> [Checklist.Finding] {
        var list = unjudged
        list.reports[0].backups = .init(list.backups, now: Self.now)
        list.verdict = Overview(list.reports[0], peers: list.reports, incidents: [], time: Self.now).verdict
        return list.findings
    }

    private func expect(
        _ level: Checklist.Finding.Level, in check: String, fix: String, _ location: SourceLocation = #_sourceLocation,
        after change: (inout Checklist) -> Void
    ) {
        var list = Self.sound()
        change(&list)
        let found = Self.findings(of: list).filter { $0.level != .ok }
        #expect(found.map { "\($0.level) \($0.check)" } == ["\(level) \(check)"], sourceLocation: location)
        #expect(found.first?.command?.contains(fix) == true, "\(found)", sourceLocation: location)
    }

    @Test func aSoundClusterPassesEveryCheck() {
        let findings = Self.findings(of: Self.sound())
        #expect(findings.count == 10)
        #expect(findings.allSatisfy { $0.level == .ok })
    }

    @Test func access() {
        self.expect(.problem, in: "tls", fix: "tls: optional") { $0.reports[1].status.certificate = nil }
        self.expect(.problem, in: "tls", fix: "tls: required") { $0.reports[1].status.certificate?.is_required = false }
        self.expect(.problem, in: "tls", fix: "tls-certificate") { $0.reports[1].status.certificate?.is_due = true }
        self.expect(.problem, in: "tls", fix: "ca rotate --dir D") {
            $0.reports[0].status.certificate?.authority?.expires = "2027-02-01T00:00:00Z"
        }
        self.expect(.problem, in: "tls", fix: "peer.encryption") {
            $0.reports[0].status.peers = [.init(id: 2, redis: "", up: true, encrypted: false)]
        }
        self.expect(.problem, in: "users", fix: "user add") { $0.users[0].administrator = true }
        self.expect(.problem, in: "users", fix: "password-file") { $0.withoutPassword = [2] }
        self.expect(.advice, in: "users", fix: "--drop-old") { $0.users[0].passwords = 2 }
        self.expect(.problem, in: "ports", fix: "port 7501") {
            $0.ports = [.init(node: 2, name: "files", address: HostPort("b:7501")!, isForPeers: true, isBlocked: true)]
        }
    }

    @Test func backups() {
        self.expect(.problem, in: "backups", fix: "backup schedule") { $0.backups.schedule = nil }
        self.expect(.problem, in: "backups", fix: "backup status") { $0.backups.last_failure = $0.backups.last_good }
        self.expect(.problem, in: "backups", fix: "backup status") { $0.backups.last_good?.started -= 10_000 }
        self.expect(.problem, in: "verification", fix: "verify /vault") { $0.backups.last_verified = nil }
        self.expect(.problem, in: "verification", fix: "verify /vault") { $0.backups.last_verified?.error = "bad" }
        self.expect(.problem, in: "verification", fix: "verify /vault") {
            $0.backups.last_verified?.started -= 32 * 86_400
        }
    }

    @Test func machines() {
        self.expect(.problem, in: "health", fix: "systemctl") { $0.reports.removeLast() }
        self.expect(.problem, in: "nodes", fix: "node add") { $0.nodes[2].state = .spare }
        self.expect(.problem, in: "nodes", fix: "node replace") { $0.nodes[2].peer = "10.0.0.1:7102" }
        self.expect(.problem, in: "zones", fix: "zone: NAME") { $0.nodes[0].zone = "a" }
        self.expect(.problem, in: "zones", fix: "another zone") { list in
            for at in list.nodes.indices { list.nodes[at].zone = "a" }
            list.spaces = [
                SpaceInfo(
                    name: "a", kind: .cache, strategy: .consensus, copies: 3, min_copies: 2, nodes: [], bytes: 0,
                    survives: 1)
            ]
            list.spaces[0].critical_zones = ["a"]
        }
        self.expect(.problem, in: "clocks", fix: "timedatectl") { $0.reports[2].status.clock_ahead_ms = -9000 }
        self.expect(.advice, in: "disks", fix: "space list") { $0.reports[2].resources.disk_free_bytes = 150 }
        self.expect(.problem, in: "disks", fix: "status") { $0.reports[2].resources.disk_free_bytes = 99 }
    }

    @Test func itListsEveryFindingOfTheVerdict() {
        var list = Self.sound()
        list.reports[0].quarantined_writes = 1
        list.reports[1].scrub.open = 1
        list.reports[2].fails_snapshots = true
        let found = Self.findings(of: list).filter { $0.level == .problem }
        #expect(found.map(\.check) == ["health", "health", "disks"], "\(found)")
    }
}
