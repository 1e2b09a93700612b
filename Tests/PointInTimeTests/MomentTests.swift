import Replication
import Testing

@testable import PointInTime

@Suite struct MomentTests {
    /// 2026-03-01T12:00:00Z.
    private let now = WallTime(nanoseconds: 1_772_366_400_000_000_000)

    private func millisecondsAgo(_ text: String) -> Int? {
        MomentParser.moment(text, now: self.now).map { Int(self.now.milliseconds) - Int($0.milliseconds) }
    }

    @Test(arguments: [
        ("now", 0), ("10m ago", 600_000), (" 1 Hour 30 minutes ago", 5_400_000), ("2d3s ago", 172_803_000),
        ("2026-03-01T11:59:59.25Z", 750), ("2026-03-01 13:00+01:00", 0), ("2026-03-01t06:29:00-0530", 60_000),
        ("2026-02-28 12:00:00 UTC", 86_400_000), ("11:00Z", 3_600_000), ("13:00:00Z", 82_800_000),
    ])
    func aTimeIsReadAsPeopleTypeIt(text: String, milliseconds: Int) {
        #expect(self.millisecondsAgo(text) == milliseconds)
    }

    @Test(arguments: [
        "", "ago", "10 ago", "10m", "-5m ago", "1.5h ago", "10 months ago", "2026-03-01", "2026-02-30 10:00Z",
        "2026-13-01 10:00Z", "24:00", "10:60", "10:00:00.", "10:00+1", "10:00 CET", "9999-01-01 00:00Z", "１０:00",
        "99999999999999999999s ago",
    ])
    func anythingElseIsRefused(text: String) {
        #expect(self.millisecondsAgo(text) == nil)
    }

    @Test func anEventKeepsItsPlaceAndIsNotTakenWithoutItsCheck() {
        let id = EventID(self.now, EventID.Place(chain: .max, index: 1 << 50, isGuess: true))
        #expect(EventID("\(id)") == id)
        for cut in 1...12 { #expect(EventID(String("\(id)".dropLast(cut))) == nil) }
    }

    @Test func anEventNamesTheMomentBeforeItAndShowsMostMistypedDigits() throws {
        let id = EventID(WallTime(nanoseconds: self.now.nanoseconds + 1999))
        #expect(try #require(EventID("\(id)")).momentBefore.nanoseconds == self.now.nanoseconds + 999)

        let digits = Array("\(id)")
        let mistyped = digits.indices.dropFirst(2).flatMap { at in
            "0123456789abcdefghijklmnopqrstuvwxyz".filter { $0 != digits[at] }.map {
                String(digits[..<at] + [$0] + digits[(at + 1)...])
            }
        }
        #expect(mistyped.count { EventID($0) != nil } <= mistyped.count / 30)
    }
}
