import Formats
import Replication
import Simulation
import Testing

@testable import NodeCore

/// Spaces on some of the nodes: `PlacedLoad` has the load and its checks.
@Suite struct PlacementTests {
    @Test(arguments: Strategy.allCases, ["default", "nodes", "strategies"])
    func copiesComeAndGoAmongOtherFaults(strategy: Strategy, faults: String) throws {
        var (deleted, answered) = (0, 0)
        let sweep = Sweep(1...24)
        for seed in sweep {
            let token = "\(seed)+nodes=\(4 + seed / 2 % 2)+workload=placed+strategy=\(strategy.name)+faults=\(faults)"
            let report = try World.run(SimulationOptions(token: token))
            deleted += report.copiesDeleted
            answered += report.answeredWithoutCopy
        }
        #expect(deleted > sweep.share(of: 24), "copies move")
        #expect(answered > sweep.share(of: 600), "nodes without a copy serve")
    }

    private func pass(from sender: inout VisitChannel, to receiver: inout VisitChannel) throws -> [VisitFrame] {
        var frames: [VisitFrame] = []
        while case .bytes(_, let offset, let received, let bytes)? = sender.nextMessage() {
            let whole = receiver.receive(bytes, at: offset, acknowledging: received)
            frames += try #require(whole)
        }
        return frames
    }

    @Test func aLargeReplyWaitsForItsReader() throws {
        var (host, guest) = (VisitChannel(number: 1), VisitChannel(number: 1))
        let answer = VisitFrame.answer(ticket: 7, notices: [[1]], reply: [UInt8](repeating: 3, count: 5 << 20))
        host.send(answer)
        #expect(try self.pass(from: &host, to: &guest).isEmpty && host.unsentBytes > 0)
        #expect(try self.pass(from: &guest, to: &host).isEmpty)
        let isSame = try self.pass(from: &host, to: &guest) == [answer]
        #expect(isSame)
    }

    @Test func aLostMessageShowsWithTheNextWord() throws {
        var (host, guest) = (VisitChannel(number: 1), VisitChannel(number: 1))
        host.send(.answer(ticket: 7, notices: [], reply: nil))
        _ = host.nextMessage()
        host.owesWord = true
        guard case .bytes(_, let offset, let received, let bytes)? = host.nextMessage() else {
            throw MalformedBytes("no word")
        }
        #expect(guest.receive(bytes, at: offset, acknowledging: received) == nil)
    }

    @Test func aReportThatIsCutShortIsRefused() throws {
        var report = Report(end: LogPosition(term: 2, index: 9))
        report.stream = Report.Stream(run: 5, lastSequence: 3, replies: [[1], [2, 3]])
        report.endings = [Report.Ending(term: 2, stream: report.stream)]
        report.notices = [Report.Notice(after: 2, bytes: [4])]
        var bytes: [UInt8] = []
        VisitFrame.report(report).encode(into: &bytes)
        for count in 0...bytes.count {
            let frame = bytes.prefix(count).withUnsafeBytes { try? VisitFrame($0) }
            #expect(frame == (count == bytes.count ? .report(report) : nil))
        }
    }

    @Test func aShownPositionIsReadOnlyWhole() {
        let shown = VisitFrame.shown(LogPosition(term: 3, index: 1 << 40))
        var bytes: [UInt8] = []
        shown.encode(into: &bytes)
        for count in 0...bytes.count {
            let frame = bytes.prefix(count).withUnsafeBytes { try? VisitFrame($0) }
            #expect(frame == (count == bytes.count ? shown : nil))
        }
    }
}
