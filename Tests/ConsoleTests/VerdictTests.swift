import AdminAPI
import Catalog
import Testing

@testable import Console

@Suite final class VerdictTests {
    private var reports = [report(), report(of: 2), report(of: 3)]

    private func overview(at node: Int = 1, _ incidents: [LedgerEntry] = []) -> Overview {
        Overview(self.reports[node - 1], peers: self.reports, incidents: incidents, time: 0)
    }

    /// Every node must come to the same verdict.
    private func expect(_ level: Verdict.Level, _ words: String, _ location: SourceLocation = #_sourceLocation) {
        for node in 1...3 {
            let overview = self.overview(at: node)
            #expect(overview.verdict.level == level && overview.summary.level == level, sourceLocation: location)
            #expect(overview.verdict.reason.contains(words), "\(overview.verdict.reason)", sourceLocation: location)
        }
    }

    @Test func aSoundClusterIsHealthy() { self.expect(.healthy, "every space is served") }

    @Test func aSpaceIsUnavailableOnlyIfNoNodeServesIt() {
        self.reports[0].status.unserved = ["default"]
        self.expect(.degraded, "node 1 cannot serve default")
        self.reports[1].status.unserved = ["default"]
        self.reports[2].not_ready = "the core has been stalled for 9 s"
        self.expect(.unavailable, "no node can serve default")
    }

    @Test func aCacheWithAWrongClockIsNotHealthy() {
        var group = NodeStatus.Group(group: "default", role: .leader, era: 0, term: 1, commit: 9, applied: 9)
        group.clock_ahead_ms = 7_200_000
        self.reports[1].status.groups = [group]
        self.expect(.degraded, "the clock of default is")
    }

    @Test func aBanIsNotHealthyAndWhatLosesNothingComesBeforeASkip() {
        for at in self.reports.indices {
            self.reports[at].status.bans = [BanInfo(incident: 12, node: 3, seconds_left: 9)]
        }
        self.expect(.degraded, "node 3 refuses a request")
        self.reports[0].status.halted = [
            HaltedCommand(space: "jobs", index: 5, nodes: [1, 2, 3], needs_operator: true)
        ]
        #expect(
            self.overview().summary.steps.map(\.command) == [
                "kintsugi space retry jobs", "kintsugi unban 12", "kintsugi space skip jobs --accept-loss",
            ])
    }

    @Test func anEvictingCacheIsFullOnlyOfWhatItCannotEvict() {
        for at in self.reports.indices {
            self.reports[at].spaces[0].maxmemory = 1000
            self.reports[at].spaces[0].maxmemory_used = 990
            self.reports[at].spaces[0].maxmemory_policy = "volatile-lru"
        }
        self.reports[1].pinned_bytes = ["default": 500]
        self.expect(.healthy, "every space is served")
        self.reports[1].pinned_bytes = ["default": 990]
        self.expect(.degraded, "of its quota")
    }

    @Test func aPartitionedNodeDoesNotAnnounceAnOutage() {
        self.reports = [report(silent: [2: 9, 3: 9]), report(of: 2, silent: [1: 9]), report(of: 3, silent: [1: 9])]
        self.expect(.degraded, "node 1 is partitioned")
    }

    @Test func aNodeWithAStuckDiskIsNotDown() {
        self.reports = [report(), report(of: 2, silent: [1: 9]), report(of: 3, silent: [1: 9])]
        self.reports[0].status.state = .sick
        self.reports[0].status.disk = .stuck
        self.expect(.degraded, "node 1 is unable to write to disk")
    }

    @Test func whatIsWrongWithOneNodeShowsAtAll() {
        let faults: [(words: String, change: (inout NodeReport) -> Void)] = [
            ("unable to write to disk", { $0.status.state = .sick }),
            ("no usable certificate", { $0.status.lacks_certificate = true }),
            ("valid only until", { $0.status.certificate = .init(expires: "2027", is_due: true) }),
            ("no node has 2 chunks", { $0.status.chunks = .init(missing: 0, total: 0, lost: 2, disk_full: false) }),
            ("cannot write snapshots", { $0.fails_snapshots = true }),
            ("corrupt data", { $0.scrub.open = 1 }),
            ("default has no room", { $0.full_spaces = ["default"] }),
            (
                "has only 9 B left",
                {
                    $0.resources.disk_free_bytes = 9
                    $0.resources.disk_margin_bytes = 10
                }
            ),
        ]
        for (words, change) in faults {
            self.reports[1] = report(of: 2)
            change(&self.reports[1])
            self.expect(.degraded, words)
        }
    }

    @Test func whatClientsMeetWithIsAFinding() {
        let faults: [(words: String, change: (inout ClientService) -> Void)] = [
            ("requests for default keep failing or waiting at node 2", { $0.refused = ["default"] }),
            ("node 2 keeps refusing writes to default", { $0.limited = ["default"] }),
            ("node 2 has too many redis connections", { $0.crowded = ["redis"] }),
            ("node 2 sends its clients elsewhere", { $0.diversion = "a reason" }),
        ]
        for (words, change) in faults {
            var service = ClientService()
            change(&service)
            self.reports[1].service = service
            self.expect(.degraded, words)
        }
    }

    @Test func exactlyOneNodeHoldsTheFloatingAddress() {
        func hold(by holders: Int...) {
            for at in self.reports.indices {
                self.reports[at].status.floating_address = "10.0.0.100"
                self.reports[at].host = .init()
                self.reports[at].host?.holds_address = holders.contains(at + 1)
            }
        }
        hold()
        self.expect(.degraded, "no node holds the floating address 10.0.0.100")
        #expect(Overview(self.reports[0], peers: [], incidents: [], time: 0).verdict.findings.isEmpty)
        hold(by: 1, 3)
        self.expect(.degraded, "nodes 1, 3: each holds")
        hold(by: 2)
        self.expect(.healthy, "served")
        #expect(self.overview().text.contains("Node 2 holds the floating address."))
    }

    @Test func aDeadDiskIsToBeReplaced() {
        self.reports[1].status.state = .sick
        self.reports[1].status.disk = .failed
        self.reports[1].scrub.open = 3
        let overview = self.overview()
        #expect(overview.summary.action.title == "Replace the disk of node 2")
        #expect(overview.summary.action.detail.contains("Replace a disk"))
        #expect(overview.summary.repair.title == "Not automatic")
        #expect(overview.verdict.problems(of: .corruption).isEmpty)
    }

    @Test func backupsThatFailOrAreOverdueNeedAttention() {
        var status = BackupStatus()
        status.schedule = .init(target: "/vault", every_seconds: 3600, keep: 1, since: 0)
        status.last_good = .init(node: 1, target: "/vault", started: 1000)
        func judge(at now: Int) { for at in 0..<3 { self.reports[at].backups = .init(status, now: now) } }
        judge(at: 8260)
        self.expect(.healthy, "served")
        judge(at: 8261)
        self.expect(.degraded, "no scheduled backup has succeeded for 2 h")
        status.last_failure = .init(node: 1, target: "/vault", started: 2000)
        judge(at: 2001)
        self.expect(.degraded, "scheduled backups fail")
    }

    @Test func aNodeThatIsRefusedIsNotSaidToBeUnderRepair() {
        self.reports = [report(silent: [2: 9]), report(of: 2, silent: [1: 9, 3: 9]), report(of: 3, silent: [2: 9])]
        self.reports[0].status.peers![0].refusal = PeerRefusal("no key")
        self.reports[1].status.peers![0].refusal = PeerRefusal("no key")
        self.expect(.degraded, "node 2 cannot join: no key")
        for node in 1...3 {
            let summary = self.overview(at: node).summary
            #expect(summary.repair.title == "Not automatic")
            #expect(summary.steps.map(\.command) == ["kintsugi node add 2=HOST:PORT --out FILE"])
        }
    }

    @Test func anIncidentThatNobodyFollowsDoesNotDegradeForEver() {
        var incidents = failover(writesLost: "0")
        incidents[0].state = "repaired"
        for at in 0..<3 { self.reports[at].follows_incidents = at == 2 }
        #expect(self.overview(incidents).verdict.reason == "an incident is open: killed, on node 2")
        self.reports[2].follows_incidents = false
        #expect(self.overview(incidents).verdict.level == .healthy)
    }

    @Test func whatCouldNotBeFetchedIsNotCalledWell() {
        let withoutLedger = Overview(self.reports[0], peers: self.reports, incidents: nil, time: 0)
        #expect(withoutLedger.verdict.reason.hasSuffix("the incidents could not be checked"))
        self.reports[1].cluster = ""
        self.expect(.healthy, "node 2 could not be checked")
    }

    @Test func anUnfinishedKeyRotationNeedsAttention() {
        for at in 0..<3 { self.reports[at].rotates_key = true }
        self.expect(.degraded, "the old key still works")
    }

    @Test func aNodeWithoutAReportIsNotCalledWell() {
        let overview = Overview(self.reports[0], peers: [self.reports[1]], incidents: [], time: 0)
        #expect(overview.summary.headline.hasSuffix("node 3 could not be checked."))
    }
}
