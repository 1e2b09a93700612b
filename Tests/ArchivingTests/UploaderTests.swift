import Archiving
import Replication
import Testing

@Suite struct UploaderTests {
    var uploader = Uploader(following: [.space()])
    let first = Stretch.start().followed(at: 1, 2)

    @Test mutating func entriesCountAsArchivedOnlyOnceTheirBatchIsStored() throws {
        self.uploader.take(self.first, at: second(2))
        #expect(self.uploader.questions == [StreamQuestion(cache, after: self.first.to)])
        let batch = try #require(self.uploader.batch(at: second(2)))
        #expect(batch.number == 2 && batch.stretches == [self.first])
        #expect(self.uploader.archived.until == second(0))
        self.uploader.stored(batch, at: second(2))
        #expect(self.uploader.archived.until == second(2) && self.uploader.nextNumber == 3)
    }

    @Test(arguments: [(99, 99), (0, 90)] as [(UInt64, UInt64)])
    func aNewChainReportsItsOwnTimeUnlessThatIsLongPast(until: UInt64, reported: UInt64) {
        var uploader = Uploader(continuing: ArchiveIndex(), nextNumber: 1)
        uploader.follow(SourceList([.space()], dropped: []))
        uploader.take(.start(at: until), at: second(100))
        uploader.store(at: 100)
        #expect(uploader.archived.reportedUntil == second(reported))
    }

    @Test mutating func aClosedChainStaysUntilPruningHasPassedItsEnd() {
        self.uploader.take(self.first, at: second(2))
        self.uploader.forgetChains(endedBefore: second(3))
        self.uploader.follow(SourceList([], dropped: [cache]))
        self.uploader.forgetChains(endedBefore: second(2))
        #expect(self.uploader.store(at: 100_000)?.index?.chains.map(\.state) == [.dropped])
        self.uploader.forgetChains(endedBefore: second(3))
        #expect(self.uploader.store(at: 100_001)?.index?.chains == [])
    }

    @Test mutating func aRenamedSpaceEndsUnderItsFormerNameAndBeginsAnew() {
        var renamed = Source.space()
        renamed.space = "carts.embedded"
        self.uploader.follow(SourceList([renamed], dropped: []))
        self.uploader.take(.start(at: 2), at: second(2))
        // From a catalog that is behind.
        self.uploader.follow(SourceList([.space()], dropped: []))
        let chains = self.uploader.store(at: 2)?.index?.chains
        #expect(chains?.map(\.source.space) == ["carts", "carts.embedded"])
        #expect(chains?.map(\.state) == [.dropped, .open])
    }

    @Test func anIdleClusterStoresOnlyHeartbeats() {
        #expect(self.uploader.batch(at: second(4)) == nil)
        #expect(self.uploader.batch(at: second(5))?.stretches == [])
    }

    @Test mutating func repeatedStretchesAndOtherHistoriesAreIgnored() {
        let other = Stretch.start().followed(at: 1, 2, term: 2).followed(at: 3, term: 2)
        for stretch in [self.first, self.first, other] { self.uploader.take(stretch, at: second(3)) }
        #expect(self.uploader.store(at: 3)?.stretches == [self.first])
    }

    @Test mutating func aSuccessorContinuesFromTheStoredIndex() {
        self.uploader.take(self.first, at: second(2))
        self.uploader.store(at: 2)
        self.uploader.take(self.first.followed(at: 3), at: second(3))
        var successor = Uploader(continuing: self.uploader.archived, nextNumber: 3)
        successor.follow(SourceList([.space()], dropped: []))
        #expect(successor.questions == [StreamQuestion(cache, after: self.first.to)])
    }

    @Test func aBaseAlsoNeedsTheBatchesOfASlowerUploader() {
        let firsts = [1, 17, 100].map { Uploader(continuing: ArchiveIndex(), nextNumber: $0).firstBatchOfBase }
        #expect(firsts == [1, 1, 84])
    }

    @Test mutating func aSuccessorOfTwoUploadersContinuesTheFurthest() {
        #expect(Uploader.firstContested(among: [7, 8, 9]) == nil)
        #expect(Uploader.firstContested(among: [7, 8, 8, 9, 9]) == 8)
        #expect(Uploader.firstContested(among: [8, 8] + (9...40)) == nil)
        let behind = self.uploader.archived
        self.uploader.take(self.first, at: second(2))
        self.uploader.store(at: 2)
        #expect(Uploader.furthest(of: [behind, self.uploader.archived, behind]) == self.uploader.archived)
    }

    @Test mutating func anUploaderEndsInsteadOfGivingUpWhatItsSuccessorHasContinued() {
        var successor = self.uploader
        successor.take(self.first, at: second(2))
        successor.store(at: 2)
        self.uploader.noteLacking(cache, isCertain: true, at: second(3))
        #expect(self.uploader.givesUpChains)
        #expect(self.uploader.isOvertaken(by: successor.archived))
        #expect(!self.uploader.isOvertaken(by: self.uploader.archived))
        self.uploader.store(at: 3)
        #expect(!self.uploader.givesUpChains)
    }

    @Test mutating func aChainWaitsForANodeThatDoesNotAnswer() {
        for time: UInt64 in [1, 10] { self.uploader.noteLacking(cache, isCertain: false, at: second(time)) }
        #expect(self.uploader.followed == [cache])
        self.uploader.noteLacking(cache, isCertain: false, at: second(11))
        #expect(self.uploader.takeGaps().map(\.source.stream) == [cache])
        #expect(self.uploader.questions == [StreamQuestion(cache, after: nil)])
    }

    @Test mutating func aNewChainHasAnotherNameAlthoughTheClockStands() throws {
        self.uploader.noteLacking(cache, isCertain: true, at: second(0))
        self.uploader.take(.start(), at: second(0))
        self.uploader.store(at: 0)
        let chains = self.uploader.archived.chains
        try #require(chains.map(\.state) == [.broken, .open])
        #expect(chains[0].since < chains[1].since)
    }

    @Test mutating func onlyTheCatalogsWordDropsASpace() {
        self.uploader.follow(SourceList([], dropped: []))
        #expect(self.uploader.followed == [cache])
        self.uploader.follow(SourceList([], dropped: [cache]))
        #expect(self.uploader.store(at: 1)?.index?.chains.map(\.state) == [.dropped])
    }

    @Test func aSpaceThatTheCatalogHasForgottenEndsWithTheCatalogsChain() {
        var uploader = Uploader(following: [.catalog, .space()])
        uploader.follow(SourceList([.catalog], dropped: []))
        uploader.noteLacking(.system, isCertain: true, at: second(1))
        #expect(uploader.followed.isEmpty)
    }

    @Test func theWALsChainEndsWithThatOfItsLog() {
        var uploader = Uploader(following: [.catalog, .space(), .space(StreamID(cache.group, isWAL: true))])
        uploader.noteLacking(cache, isCertain: true, at: second(1))
        #expect(uploader.followed == [.system])
    }

    @Test(arguments: [true, false]) func aBucketsEntriesWaitForTheirChunks(areFound: Bool) {
        var uploader = Uploader(following: [.space(kind: .files)])
        uploader.take(self.first, at: second(2))
        #expect(uploader.awaitingContents == [self.first] && uploader.questions.isEmpty)
        #expect(uploader.store(at: 2)?.stretches == [])
        #expect(uploader.archived.until == second(0))
        if areFound { uploader.contentsStored(of: cache) } else { uploader.contentsLost(of: cache) }
        #expect(uploader.store(at: 3)?.stretches == (areFound ? [self.first] : []))
        #expect(uploader.archived.chains.map(\.state) == [areFound ? .open : .broken])
    }
}
