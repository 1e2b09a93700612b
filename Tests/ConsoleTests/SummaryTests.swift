import AdminAPI
import Catalog
import Testing

@testable import Console

/// The report of one of three nodes, which has not heard `silent` for so many milliseconds.
func report(of id: Int = 1, silent: [Int: Int] = [:]) -> NodeReport {
    let hasMajority = silent.count < 2
    let peers = (1...3).filter { $0 != id }.map { NodeStatus.Peer(id: $0, redis: "", up: silent[$0] == nil) }
    let status = NodeStatus(
        id: id, state: hasMajority ? .up : .cutOff, groups: [], peers: peers,
        unserved: hasMajority ? [] : ["default"])
    let nodes = (1...3).map {
        NodeInfo(id: $0, state: silent[$0] == nil ? .up : .down, peer: "host:1", redis: "", spaces: 1, leads: 0)
    }
    let space = SpaceInfo(
        name: "default", kind: .cache, strategy: .consensus, copies: 3, min_copies: 2, nodes: [1, 2, 3], bytes: 0,
        survives: silent.isEmpty ? 1 : 0)
    var report = NodeReport(
        cluster: "c", status: status, nodes: nodes, spaces: [space], scrub: ScrubStatus(id: id, state: .off))
    report.has_majority = hasMajority
    report.not_ready = hasMajority ? nil : "no majority"
    report.silence_ms = silent
    return report
}

func failover(writesLost: String) -> [LedgerEntry] {
    let json = """
        {"incidents":[{"id":7,"kind":"node","cause":"killed","node":2,"planned":false,"count":1,"state":"closed",
        "occurred":{"after":"2026","before":"2026"},"detected":"2026","closed":"2026","detection_ms":[0,2],"repair_ms":1,
        "recovery_ms":[1,3],"delay_ms":{"1":4},"recovery_rate":{"1s":null},"bytes_repaired":0,"observer":1,
        "actions":["repaired salaries.pdf"],
        "groups":[{"group":"default","from":2,"to":1,"term":2,"writes_lost":\(writesLost),"writes_lost_max":1000}]}]}
        """
    return LedgerEntry.list(json.utf8)!
}

@Suite struct SummaryTests {
    private func summary(_ own: NodeReport, peers: [NodeReport] = [], _ incidents: [LedgerEntry] = []) -> Summary {
        Overview(own, peers: peers, incidents: incidents, time: 0).summary
    }

    @Test(arguments: [2, 3]) func withoutAMajorityItNamesTheNodeThatFailedLast(last: Int) {
        let summary = self.summary(report(silent: [last: 1000, 5 - last: 40_000]))
        #expect(summary.level == .unavailable)
        #expect(summary.action.title == "Start node \(last)")
        #expect(summary.repair.title == "Waiting for nodes 2 and 3")
    }

    @Test func bothSidesOfAPartitionBlameTheNetwork() {
        let reports = [report(silent: [2: 9, 3: 9]), report(of: 2, silent: [1: 9]), report(of: 3, silent: [1: 9])]
        for own in reports {
            #expect(self.summary(own, peers: reports).steps.map(\.title) == ["Check the network of node 1"])
        }
    }

    @Test func aMajorityOfEmptyDisksNeedsTheOperator() {
        var own = report()
        (own.has_majority, own.not_ready, own.new_disks) = (false, "no majority", [2, 3])
        let summary = self.summary(own)
        #expect(summary.action.command == "kintsugi recover --help")
        #expect(summary.lost.title == "Unknown" && summary.repair.title == "Not automatic")
    }

    @Test func aSpaceThatWasOnADiskOfAnotherHistoryIsLookedForThere() {
        var own = report()
        own.status.unserved = ["default"]
        var incidents = failover(writesLost: "0")
        incidents[0].cause = "rolled back"
        incidents[0].state = "open"
        let steps = self.summary(own, incidents).steps
        #expect(steps.map(\.title) == ["Look for the data of default on node 2"])
    }

    @Test func aZoneThatASpaceDependsOnIsNamed() {
        var own = report()
        #expect(!self.summary(own).action.detail.contains("zone"))
        own.spaces[0].critical_zones = ["a"]
        #expect(self.summary(own).action.detail.contains("The loss of zone a would stop default."))
    }

    @Test func aPeerWithoutAReportIsNamed() {
        #expect(self.summary(report(), peers: [report(of: 2)]).action.detail.contains("of node 3 are unknown"))
    }

    @Test(arguments: [("noeviction", "Make room in default"), ("allkeys-lru", "Nothing to do")])
    func aSpaceAtItsQuotaIsNamedUnlessItEvicts(policy: String, action: String) {
        var own = report()
        own.spaces[0].maxmemory = 1000
        own.spaces[0].maxmemory_used = 990
        own.spaces[0].maxmemory_policy = policy
        #expect(self.summary(own).action.title == action)
    }

    @Test func aRepairShowsItsProgress() {
        var peer = report(of: 2)
        peer.status.state = .recovering
        peer.progress = .init(unit: .bytes, done: 1 << 30, total: 4 << 30)
        peer.progress?.seconds_left = 40
        let summary = self.summary(report(), peers: [peer])
        #expect(summary.headline == "Serving, but node 2 is being repaired.")
        #expect(
            summary.repair == .init(title: "About 40 s left", detail: "Node 2 has 1.0 GiB of 4.0 GiB.", progress: 0.25))
        #expect(summary.steps.isEmpty)
    }

    @Test(arguments: [("0", "Nothing"), ("3", "3 writes"), ("null", "Up to 1000 writes")])
    func anUnknownLossIsNotCalledNothing(writesLost: String, title: String) {
        let listedTwice = failover(writesLost: writesLost) + failover(writesLost: writesLost)
        #expect(self.summary(report(), listedTwice).lost.title == title)
    }

    @Test func namesOfStoredObjectsAreLeftOut() {
        let json = String(decoding: AdminJSON.encode(failover(writesLost: "0")), as: UTF8.self)
        #expect(json.contains("killed") && !json.contains("salaries"))
    }
}
