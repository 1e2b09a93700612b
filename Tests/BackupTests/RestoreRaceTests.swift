import AdminAPI
import BackupFormat
import Testing

@testable import Backup

/// A restore sets `max-disk` when it has filled a space, so that setting tells whose contents a space has, if any.
struct RestoreRaceTests {
    private let live = 1 << 30
    private let saved = 2 << 30
    private let rival = 3 << 30

    /// Returns whether it claims success.
    private func restore(_ maxDisk: Int, into cluster: ScriptedCluster, replaces: Bool = true) -> Bool {
        do {
            var definition = SpaceDefinition(name: "shop", kind: .database, settings: SpaceSettings())
            definition.settings.maxDisk = maxDisk
            let repository = try cluster.target.open()
            let manifest = try BackupWriter.write(
                to: repository, series: "a", started: cluster.date, nonce: UInt32(cluster.requests)
            ) {
                try $0.add(definition, progress: { _ in }, { _ in })
            }
            let source = try RestoreSource(manifest.spaces[0], as: nil, prefix: nil, isChosen: false)
            var job = RestoreJob(
                [source], usersOf: nil, from: repository, into: try ClusterClient(cluster.view, on: cluster))
            job.replaces = replaces
            return try job.run(progress: { _, _ in }, warn: { _ in }).isEmpty
        } catch { return false }
    }

    private func atEachRequest(isLive: Bool = true, version: UInt16? = nil, _ body: (ScriptedCluster, Int) -> Void)
        throws
    {
        func make() throws -> ScriptedCluster {
            let cluster = try ScriptedCluster()
            if let version { cluster.version = version }
            if isLive { cluster.add("shop", maxDisk: self.live) }
            return cluster
        }
        let undisturbed = try make()
        try #require(self.restore(self.saved, into: undisturbed))
        for step in 1...undisturbed.requests { body(try make(), step) }
    }

    @Test(arguments: [ScriptedCluster.Fate.requestLost, .replyLost], [true, false])
    func aFailoverAtAnyRequestIsOutlasted(fate: ScriptedCluster.Fate, isLive: Bool) throws {
        try self.atEachRequest(isLive: isLive) { cluster, step in
            cluster.fate = { $0 == step ? fate : .answered }
            #expect(self.restore(self.saved, into: cluster, replaces: isLive), "request \(step)")
            #expect(
                cluster.spaces.map(\.name) == ["shop"] && cluster["shop"]?.max_disk == self.saved, "request \(step)")
        }
    }

    @Test func anInterruptionLeavesTheOldSpaceOrTheNewAndTheNextRestoreTidiesUp() throws {
        var outcomes: Set<Int?> = []
        var leftovers = 0
        try self.atEachRequest { cluster, step in
            cluster.fate = { $0 < step ? .answered : $0 == step ? .replyLost : .requestLost }
            if self.restore(self.saved, into: cluster) { #expect(cluster["shop"]?.max_disk == self.saved) }
            outcomes.insert(cluster["shop"]?.max_disk)
            leftovers += cluster.spaces.count - 1
            cluster.fate = { _ in .answered }
            #expect(self.restore(self.rival, into: cluster), "request \(step)")
            #expect(cluster.spaces.map(\.max_disk) == [self.rival], "request \(step)")
        }
        #expect(outcomes == [self.live, self.saved] && leftovers > 0)
    }

    /// Nodes that cannot swap have to drop the live space first, but only after a trial has shown that they take its successor.
    @Test func aReplacementInPlaceSparesTheSpaceIfItsTrialFails() throws {
        let cluster = try ScriptedCluster()
        cluster.add("shop", maxDisk: self.live)
        (cluster.version, cluster.refusesCreations) = (7, true)
        #expect(!self.restore(self.saved, into: cluster))
        #expect(cluster.spaces.map(\.max_disk) == [self.live])
    }

    @Test func anInterruptedReplacementInPlaceClaimsNoSuccessAndCanBeRepeated() throws {
        var outcomes: Set<Int?> = []
        try self.atEachRequest(version: 7) { cluster, step in
            cluster.fate = { $0 < step ? .answered : $0 == step ? .replyLost : .requestLost }
            if self.restore(self.saved, into: cluster) { #expect(cluster["shop"]?.max_disk == self.saved) }
            outcomes.insert(cluster["shop"]?.max_disk)
            cluster.fate = { _ in .answered }
            #expect(
                self.restore(self.rival, into: cluster) && cluster["shop"]?.max_disk == self.rival, "request \(step)")
        }
        #expect(outcomes == [self.live, nil, self.saved])
    }

    @Test func ofTwoRestoresOneWinsWhole() throws {
        var failures = 0
        try self.atEachRequest { cluster, step in
            var wasSwapped = false
            cluster.fate = { [unowned cluster] in
                guard $0 == step else { return .answered }
                wasSwapped = cluster["shop"]?.max_disk == self.saved
                #expect(self.restore(self.rival, into: cluster))
                return .answered
            }
            let hasSucceeded = self.restore(self.saved, into: cluster)
            if !hasSucceeded { failures += 1 }
            #expect(
                cluster.spaces.map(\.max_disk) == [hasSucceeded && !wasSwapped ? self.saved : self.rival],
                "request \(step)")
        }
        #expect(failures > 0)
    }

    @Test func aNewSpaceGivesWayToARivalThatWasStagedFirst() throws {
        var failures = 0
        try self.atEachRequest(isLive: false) { cluster, step in
            cluster.fate = { [unowned cluster] in
                if $0 == step, cluster.spaces.isEmpty { cluster.add("rival", replacing: "shop") }
                return .answered
            }
            if !self.restore(self.saved, into: cluster, replaces: false) { failures += 1 }
            #expect(cluster.spaces.count == 1, "request \(step)")
        }
        #expect(failures > 0)
    }

    /// This goes up to the end of the filling. After that the catalog keeps it: see `SwapTests`.
    @Test func aSpaceThatSomebodyCreatesMeanwhileIsKept() throws {
        var refusals = 0
        try self.atEachRequest(isLive: false) { cluster, step in
            var isTaken = false
            cluster.fate = { [unowned cluster] in
                if $0 == step, !cluster.spaces.contains(where: { $0.max_disk == self.saved }) {
                    cluster.add("shop", maxDisk: self.live)
                    (isTaken, refusals) = (true, refusals + 1)
                }
                return .answered
            }
            let hasSucceeded = self.restore(self.saved, into: cluster, replaces: false)
            #expect(hasSucceeded != isTaken, "request \(step)")
            #expect(cluster.spaces.map(\.max_disk) == [isTaken ? self.live : self.saved], "request \(step)")
        }
        #expect(refusals > 0)
    }
}
