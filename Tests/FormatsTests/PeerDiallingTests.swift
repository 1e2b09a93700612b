import Formats
import Replication
import Testing

@Suite struct PeerDiallingTests {
    private let now = Instant(nanoseconds: 1_000_000_000)

    /// A connection ends: both sides look at once, and a refused dial is a death, to either.
    @Test(arguments: [true, false]) func aRefusedDialAfterAnEndIsADeath(dials: Bool) {
        var dialling = PeerDialling(dials: dials)
        #expect(dialling.start() == (dials ? .data : .probe))
        dialling.linked()
        #expect(dialling.linkEnded() == (dials ? .data : .probe))
        // A time-out proves nothing: both try again.
        let again = dialling.dialEnded(.unanswered, chance: 0)
        #expect(!again.isGone && again.pause != nil)
        #expect(dialling.pauseOver() != nil)
        let last = dialling.dialEnded(.refused, chance: 0)
        #expect(last.isGone)
        // From here on only who dials goes on.
        #expect((last.pause != nil) == dials)
        // It is told once.
        #expect(!dialling.dialEnded(.refused, chance: 0).isGone)
    }

    @Test func aRefusalBeforeAnyConnectionIsNoDeath() {
        var dialling = PeerDialling(dials: true)
        _ = dialling.start()
        #expect(!dialling.dialEnded(.refused, chance: 0).isGone)
    }

    @Test func probesAreRepeatedUntilThePeerDials() {
        var dialling = PeerDialling(dials: false)
        dialling.linked()
        _ = dialling.linkEnded()
        for outcome: PeerDialling.Outcome in [.answered, .unanswered, .answered] {
            #expect(dialling.dialEnded(outcome, chance: 0).pause != nil)
            #expect(dialling.pauseOver() == .probe)
        }
        dialling.linked()
        #expect(dialling.pauseOver() == nil)
    }

    @Test func pausesGrowAndEnd() {
        var dialling = PeerDialling(dials: true)
        var pauses: [Nanoseconds] = []
        _ = dialling.start()
        for _ in 0..<10 {
            pauses.append(dialling.dialEnded(.refused, chance: 0).pause!)
            #expect(dialling.pauseOver() == .data)
        }
        #expect(pauses.first == .milliseconds(5) && pauses.last == .milliseconds(250) && pauses == pauses.sorted())
    }

    /// Whoever of the two dials: a second process under a number has nobody who would dial it.
    @Test(arguments: [true, false]) func whoIsNotLetInTriesAgainEachSecond(dials: Bool) {
        var dialling = PeerDialling(dials: dials)
        _ = dialling.start()
        var last: Nanoseconds = 0
        for _ in 0..<12 {
            last = dialling.dialEnded(.declined, chance: 0).pause!
            #expect(dialling.pauseOver() != nil)
        }
        #expect(last == .seconds(1))
    }

    @Test func anotherConnectionIsTriedBesideOneThatStandsStill() {
        var dialling = PeerDialling(dials: true)
        _ = dialling.start()
        dialling.linked()
        #expect(dialling.standsStill(now: self.now) == .data)
        #expect(dialling.dialEnded(.unanswered, chance: 0).pause == nil)
        #expect(dialling.standsStill(now: self.now + .milliseconds(299)) == nil)
        #expect(dialling.standsStill(now: self.now + .milliseconds(300)) == .data)
        _ = dialling.dialEnded(.unanswered, chance: 0)
        #expect(dialling.standsStill(now: self.now + .milliseconds(899)) == nil)
        // Who does not dial has the other side do it.
        var other = PeerDialling(dials: false)
        _ = other.start()
        other.linked()
        #expect(other.standsStill(now: self.now) == .probe)
        #expect(dialling.wasProbed(now: self.now + .seconds(5)) == .data)
    }

    /// The way is open again: whatever dial is under way may wait for its next repetition for a second.
    @Test func whoIsHeardAgainIsDialledAtOnce() {
        var dialling = PeerDialling(dials: true)
        _ = dialling.start()
        #expect(dialling.isDialling && dialling.pauseOver() == nil)
        #expect(dialling.heardAgain() == .data)
        dialling.linked()
        #expect(dialling.heardAgain() == nil)
    }
}
