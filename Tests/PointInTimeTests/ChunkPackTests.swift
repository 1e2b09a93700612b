import AdminAPI
import Archiving
import Replication
import Testing

@testable import BackupFormat

@Suite struct ChunkPackTests {
    private let store = Store()
    private let history = HistoryName(series: String(repeating: "f", count: 24), recoveries: 65535)
    private let ids = (0..<25).map { ContentsID(name: $0, length: 8, check: .zero) }
    private var keys: [ChunkKey] { self.ids.map { ChunkKey($0, of: .default) } }
    private var repository: Repository { Repository(self.store, seal: Seal(key: nil)) }

    private func save(_ count: Int, packsSmall: Bool = true) throws {
        try self.repository.store(
            chunks: (0..<count).map { (self.keys[$0], 999_999_999, [UInt8($0)]) }, in: self.history,
            packsSmall: packsSmall)
    }

    private func sound() throws -> [Int] {
        let lost = try StoredChunks(of: self.history, in: self.repository).load(self.keys) { at, bytes in
            #expect(bytes == [UInt8(at)])
        }
        return self.ids.indices.filter { !lost.contains($0) }
    }

    @Test(arguments: [true, false]) func smallChunksShareObjectsOnceAllNodesReadThem(packs: Bool) throws {
        try self.save(25, packsSmall: packs)
        #expect(self.store.list(.chunks).count == (packs ? 3 : 25))
        #expect(self.store.list(.chunks).keys.allSatisfy { $0.utf8.count <= 255 })
        #expect(try self.sound() == Array(0..<25))
    }

    @Test func damageIsFoundAndCostsOneChunkUnlessItHitsALength() throws {
        try self.save(3)
        let (name, size) = try #require(self.store.list(.chunks).first)
        let bytes = try #require(self.store.get(name, in: .chunks, range: 0..<size))
        for at in bytes.indices {
            var flipped = bytes
            flipped[at] ^= 0x81
            self.store.put(flipped, as: name, in: .chunks)
            let corrupt = try StoredChunks(of: self.history, in: self.repository).countCorrupt { _ in }
            #expect(try self.sound().count == 3 - corrupt)
            #expect(corrupt == 1 || at % (size / 3) < 4)
            self.store.put(Array(bytes[..<at]), as: name, in: .chunks)
            #expect(try self.sound().count == at / (size / 3))
        }
        try self.save(4)
        #expect(try self.sound() == [0, 1, 2, 3])
    }

    @Test func aSweepLeavesExactlyWhatABaseNames() throws {
        try self.save(25)
        let named = [3, 7] + Array(20..<25)
        let time = WallTime(nanoseconds: 1)
        _ = try BackupWriter.write(to: self.repository, series: "a-base", started: 0, nonce: 0) { backup in
            try backup.add(SpaceDefinition(name: "s", kind: .files, settings: SpaceSettings()), progress: { _ in }) {
                try $0.write(chunkList: named.map { self.ids[$0] })
                try $0.endChunkList(
                    before: SnapshotHead(
                        SnapshotMark(index: 0, term: 1, hash: .zero, time: time, membership: Membership(voters: [])),
                        size: 0))
                $0.describe(
                    Base(
                        of: StreamID(.default), chain: time, time: time, position: StreamPosition(index: 0, hash: .zero)
                    ))
            }
            let key = FilesEnvironment(endpoint: "", access_key: "", secret_key: "", region: "")
            backup.add(Manifest.Bases(history: 0, firstBatch: 0, finished: 0, founding: [], masterKey: key))
        }
        let base = try #require(try BaseBackup(self.repository.find(nil), in: self.repository))
        try StoredChunks(of: self.history, in: self.repository).sweep(before: 999_999_999, keptBy: [base])
        #expect(try self.sound().count == 25)
        try StoredChunks(of: self.history, in: self.repository).sweep(before: .max, keptBy: [base])
        #expect(try self.sound() == named)
    }
}
