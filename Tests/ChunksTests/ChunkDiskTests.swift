import Chunks
import Files
import Foundation
import Replication
import Testing

private let key = HashKey(low: 1, high: 2)
private let group = GroupID(space: 5, shard: 0)

private struct Contents {
    var chunk: Chunk
    var bytes: [UInt8]
    var sums: [UInt32]

    init(_ number: UInt32, count: Int) {
        self.bytes = (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 31 ^ $0 >> 8 ^ Int(number)) }
        self.sums = self.bytes.withUnsafeBytes { ChunkFormat.sums(of: $0) }
        self.chunk = Chunk(
            name: ChunkName(writer: 1, number: number), length: UInt32(count),
            check: ChunkFormat.check(self.sums, length: count, key))
    }
}

extension ChunkDisk {
    fileprivate func write(_ contents: Contents) async -> Bool {
        await withCheckedContinuation { continuation in
            self.write(contents.chunk, contents.bytes, sums: contents.sums, in: group) {
                continuation.resume(returning: $0.isDurable)
            }
        }
    }

    fileprivate func has(_ contents: Contents, _ range: Range<Int>? = nil) -> Bool {
        guard case .blocks(_, let bytes) = self.read(contents.chunk, range ?? 0..<contents.bytes.count, in: group)
        else {
            return false
        }
        return range != nil || bytes == contents.bytes
    }

    fileprivate func whenScanned() async -> [ChunkName] {
        while true {
            if let held = self.held(in: group) { return held }
            await Task.yield()
        }
    }
}

private func withDirectory(_ body: (String) async throws -> Void) async throws {
    let directory = FileManager.default.temporaryDirectory.path + "/chunks-\(UUID().uuidString)"
    defer { try? FileManager.default.removeItem(atPath: directory) }
    try await body(directory)
}

@Suite struct ChunkDiskTests {
    private func disk(_ directory: String) throws -> ChunkDisk {
        try ChunkDisk(directory: directory, key: key, segmentBytes: 1 << 20) { 0 }
    }

    @Test func onlySoMuchWaitsForADiskThatHangs() async throws {
        try await withDirectory { directory in
            let disk = try self.disk(directory)
            defer { disk.close() }
            let backlog = ChunkBacklog(maxBytes: 5000)
            @Sendable func write(_ number: UInt32, then next: @escaping @Sendable () -> Void) {
                let new = Contents(number, count: 5000)
                backlog.write(new.chunk, new.bytes, sums: new.sums, in: group, for: .upload, to: disk) { _ in next() }
            }
            await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
                // The disk's thread stands still while it reports a chunk.
                write(0) {
                    write(1) { write(3) { continuation.resume() } }
                    write(2) {}
                }
            }
            let numbers: [UInt32] = await disk.whenScanned().map { $0.number }
            #expect(numbers == [0, 1, 3])
        }
    }

    @Test(arguments: ["", "/00000001.chunks"]) func nothingIsWrittenToADeletedFile(deleted: String) async throws {
        try await withDirectory { directory in
            let (before, after) = (Contents(0, count: 5000), Contents(1, count: 5000))
            let first = try disk(directory)
            #expect(await first.write(before))
            try FileManager.default.removeItem(atPath: directory + deleted)
            #expect(await first.write(after))
            #expect(first.held(in: group) == [after.chunk.name])
            first.close()
            let second = try disk(directory)
            #expect(await second.whenScanned() == [after.chunk.name] && second.has(after))
            second.close()
        }
    }

    @Test func repeatedFailuresAreAFaultThatEndsWithoutAnotherChunk() async throws {
        try await withDirectory { directory in
            let failing = try disk(directory)
            defer { failing.close() }
            func hasFault() -> Bool { if case .some = failing.writeFault { true } else { false } }
            try FileManager.default.removeItem(atPath: directory)
            try Data().write(to: URL(fileURLWithPath: directory))
            for isRepeated in [false, true] {
                #expect(await failing.write(Contents(0, count: 5000)) == false)
                #expect(hasFault() == isRepeated)
            }
            try FileManager.default.removeItem(atPath: directory)
            for _ in 0..<400 where hasFault() { try await Task.sleep(for: .milliseconds(50)) }
            #expect(!hasFault())
        }
    }

    /// As `recover` leaves them.
    @Test func ofTwoCopiesTheGoodOneIsKept() async throws {
        try await withDirectory { directory in
            let contents = Contents(0, count: 5000)
            let first = try disk(directory)
            #expect(await first.write(contents))
            first.close()
            var copy = try Data(contentsOf: URL(fileURLWithPath: directory + "/00000001.chunks"))
            copy[4096 + 10] ^= 1
            for number in 2...3 { try copy.write(to: URL(fileURLWithPath: "\(directory)/0000000\(number).chunks")) }
            let second = try disk(directory)
            #expect(await second.whenScanned() == [contents.chunk.name] && second.has(contents))
            second.close()
        }
    }

    /// A survivor can have chunks of a writer that the recovered log does not know, and whose number is assigned again.
    @Test func otherContentsUnderTheSameNameAreReplaced() async throws {
        try await withDirectory { directory in
            let (stale, named) = (Contents(0, count: 5000), Contents(0, count: 6000))
            let disk = try disk(directory)
            #expect(await disk.write(stale))
            #expect(disk.lacking([stale.chunk, named.chunk], in: group) == [named.chunk])
            #expect(await disk.write(named) && disk.has(named))
            disk.close()
        }
    }

    /// Two full segments of three chunks each, which the index lists, and a third.
    private func listedDisk(_ directory: String) async throws -> (disk: ChunkDisk, all: [Contents]) {
        let all = (UInt32(0)..<7).map { Contents($0, count: 300_000) }
        let disk = try self.disk(directory)
        for contents in all { #expect(await disk.write(contents)) }
        let size = SegmentIndex.bytes(ofListings: 2, records: 6)
        let deadline = ContinuousClock.now + .seconds(60)
        while FileManager.default.contents(atPath: directory + "/index")?.count != size {
            try #require(ContinuousClock.now < deadline)
            try await Task.sleep(for: .milliseconds(50))
        }
        return (disk, all)
    }

    /// Zeroes the first header of a segment as rot does, which leaves the file's times.
    private func rotFirstHeader(of path: String) throws {
        var before = stat()
        try #require(stat(path, &before) == 0)
        let file = try #require(FileHandle(forUpdatingAtPath: path))
        try file.write(contentsOf: [UInt8](repeating: 0, count: 100))
        try file.close()
        try #require(utimensat(AT_FDCWD, path, [before.st_atim, before.st_mtim], 0) == 0)
    }

    @Test(arguments: [false, true]) func aStartReadsHeadersOnlyWhereTheIndexIsBad(isCorrupt: Bool) async throws {
        try await withDirectory { directory in
            let (first, all) = try await self.listedDisk(directory)
            first.close()
            for number in 1...2 { try self.rotFirstHeader(of: "\(directory)/0000000\(number).chunks") }
            if isCorrupt { try self.rotFirstHeader(of: directory + "/index") }
            let second = try self.disk(directory)
            defer { second.close() }
            // The first listing is longer than the rot, so the second is still good.
            #expect(await second.whenScanned() == all.dropFirst(isCorrupt ? 1 : 0).map(\.chunk.name))
            #expect(all.indices.filter { !second.has(all[$0]) } == [0, 3])
        }
    }

    @Test func aChunkThatWasRemovedSinceItsListingIsNoCopy() async throws {
        try await withDirectory { directory in
            let (first, all) = try await self.listedDisk(directory)
            let index = try Data(contentsOf: URL(fileURLWithPath: directory + "/index"))
            first.remove([all[0].chunk.name], in: group)
            first.close()
            try index.write(to: URL(fileURLWithPath: directory + "/index"))
            let second = try self.disk(directory)
            defer { second.close() }
            #expect(await second.whenScanned() == all.dropFirst().map(\.chunk.name))
        }
    }

    @Test func aStartGivesBackTheUnusedRoomOfASegmentThatWasOpen() async throws {
        try await withDirectory { directory in
            let contents = Contents(1, count: 100_000)
            let first = try self.disk(directory)
            #expect(await first.write(contents))
            first.close()
            let path = directory + "/00000001.chunks"
            let sealed = try #require(FileManager.default.contents(atPath: path))
            try #require(truncate(path, 1 << 20) == 0)
            let second = try self.disk(directory)
            defer { second.close() }
            #expect(await second.whenScanned() == [contents.chunk.name])
            #expect(FileManager.default.contents(atPath: path) == sealed)
        }
    }

    @Test func theScrubberHasACorruptIndexWrittenAnew() async throws {
        try await withDirectory { directory in
            let (disk, _) = try await self.listedDisk(directory)
            defer { disk.close() }
            // The scrubber checks only what has been synced. The disk's thread takes this write after that sync.
            #expect(await disk.write(Contents(7, count: 1)))
            let good = FileManager.default.contents(atPath: directory + "/index")
            try disk.checkIndex(
                pace: { _ in }, damaged: { Issue.record("a good index is damaged") }, repaired: { _ in })
            try self.rotFirstHeader(of: directory + "/index")
            let (repairs, repair) = AsyncStream<Int>.makeStream()
            var isFound = false
            try disk.checkIndex(pace: { _ in }, damaged: { isFound = true }, repaired: { repair.yield($0) })
            try #require(isFound)
            #expect(await repairs.first { _ in true } == good?.count)
            #expect(FileManager.default.contents(atPath: directory + "/index") == good)
        }
    }

    @Test func anIndexThatIsFoundCorruptWhileItGrowsIsWrittenAnew() async throws {
        try await withDirectory { directory in
            let (disk, _) = try await self.listedDisk(directory)
            defer { disk.close() }
            // The disk's thread takes this write only after it has synced the index.
            #expect(await disk.write(Contents(7, count: 1)))
            let path = directory + "/index"
            let size = FileManager.default.contents(atPath: path)?.count
            try self.rotFirstHeader(of: path)
            let deadline = ContinuousClock.now + .seconds(60)

            /// Fills another segment, and returns when its listing has been written. It polls fast, so that the listing
            /// is usually still being synced. A run that misses that moment passes without meeting the race.
            func growIndex() {
                let contents = Contents(8, count: 900_000)
                disk.write(contents.chunk, contents.bytes, sums: contents.sums, in: group) { _ in }
                while FileManager.default.contents(atPath: path)?.count == size, ContinuousClock.now < deadline {
                    usleep(50)
                }
            }
            try disk.checkIndex(pace: { _ in }, damaged: growIndex, repaired: { _ in })

            func isDamaged() -> Bool {
                let bytes = FileManager.default.contents(atPath: path) ?? Data()
                return SegmentIndex(file: Array(bytes), key: key).damagedBytes > 0
            }
            while isDamaged() {
                try #require(ContinuousClock.now < deadline)
                try await Task.sleep(for: .milliseconds(50))
            }
        }
    }

    @Test func whatIsWrittenIsThereAfterARestart() async throws {
        try await withDirectory { directory in
            let all = [1, 4096, 65536, 65537, 300_000, 2_000_000].enumerated().map { Contents(UInt32($0), count: $1) }
            let first = try disk(directory)
            for contents in all { #expect(await first.write(contents)) }
            for contents in all { #expect(first.has(contents)) }
            first.remove([all[3].chunk.name], in: group)
            first.close()
            let second = try disk(directory)
            #expect(await second.whenScanned() == all.map(\.chunk.name).filter { $0 != all[3].chunk.name })
            for (at, contents) in all.enumerated() { #expect(second.has(contents) == (at != 3)) }
            #expect(second.has(all[4], 70_000..<70_001))
            second.removeAll(in: group)
            second.close()
            #expect(try FileManager.default.contentsOfDirectory(atPath: directory).isEmpty)
        }
    }

    /// A flipped byte is seen by whoever reads it, and by nobody else; another copy takes its place.
    @Test func rotIsSeenWhenItIsRead() async throws {
        try await withDirectory { directory in
            let contents = Contents(0, count: 200_000)
            let disk = try disk(directory)
            #expect(await disk.write(contents))
            let file = directory + "/" + (try FileManager.default.contentsOfDirectory(atPath: directory))[0]
            let handle = try #require(FileHandle(forUpdatingAtPath: file))
            try handle.seek(toOffset: 4096 + 150_000)
            try handle.write(contentsOf: [contents.bytes[150_000] ^ 1])
            try handle.close()
            #expect(disk.has(contents, 0..<100))
            guard case .damaged = disk.read(contents.chunk, 140_000..<140_001, in: group) else {
                Issue.record("not seen")
                return
            }
            #expect(disk.held(in: group) == [])
            #expect(!disk.has(contents))
            #expect(await disk.write(contents))
            #expect(disk.has(contents))
            disk.close()
        }
    }

    /// A chunk of a batch that never was synced is not there after a start, though its header is.
    @Test func whatWasTornDoesNotCount() async throws {
        try await withDirectory { directory in
            let (whole, torn) = (Contents(0, count: 100_000), Contents(1, count: 100_000))
            let first = try disk(directory)
            for contents in [whole, torn] { #expect(await first.write(contents)) }
            first.close()
            let file = directory + "/" + (try FileManager.default.contentsOfDirectory(atPath: directory))[0]
            let handle = try #require(FileHandle(forUpdatingAtPath: file))
            try handle.truncate(atOffset: try handle.seekToEnd() - 8192)
            try handle.close()
            let second = try disk(directory)
            #expect(await second.whenScanned() == [whole.chunk.name])
            #expect(await second.write(torn))
            #expect(second.has(torn))
            second.close()
        }
    }
}
