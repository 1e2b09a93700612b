import Replication
import Testing

@testable import Chunks

@Suite struct CommonWakeTests {
    private let starts = (0..<140).map { Instant(nanoseconds: .milliseconds(57) * $0) }

    @Test func idleBucketsWakeAtMostTwiceASecondAndLittleLate() {
        let rests = self.starts.map { CommonWake.rest(atLeast: .seconds(8), from: $0) }
        #expect(rests.allSatisfy { (Nanoseconds.seconds(8)..<Nanoseconds.milliseconds(8500)).contains($0) })
        #expect(Set(zip(self.starts, rests).map { ($0 + $1).nanoseconds }).count == 17)
    }

    @Test(arguments: [0, Nanoseconds.milliseconds(50), Nanoseconds.seconds(1)])
    func workUnderWayIsNotDelayed(pause: Nanoseconds) {
        #expect(self.starts.allSatisfy { CommonWake.rest(atLeast: pause, from: $0) == pause })
    }
}
