import Formats
import PostgresFailover
import Replication
import Testing

@Suite struct StandbyWatchTests {
    /// The verdict after so many seconds, in each of which the standby reports its status.
    func verdict(
        after seconds: Int, isActive: Bool = false, hasWholeRecord: Bool = true,
        _ change: (inout StandbyProgress) -> Void
    ) -> StandbyWatch.Verdict? {
        var watch = StandbyWatch()
        var progress = StandbyProgress()
        return (0...seconds).map { second in
            progress.statuses += 1
            change(&progress)
            return watch.judge(
                progress, activity: { isActive ? second : 0 }, hasWholeRecord: { hasWholeRecord },
                now: Instant(nanoseconds: .seconds(UInt64(second))))
        }.last
    }

    @Test func onlyAReplayThatCouldGoOnAndDoesNothingIsHung() {
        #expect(self.verdict(after: 12) { $0.flushed += 1 } == .hung)
        #expect(self.verdict(after: 12, isActive: true) { $0.flushed += 1 } == .stuck)
        #expect(self.verdict(after: 200, hasWholeRecord: false) { $0.flushed = 1 } == .advancing)
        #expect(self.verdict(after: 200) { _ in } == .advancing)
    }

    @Test func failedLoginsAreNoReasonForAClone() {
        #expect(self.verdict(after: 5) { $0.attempts += 30 } == .advancing)
        #expect(self.verdict(after: 5) { $0.requests += 30 } == .stalled)
    }
}

@Suite struct WALReaderTests {
    static let segmentBytes: LSN = 32 << 10
    static let start = 2 * segmentBytes

    /// From `start` on.
    var wal: [UInt8] = []
    var previous: LSN = 0
    var end: LSN { Self.start + LSN(self.wal.count) }

    func bytes(_ number: some FixedWidthInteger) -> [UInt8] { withUnsafeBytes(of: number) { Array($0) } }

    mutating func beginPage(continuing: Bool) {
        guard self.end % WALReader.pageBytes == 0 else { return }
        let padding = [UInt8](repeating: 0, count: self.end % Self.segmentBytes == 0 ? 24 : 8)
        self.wal += [0, 0] + self.bytes(UInt16(continuing ? 1 : 0)) + [0, 0, 0, 0] + self.bytes(self.end) + padding
    }

    mutating func append(manager: UInt8 = 10, transaction: UInt32 = 1, _ body: [UInt8]) {
        self.beginPage(continuing: false)
        var header = self.bytes(UInt32(24 + body.count)) + self.bytes(transaction) + self.bytes(self.previous)
        header += [0, manager, 0, 0]
        self.previous = self.end
        for byte in header + self.bytes(CRC32C.of(header[...], seed: CRC32C.of(body[...]))) + body {
            self.beginPage(continuing: true)
            self.wal.append(byte)
        }
        while self.wal.count % 8 != 0 { self.wal.append(0) }
    }

    func reader(limit: LSN) -> WALReader {
        let wal = self.wal + [UInt8](repeating: 0, count: 2 * Int(WALReader.pageBytes))
        return WALReader(at: Self.start, limit: limit, segmentBytes: Self.segmentBytes) {
            Array(wal.dropFirst(Int($0 - Self.start)).prefix(Int(WALReader.pageBytes)))
        }
    }

    func read(limit: LSN = .max) -> (end: LSN, stop: WALReader.Stop, commits: Int) {
        var reader = self.reader(limit: limit)
        let stop = reader.readAll()
        return (reader.end, stop, reader.commits)
    }

    @Test mutating func recordsSpanPagesAndSegments() {
        // The first ends with its page, and the third's header is cut by the next.
        for length in [8128, 8136, 5, 40_000] { self.append([UInt8](repeating: 7, count: length)) }
        #expect(self.read() == (self.end, .invalid, 0))
    }

    @Test mutating func aRecordThatIsCutOffDiffersFromOneThatIsCorrupt() {
        self.append([1])
        let first = self.end
        self.append([UInt8](repeating: 7, count: 10_000))
        #expect(self.read(limit: self.end - 100) == (first, .incomplete, 0))
        self.wal[9000] ^= 1
        #expect(self.read(limit: self.end) == (first, .invalid, 0))
    }

    @Test mutating func theNodesProbesAreNoCommits() {
        self.append(manager: 21, transaction: 5, Array(WALReader.probePrefix.utf8) + [0])
        for transaction: UInt32 in [4, 5, 6] { self.append(manager: 1, transaction: transaction, [0]) }
        #expect(self.read().commits == 2)
    }
}
