import Formats
import Replication
import Testing

@Suite struct CopyFormatTests {
    private static let key = HashKey(ClusterID(high: 1, low: 2))
    private static let entry = Entry(
        group: .default, index: 8, term: 2, time: WallTime(nanoseconds: 5), kind: .commands, payload: [1, 2, 3],
        previousHash: Hash128(low: 3, high: 4), key: Self.key)
    private static let mark = SnapshotMark(
        index: 7, term: 2, hash: .zero, time: WallTime(nanoseconds: 1), membership: Membership(voters: []))
    private static let blocks: [[UInt8]] = [[1, 2, 3], [], [UInt8](repeating: 9, count: 40)]

    private func snapshot(version: UInt32 = SnapshotFormat.version) -> [UInt8] {
        let header = SnapshotFormat.header(Self.mark, version: version)
        var framing = SnapshotFraming(header: header, version: version)
        return header + Self.blocks.flatMap { framing.frame($0) } + framing.footer
    }

    @Test func eachStepOfACopyComesBackFromItsBytes() throws {
        var progress = CopyProgress(snapshot: 7, digest: Hash128(low: 1, high: 2), lastIndex: 9, bytesLeft: 100)
        progress.wantedOffset = 4
        let bodies: [CopyMessage.Body] = [
            .progress(progress), .progress(CopyProgress(snapshot: 0, digest: nil, lastIndex: 9, bytesLeft: 0)),
            .holds(7), .entriesWanted(after: 7, hash: Self.entry.hash), .entriesGone(after: 7), .ended,
            .entries(term: 2, after: 7, areAll: true, [Self.entry]), .entries(term: 2, after: 7, areAll: false, []),
        ]
        for message in bodies.map({ PeerMessage.copy(CopyMessage(.default, $0)) }) {
            var frame: [UInt8] = []
            WireCodec.encode(message, into: &frame)
            #expect(try frame[4...].withUnsafeBytes { try WireCodec.decode($0, key: Self.key) } == message)
        }
    }

    @Test func aSpoolWithAnyFlippedBitIsRefused() throws {
        let batch = SpoolFormat.batch(of: [Self.entry])
        func entries(_ bytes: [UInt8]) -> [Entry]? {
            bytes.withUnsafeBytes { try? SpoolFormat.entries(in: $0, of: .default, key: Self.key) }
        }
        #expect(entries(batch + batch) == [Self.entry, Self.entry])
        for at in batch.indices {
            var bad = batch
            bad[at] ^= 1
            #expect(entries(bad) == nil)
        }
    }

    @Test(arguments: [1, 7, 1000], [1, 2] as [UInt32])
    func aSnapshotIsCheckedInPiecesOfAnySize(pieceBytes: Int, version: UInt32) throws {
        let file = self.snapshot(version: version)
        var intake = SnapshotIntake(Self.mark)
        var blocks: [[UInt8]] = []
        for start in stride(from: 0, to: file.count, by: pieceBytes) {
            #expect(!intake.isWhole)
            blocks += try intake.take(Array(file[start...].prefix(pieceBytes)))
        }
        #expect(intake.isWhole && blocks == Self.blocks)
        #expect(throws: MalformedBytes.self) { try intake.take([0]) }
    }

    @Test func aSnapshotWithAnyFlippedBitIsNeverWhole() {
        let file = self.snapshot()
        for at in file.indices {
            var (bad, intake) = (file, SnapshotIntake(Self.mark))
            bad[at] ^= 1
            _ = try? intake.take(bad)
            #expect(!intake.isWhole, "byte \(at)")
        }
    }
}
