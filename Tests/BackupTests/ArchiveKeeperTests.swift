import AdminAPI
import Logging
import Replication
import Testing

@testable import Backup

struct ArchiveKeeperTests {
    private let cluster: ScriptedCluster

    init() throws {
        self.cluster = try ScriptedCluster()
        self.cluster.schedule()
        self.cluster.publish()
    }

    /// The keeper gets ten rounds before each step. The archive fails every test.
    private func run(_ steps: () -> Void...) {
        let keeper = ArchiveKeeper(
            monitor: self.cluster.monitor, logger: Logger(label: "") { _ in SwiftLogNoOpLogHandler() },
            view: { [view = self.cluster.view] _ in view }, verify: { _, _, _ in "a batch is corrupt" },
            host: self.cluster)
        var rounds = 0
        keeper.run {
            rounds += 1
            if rounds % 10 == 0 { steps[rounds / 10 - 1]() }
            return rounds < 10 * steps.count
        }
        self.cluster.threads = []
    }

    private func threads(_ name: String) -> [() -> Void] { self.cluster.threads.filter { $0.name == name }.map(\.body) }

    @Test func eachTermAsLeaderHasAnUploaderOfItsOwn() {
        self.run(
            { #expect(self.threads("archive").count == 1) },
            { self.cluster.publish(term: 3) },
            { #expect(self.threads("archive").count == 2, "another node may have led in term 2") },
            { self.cluster.publish(.follower, term: 4) },
            { #expect(self.threads("archive").count == 2) })
    }

    @Test func anUploaderThatHangsIsReported() {
        self.run(
            { #expect(self.cluster.status.archive == nil) },
            { self.cluster.sleep(.seconds(15)) },
            { #expect(self.cluster.status.archive?.error == "the target is slow or does not answer") })
    }

    @Test func aReportIsNotWrittenIntoANewerSchedule() {
        self.run(
            { self.cluster.schedule() },
            { self.cluster.sleep(.seconds(15)) },
            { #expect(self.cluster.status.archive == nil) })
    }

    enum Change: CaseIterable { case nothing, leader, schedule }

    private func makeTestDue(targetID: String?) {
        self.cluster.status.target_id = targetID
        self.cluster.status.archive = ArchiveStatus(node: 1)
        self.cluster.status.archive?.spaces = [
            .init(name: "shop", state: .archiving, periods: [.init(from_ms: 1, until_ms: 2)])
        ]
        self.cluster.sleep(.seconds(60))
        self.cluster.publish()
    }

    @Test func aTargetThatWasNotRecognizedIsNotTested() {
        self.makeTestDue(targetID: nil)
        self.run({ #expect(self.threads("archive test").isEmpty) })
    }

    @Test(arguments: Change.allCases) func aTestCountsOnlyIfNothingHasChangedMeanwhile(change: Change) {
        self.makeTestDue(targetID: "e70cdaee2349879b")
        self.run(
            { #expect(self.threads("archive test").count == 1) },
            { if change == .leader { self.cluster.publish(.follower, term: 2) } },
            { if change == .schedule { self.cluster.schedule() } },
            { self.threads("archive test").first?() })
        #expect(self.cluster.status.last_verified?.error == (change == .nothing ? "a batch is corrupt" : nil))
    }
}
