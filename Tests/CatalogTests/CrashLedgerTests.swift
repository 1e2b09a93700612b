import Catalog
import Replication
import Testing

struct CrashLedgerTests {
    private let command = CrashLedger.Command(
        CommandKey(origin: NodeID(1), run: 2, sequence: 3), in: .default,
        at: LogPoint(LogPosition(term: 4, index: 5), offset: 6))

    private func outcome(of changes: [CrashLedger.Change]) -> CrashLedger.Case? {
        var ledger = CrashLedger()
        for change in changes { ledger.apply(change, to: self.command, heldBy: ([NodeID(1), NodeID(2)], 7)) }
        return ledger[self.command]
    }

    private func halted(_ node: UInt32, proof: UInt64? = 7) -> CrashLedger.Change {
        .halted(CrashLedger.Testimony(of: NodeID(node), proof: proof))
    }

    private func crash(run: Run, minute: UInt64, request: UInt8 = 1) -> CrashLedger.Crash {
        var note = CrashNote(build: "", run: RunMark(run: run, token: 1), time: Self.time(minute))
        note.request = Fingerprint(of: [request])
        note.clientRequest = run == 1 ? Fingerprint(of: [request, 0]) : nil
        return CrashLedger.Crash(of: NodeID(1), note)
    }

    private func lackOfMemory(on node: UInt32, run: Run, isInLog: Bool = false) -> CrashLedger.Crash {
        var note = CrashNote(build: "", run: RunMark(run: run, token: 1), time: Self.time(run))
        note.cause = .failedAllocation
        note.request = Fingerprint(of: [1])
        if isInLog { note.command = (self.command.group, self.command.key) }
        return CrashLedger.Crash(of: NodeID(node), note)
    }

    /// With every prefix of each command applied before it.
    private func catalog(version: UInt16 = 10, after commands: [CatalogCommand]) -> CatalogMachine {
        let catalog = CatalogMachine(
            hashKey: HashKey(ClusterID(high: 1, low: 2)), strategy: .consensus,
            founders: (1...3).map { MemberID(node: NodeID($0), incarnation: Incarnation(high: 1, low: 1)) })
        var call = Call()
        for bytes in ([.raise(to: version)] + commands).map({ $0.encoded() }) {
            for length in 0...bytes.count { bytes.prefix(length).withUnsafeBytes { _ = catalog.apply($0, &call) } }
        }
        return catalog
    }

    private func banningNodes(after crashes: [CrashLedger.Crash], minute: UInt64 = 5) -> [UInt32] {
        let catalog = self.catalog(after: crashes.map { .crashed($0, summary: []) })
        return (1...3).filter { !catalog.bans(on: NodeID($0), at: Self.time(minute)).isEmpty }
    }

    private static func time(_ minute: UInt64) -> WallTime { WallTime(nanoseconds: .seconds(60 * minute)) }

    @Test func aSkipNeedsAProofOfEveryHolderForThePresentRoster() {
        #expect(self.outcome(of: [self.halted(1), self.halted(2)])?.permission == .proved)
        for other in [self.halted(1), self.halted(3), self.halted(2, proof: nil), self.halted(2, proof: 6)] {
            #expect(self.outcome(of: [self.halted(1), other])?.maySkip == false)
        }
    }

    @Test func aTestimonyCanBeWithdrawnOnlyBeforeThePermission() {
        #expect(self.outcome(of: [self.halted(1), .withdrawn(NodeID(1)), self.halted(2)])?.maySkip == false)
        #expect(self.outcome(of: [self.halted(1), self.halted(2), .withdrawn(NodeID(1))])?.halted.count == 2)
    }

    @Test func aPermissionEndsWithTheHaltAndASkipNever() {
        #expect(self.outcome(of: [self.halted(1), .lossAccepted, .resumed(NodeID(1))]) == nil)
        #expect(self.outcome(of: [self.halted(1), .skipped, .resumed(NodeID(1))])?.isSkipped == true)
    }

    @Test func twoCrashesWithinAnHourBanARequestForAnHour() {
        var ledger = CrashLedger()
        for crash in [self.crash(run: 1, minute: 0), self.crash(run: 2, minute: 70), self.crash(run: 2, minute: 70)] {
            _ = ledger.add(crash)
        }
        _ = ledger.add(self.crash(run: 3, minute: 71, request: 2))
        #expect(ledger.repeatedCrashes(at: Self.time(72)).isEmpty)
        _ = ledger.add(self.crash(run: 4, minute: 80))
        #expect(ledger.repeatedCrashes(at: Self.time(139)).map(\.run.run) == [4])
        #expect(ledger.repeatedCrashes(at: Self.time(140)).isEmpty)
    }

    @Test func aBanCoversTheClientsRequestThatOnlyOneCrashKnew() {
        var ledger = CrashLedger()
        let crashes = [
            self.crash(run: 1, minute: 0), self.crash(run: 2, minute: 1), self.crash(run: 3, minute: 2, request: 2),
        ]
        for crash in crashes { _ = ledger.add(crash) }
        #expect(ledger.requests(behind: crashes[1]) == [Fingerprint(of: [1]), Fingerprint(of: [1, 0])])
        #expect(ledger.requests(behind: crashes[2]) == [Fingerprint(of: [2])])
    }

    @Test func aLackOfMemoryBansARequestOnlyOnItsNodeAndBriefly() {
        let twice = [self.lackOfMemory(on: 3, run: 1), self.lackOfMemory(on: 3, run: 2)]
        #expect(self.banningNodes(after: twice, minute: 11) == [3])
        #expect(self.banningNodes(after: twice, minute: 12) == [])
        #expect(self.banningNodes(after: twice.map(\.withoutLackOfMemory)) == [])
        #expect(self.banningNodes(after: [twice[0], self.lackOfMemory(on: 2, run: 2)]) == [])
        #expect(self.banningNodes(after: [twice[0], self.crash(run: 2, minute: 2)]) == [])
        #expect(self.banningNodes(after: [1, 2].map { self.lackOfMemory(on: 3, run: $0, isInLog: true) }) == [])
        #expect(self.banningNodes(after: [1, 2].map { self.crash(run: $0, minute: $0) }) == [1, 2, 3])
    }

    @Test func aLiftedBanReturnsAfterTwoNewCrashes() {
        let crashes: [CatalogCommand] = (1...4).map { .crashed(self.crash(run: $0, minute: $0), summary: []) }
        // The first crash is reported again, as at each start of its node.
        let history = [
            crashes[0], crashes[1], .liftBans(on: [Fingerprint(of: [1])]), crashes[0], crashes[2], crashes[3],
        ]
        let isBanned = (2...6).map {
            !self.catalog(after: Array(history.prefix($0))).bans(on: NodeID(1), at: Self.time(5)).isEmpty
        }
        #expect(isBanned == [true, false, false, false, true])
    }

    @Test func theNextReplicaRetriesOnlyWhenTheFirstHasHaltedAgain() {
        let (first, second) = (NodeID(1), NodeID(2))
        let asked = [self.halted(1, proof: nil), self.halted(2), .retry([first, second])]
        #expect(self.outcome(of: asked + [self.halted(1, proof: 6)])?.retrying == [first, second])
        #expect(self.outcome(of: asked + [.withdrawn(first)])?.retrying == [first, second])
        #expect(self.outcome(of: asked + [.withdrawn(first), self.halted(1, proof: nil)])?.retrying == [second])
        #expect(self.outcome(of: asked + [.lossAccepted])?.retrying == [])
    }

    @Test func whatVersion10AddsIsKeptFromThenOnAndIgnoredBefore() throws {
        let old: [CatalogCommand] = [
            .crashed(self.crash(run: 1, minute: 0), summary: []), .halt(self.command, self.halted(1)),
        ]
        let testimony = CrashLedger.Testimony(of: NodeID(2), proof: nil, lacksMemory: true)
        let new: [CatalogCommand] = [
            .crashed(self.lackOfMemory(on: 3, run: 1), summary: []), .halt(self.command, .halted(testimony)),
            .halt(self.command, .retry([NodeID(1)])), .liftBans(on: [Fingerprint(of: [1])]),
        ]
        #expect(
            self.catalog(version: 9, after: old + new).snapshot() == self.catalog(version: 9, after: old).snapshot())

        let catalog = self.catalog(after: old + new)
        let copy = self.catalog(after: [])
        try catalog.snapshot().withUnsafeBytes { try copy.restore($0) }
        #expect(copy.crashes == catalog.crashes)
        #expect(copy.crashes.crashes.map(\.lackedMemory) == [false, true])
        #expect(copy.crashes[self.command]?.nodesLackingMemory == [NodeID(2)])
        #expect(copy.crashes[self.command]?.retrying == [NodeID(1)])
    }

    @Test(arguments: [8, 9] as [UInt16]) func theCatalogKeepsThemFromVersion9On(version: UInt16) throws {
        let key = HashKey(ClusterID(high: 1, low: 2))
        let (catalog, copy) = (CatalogMachine(hashKey: key), CatalogMachine(hashKey: key))
        let commands: [CatalogCommand] = [
            .raise(to: version), .crashed(self.crash(run: 1, minute: 0), summary: ["took SIGILL"]),
            .halt(self.command, .skipped),
        ]
        var call = Call()
        for bytes in commands.map({ $0.encoded() }) {
            for length in 0...bytes.count { bytes.prefix(length).withUnsafeBytes { _ = catalog.apply($0, &call) } }
        }
        try catalog.snapshot().withUnsafeBytes { try copy.restore($0) }
        #expect(copy.crashes == catalog.crashes)
        #expect(copy.incidents().map(\.cause.text) == (version == 9 ? ["crashed"] : []))
        #expect(copy.tails.listed.count == (version == 9 ? 1 : 0))
    }
}
