import Files
import Replication
import S3Proxy
import Testing

/// A delivery among the nodes 1 to 3, which are tried in turn.
private struct Trip {
    static let lane = S3Lane.inBucket(BucketMark(group: .default, era: 0), MountSessionID(number: 1, nonce: 1))

    var delivery: S3Delivery<Int>
    var now = Instant(nanoseconds: 0)

    static var read: Trip { Trip(delivery: S3Delivery(.read)) }

    /// Just after the answer to its request for a lane.
    static func change(gets note: NodeNote? = .lane(Self.lane, isNamedByHost: false)) -> Trip {
        var trip = Trip(delivery: S3Delivery(.change(BucketAddress(host: "localhost", target: "/photos/a"), nil)))
        #expect(trip.next() == .send(.open, to: 1))
        #expect(trip.answer(note) == .discard)
        return trip
    }

    static func note(attempt: UInt32) -> ProxyNote {
        var ticket = S3Ticket(lane: Self.lane, number: 1)
        ticket.attempt = attempt
        return .change(ticket)
    }

    /// A second later.
    mutating func next() -> S3Delivery<Int>.Step {
        self.now = self.now + .seconds(1)
        return self.delivery.next(now: self.now, choose: { ($0 ?? 0) % 3 + 1 }, isWell: { _ in true })
    }

    @discardableResult
    mutating func answer(_ note: NodeNote?) -> S3Delivery<Int>.Reception { self.delivery.answered(note, now: self.now) }

    mutating func loseLink(wasConnected: Bool = true) {
        self.delivery.linkEnded(wasConnected: wasConnected, now: self.now)
    }
}

struct S3DeliveryTests {
    @Test func onlyAnAttemptThatMayHaveRunCounts() {
        var trip = Trip.change()
        #expect(trip.next() == .send(Trip.note(attempt: 1), to: 1))
        trip.loseLink(wasConnected: false)
        #expect(trip.next() == .send(Trip.note(attempt: 1), to: 2))
        trip.answer(.unavailable(mayHaveRun: false))
        #expect(trip.next() == .send(Trip.note(attempt: 1), to: 3))
        trip.answer(.unavailable(mayHaveRun: true))
        #expect(trip.next() == .send(Trip.note(attempt: 2), to: 1))
        trip.loseLink()
        #expect(trip.next() == .send(Trip.note(attempt: 3), to: 2))
        #expect(trip.answer(nil) == .pass)
    }

    @Test func aChangeWithoutATicketIsNotSentTwice() {
        var trip = Trip.change(gets: nil)
        #expect(trip.next() == .send(.plain, to: 1))
        trip.loseLink()
        #expect(trip.next() == .giveUp(.unknown))
    }

    @Test func aBodyThatWasNotKeptIsNotSentTwice() {
        var trip = Trip.change()
        _ = trip.next()
        trip.delivery.dropBody()
        trip.loseLink()
        #expect(trip.next() == .giveUp(.unknown))
    }

    @Test(arguments: [false, true])
    func aRequestIsHeldForThirtySeconds(mayHaveRun: Bool) {
        var trip = Trip.change()
        var attempts = 0
        while attempts < 100, case .send = trip.next() {
            attempts += 1
            trip.answer(.unavailable(mayHaveRun: mayHaveRun))
        }
        #expect(attempts == 30)
        #expect(trip.next() == .giveUp(mayHaveRun ? .unknown : .notDone))
    }

    @Test func aRequestThatMayCrashNodesSparesTheThird() {
        var trip = Trip.read
        var nodes: Set<Int> = []
        for _ in 0..<20 {
            if case .send(_, let node) = trip.next() { nodes.insert(node) }
            trip.loseLink()
        }
        #expect(nodes == [1, 2])
    }

    @Test func aDownloadGoesOnOnlyAtItsOffset() {
        let mark = DownloadMark(contents: .zero, version: nil, begunAt: 1)
        var trip = Trip.read
        _ = trip.next()
        #expect(trip.answer(.download(mark)) == .pass)
        trip.delivery.passed(bytes: 7)
        trip.loseLink()
        #expect(trip.next() == .send(.resume(mark, offset: 7), to: 2))
        #expect(trip.answer(.resumed(offset: 7)) == .passBody)
        trip.loseLink()
        _ = trip.next()
        #expect(trip.answer(.download(mark)) == .discard)
        #expect(trip.next() == .giveUp(.cutOff))
    }

    @Test func aStaleLaneIsNotUsedAgain() {
        var trip = Trip.change()
        _ = trip.next()
        trip.answer(.stale)
        #expect(trip.delivery.lane == nil)
        #expect(trip.next() == .send(.open, to: 1))
    }
}
