import Archiving
import Replication
import Testing

@Suite struct SpacePeriodsTests {
    /// Complete from the second 0 to the given one.
    private func index(_ ends: [(source: Source, until: UInt64)]) -> ArchiveIndex {
        var uploader = Uploader(following: ends.map(\.source))
        for (source, until) in ends { uploader.take(.start(of: source.stream, at: until), at: second(until)) }
        uploader.store(at: 100)
        return uploader.archived
    }

    private func base(of chain: Chain, at time: UInt64) -> Base {
        Base(of: chain.source.stream, chain: chain.since, time: second(time), position: chain.tip)
    }

    private func space(in index: ArchiveIndex, basedAt times: [UInt64]) throws -> SpacePeriods {
        let bases = zip(index.chains, times).map { self.base(of: $0, at: $1) }
        return try #require(SpacePeriods.all(in: index, bases: bases).first { $0.name == "carts" })
    }

    @Test func aPeriodNeedsABaseAndTheCatalog() throws {
        let index = self.index([(.catalog, 20), (.space(), 30)])
        let unbased = try self.space(in: index, basedAt: [1])
        #expect(unbased.periods.isEmpty && unbased.isFollowed && !unbased.isCurrent)
        let space = try self.space(in: index, basedAt: [1, 5])
        #expect(space.periods == [second(5)...second(20)] && space.isCurrent)
        #expect([4, 5, 20, 21].map { space.contains(second($0)) } == [false, true, true, false])
    }

    @Test func aPeriodNeedsEveryShard() throws {
        let other = StreamID(GroupID(space: 6, shard: 0))
        let whole = self.index([(.catalog, 50), (.space(parts: 2), 30), (.space(other, parts: 2), 40)])
        #expect(try self.space(in: whole, basedAt: [1, 5, 7]).periods == [second(7)...second(30)])
        #expect(try self.space(in: whole, basedAt: [1, 5]).periods.isEmpty)
        let half = self.index([(.catalog, 50), (.space(parts: 2), 30)])
        #expect(try self.space(in: half, basedAt: [1, 5]).periods.isEmpty)
    }

    @Test func aMomentIsApproachedByTheSlowestShardOfASpaceThatIsFollowed() throws {
        let other = StreamID(GroupID(space: 6, shard: 0))
        var index = self.index([(.catalog, 50), (.space(parts: 2), 30), (.space(other, parts: 2), 40)])
        let followed = try self.space(in: index, basedAt: [1, 5, 7])
        let answers = [30, 31, 90, 91].map { followed.isApproaching(second($0), within: .seconds(60)) }
        #expect(answers == [false, true, true, false])
        for at in index.chains.indices.dropFirst() { index.chains[at].state = .dropped }
        #expect(try !self.space(in: index, basedAt: [1, 5, 7]).isApproaching(second(41), within: .seconds(60)))
    }

    @Test(arguments: ["carts", "forgotten"]) func aGroupIsUsedAgainAfterTheDisksHaveGoneBack(formerName: String) throws
    {
        var index = self.index([(.catalog, 50), (.space(), 10)])
        index.chains[1].state = .dropped
        index.chains[1].source.space = formerName
        var uploader = Uploader(continuing: index, nextNumber: 9)
        uploader.follow(SourceList([.catalog, .space()], dropped: []))
        uploader.take(.start(at: 40), at: second(20))
        uploader.store(at: 40)
        let space = try self.space(in: uploader.archived, basedAt: [1, 5, 25])
        #expect(space.isCurrent && !space.isDropped)
        #expect(space.contains(second(7)) == (formerName == "carts"))
    }

    @Test func aGapLeavesEarlierMomentsRestorable() throws {
        var uploader = Uploader(continuing: self.index([(.catalog, 50), (.space(), 10)]), nextNumber: 9)
        uploader.follow(SourceList([.catalog, .space()], dropped: []))
        uploader.noteLacking(cache, isCertain: true, at: second(20))
        uploader.take(.start(at: 40), at: second(20))
        uploader.store(at: 40)
        #expect(try self.space(in: uploader.archived, basedAt: [1, 5]).periods == [second(5)...second(10)])
        let space = try self.space(in: uploader.archived, basedAt: [1, 5, 25])
        #expect(space.periods == [second(5)...second(10), second(25)...second(40)])
    }
}
