import AdminAPI
import Replication
import Testing

@testable import Archiving
@testable import BackupFormat

/// A share, and the directory that it is mounted on.
private final class MountPoint: ObjectStore {
    let share = MemoryStore()
    let bare = MemoryStore()
    /// Is asked before each call, with its number.
    var isMounted: (Int) -> Bool = { _ in true }
    var calls = 0
    /// Where each listing of batches has begun.
    private(set) var starts: [String] = []

    private var current: MemoryStore {
        self.calls += 1
        return self.isMounted(self.calls) ? self.share : self.bare
    }

    func put(_ bytes: [UInt8], as name: String, in folder: Folder) { self.current.put(bytes, as: name, in: folder) }
    func delete(_ name: String, in folder: Folder) { self.current.delete(name, in: folder) }
    func list(_ folder: Folder) -> [String: Int] { self.current.list(folder) }

    func list(_ folder: Folder, _ range: NameRange) -> [String: Int] {
        if folder == .log { self.starts.append(range.after) }
        return range.part(of: self.list(folder))
    }

    func get(_ name: String, in folder: Folder, range: Range<Int>) -> [UInt8]? {
        self.current.get(name, in: folder, range: range)
    }
}

@Suite struct IdentityTests {
    private let history = HistoryName(series: "a", recoveries: 0)
    private let mount = MountPoint()
    private var plain: Repository { Repository(self.mount, seal: Seal(key: nil)) }

    private func store(batches: ClosedRange<UInt64>) throws {
        for number in batches {
            try self.plain.store(Batch(number: number, index: nil, stretches: []), in: self.history, nonce: 0)
        }
    }

    @Test(arguments: [true, false]) func aMountOrUnmountAtAnyCallGivesAnErrorOrTheTruth(isLate: Bool) throws {
        let identity = try self.plain.adopt(for: BackupStatus(), self.history, nonce: 1)
        let target = self.plain.requiring(identity: identity, isMounted: true)
        try target.save { try $0.write([1]) }
        try target.markPromoted(self.history)
        let claims: [(UInt32) throws -> Bool] = [
            { _ in try !target.backups().isEmpty },
            { _ in try target.isPromoted(self.history) },
            { nonce in
                let id = try target.save(nonce: nonce) { try $0.write([UInt8(nonce)]) }.id
                return try Repository(self.mount.share, seal: Seal(key: nil)).contents(id) == [UInt8(nonce)]
            },
        ]
        for claim in claims {
            var errors = 0
            for step in 1...60 {
                self.mount.calls = 0
                self.mount.isMounted = { isLate ? $0 > step : $0 < step }
                if let isTrue = try? claim(UInt32(step)) { #expect(isTrue, "call \(step)") } else { errors += 1 }
            }
            #expect(errors > 0)
        }
        if isLate { #expect(self.mount.bare.objects.values.allSatisfy { $0.isEmpty }) }
    }

    @Test func aNewScheduleTakesTheIdentityThatItsKeyHasSealed() throws {
        let keyed = Repository(self.mount, seal: Seal(key: "key"))
        #expect(try self.plain.adopt(for: BackupStatus(), self.history, nonce: 1) == "1")
        #expect(throws: BackupError.self) { try keyed.requiring(identity: "1", isMounted: false).backups() }
        #expect(try keyed.adopt(for: BackupStatus(), self.history, nonce: 2) == "2")
        #expect(try self.plain.adopt(for: BackupStatus(), self.history, nonce: 3) == "1")
    }

    @Test(arguments: [true, false]) func anEarlierReleasesTargetIsAdoptedOnlyByItsContents(isContinuous: Bool) throws {
        var status = BackupStatus()
        status.last_written = try self.plain.save { try $0.write([1]) }.id
        if isContinuous {
            try self.store(batches: 7...7)
            status.archive = ArchiveStatus(node: 1)
            status.archive?.batch = 7
        }
        self.mount.isMounted = { _ in false }
        // Release 0.9.0 stored bases in a bare mount point.
        if isContinuous { try self.plain.save(series: "a-extra", nonce: 9) { try $0.write([2]) } }
        let before = self.mount.bare.objects
        #expect(throws: BackupError.self) { try self.plain.adopt(for: status, self.history, nonce: 1) }
        #expect(self.mount.bare.objects == before)
        self.mount.isMounted = { _ in true }
        #expect(try self.plain.adopt(for: status, self.history, nonce: 1) == "1")
    }

    @Test func pruningRecordsItsWorkAndGoesOnFromThere() throws {
        try self.store(batches: 1...30)
        #expect(try self.plain.horizon(of: self.history) == nil)
        for last in [10, 10, 20] as [UInt64] {
            try self.plain.pruneBatches(of: self.history, through: last, horizon: WallTime(nanoseconds: last))
        }
        #expect(self.mount.starts == ["a-0.000000000000", "a-0.000000000011"])
        #expect(try self.plain.batches(of: self.history).map(\.number) == Array(21...30))
        #expect(self.mount.share.list(.backups).count == 1)

        self.mount.put([], as: "pruned.a-0.29.29", in: .backups)
        #expect(try self.plain.horizon(of: self.history) == WallTime(nanoseconds: 20), "it has no seal")
    }
}
