import AdminAPI
import BackupFormat
import Replication
import Testing

@testable import Archiving
@testable import Backup

struct BaseRaceTests {
    /// One stream. Each node's snapshot of it has other bytes, so a mixture shows.
    private final class Scene {
        let cluster: ScriptedCluster
        let context: ArchiveContext
        var leader: Int? = 1
        var isDropped = false
        var checkpointEnd: Nanoseconds = 0
        private var piecesRead: [UInt8] = []
        private let source = Source(.system, of: .system, named: "shop", kind: .cache, parts: 1)
        private let stretch = Stretch(
            of: .system, at: StreamPosition(index: 7, hash: Hash128(low: 1, high: 2)), until: WallTime(nanoseconds: 1))

        init() throws {
            let cluster = try ScriptedCluster()
            cluster.schedule()
            self.cluster = cluster
            self.context = try ArchiveContext(
                cluster.publish(), cluster.status.schedule!, cluster.monitor, view: { _ in cluster.view }, on: cluster)
            cluster.archive = { [unowned self] in try self.answer($0, at: $1) }
        }

        private func answer(_ request: ArchiveRequest, at node: Int) throws -> any ArchiveCodable {
            let leads = node == self.leader && !self.isDropped
            switch request {
            case .founding: return Founding(cluster: ClusterID(high: 1, low: 2), strategy: .consensus, founders: [])
            case .sources: return SourceList([], dropped: self.isDropped ? [.system] : [])
            case .stretches: return leads ? [StreamAnswer.stretch(self.stretch)] : []
            case .borrow where leads:
                self.piecesRead.append(0)
                let member = MemberID(node: NodeID(1), incarnation: Incarnation(high: 1, low: 1))
                let mark = SnapshotMark(
                    index: 7, term: 1, hash: self.stretch.to.hash, time: self.stretch.until,
                    membership: Membership(voters: [member]))
                let loan = SnapshotLoan(number: UInt64(self.piecesRead.count), head: SnapshotHead(mark, size: 6))
                return (self.cluster.now >= self.checkpointEnd ? loan : nil) as SnapshotLoan?
            case .read(let loan) where leads:
                self.piecesRead[Int(loan) - 1] += 1
                let piece = self.piecesRead[Int(loan) - 1]
                return LoanPiece(piece <= 3 ? [UInt8(node), piece] : [], isPages: false)
            default: throw AdminError.refused("it does not lead")
            }
        }

        func run() throws -> Manifest {
            let chain = Chain(of: self.source, startingWith: self.stretch, since: self.stretch.until)
            return try BaseJob(self.context).run([chain], suffix: BackupName.baseSuffix, after: 1)
        }

        func snapshot(in manifest: Manifest) throws -> [UInt8] {
            let reader = try SpaceReader(#require(manifest.spaces.first), in: self.cluster.target.open()) { _ in }
            try reader.readChunkList { _ in }
            var bytes: [UInt8] = []
            while let piece = try reader.next() { bytes += piece }
            return bytes
        }
    }

    private func atEachRequest(
        _ fate: ScriptedCluster.Fate = .answered, _ fault: @escaping (Scene) -> Void, check: (Scene) throws -> Void
    ) throws {
        let undisturbed = try Scene()
        _ = try undisturbed.run()
        for step in 1...undisturbed.cluster.requests {
            let scene = try Scene()
            scene.cluster.fate = { [unowned scene] in
                if $0 == step { fault(scene) }
                return $0 == step ? fate : .answered
            }
            try check(scene)
        }
    }

    @Test func afterAFailoverTheBaseIsAllTheNewLeaders() throws {
        try self.atEachRequest {
            $0.leader = 2
        } check: { scene throws in
            #expect(try scene.snapshot(in: scene.run()) == [2, 1, 2, 2, 2, 3])
        }
    }

    @Test func aLostReplyCostsNoPiece() throws {
        try self.atEachRequest(.replyLost) { _ in
        } check: { scene throws in
            #expect(try scene.snapshot(in: scene.run()) == [1, 1, 1, 2, 1, 3])
        }
    }

    @Test(arguments: [true, false]) func aSpaceWithoutALeaderIsMissingUnlessItWasDropped(isDropped: Bool) throws {
        try self.atEachRequest {
            ($0.leader, $0.isDropped) = (nil, isDropped)
        } check: { scene throws in
            guard isDropped else {
                let error = #expect(throws: BackupError.self) { try scene.run() }
                return #expect(error?.description.hasSuffix("'shop' was not saved (it has no leader)") == true)
            }
            let manifest = try scene.run()
            #expect(manifest.spaces.isEmpty && manifest.missing == nil)
        }
    }

    @Test func aCancelledJobLeavesNoPartialBase() throws {
        try self.atEachRequest {
            $0.context.cancel()
        } check: { scene throws in
            if let manifest = try? scene.run() {
                #expect(try scene.snapshot(in: manifest) == [1, 1, 1, 2, 1, 3], "it had read everything")
            } else {
                #expect(try scene.cluster.target.open().backups().allSatisfy { !$0.isFinished })
            }
        }
    }

    @Test func aCheckpointOfMinutesIsWaitedFor() throws {
        let scene = try Scene()
        scene.checkpointEnd = .seconds(300)
        #expect(try scene.snapshot(in: scene.run()) == [1, 1, 1, 2, 1, 3])
    }
}
