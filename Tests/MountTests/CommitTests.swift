import CFuse
import Files
import Glibc
import Testing

@testable import Mount

/// Two mounts have one file open.
struct CommitTests {
    let store = LocalStore()
    let (one, other): (Kernel, Kernel)

    init() { (self.one, self.other) = (Kernel(self.store), Kernel(self.store)) }

    private func contents(_ path: String) throws -> [UInt8] { try Kernel(self.store).contents(path) }

    @Test func eachOpeningBeginsASeriesOfTags() throws {
        try self.one.put("f", [])
        let node = try self.one.find("f").nodeid
        func commit(_ handle: UInt64) throws -> EntityTag? {
            try self.one.write(node, handle, 0, [1])
            try self.one.flush(node, handle)
            guard case .object(let file, _, _, _) = self.store.ask(.object(key: Array("f".utf8), .all, limit: 0)) else {
                return nil
            }
            return file.tag
        }
        let handle = try self.one.open(node, O_RDWR).fh
        let tags = try [commit(handle), commit(handle), commit(self.one.open(node, O_RDWR).fh)]
        #expect(tags[1] == tags[0]?.nextInSeries && tags[2] != tags[1]?.nextInSeries)
    }

    @Test func writesToAnEmptyFileAreMerged() throws {
        try self.one.put("f", [])
        let (a, b) = (try self.one.find("f").nodeid, try self.other.find("f").nodeid)
        let (first, second) = (try self.one.open(a, O_RDWR).fh, try self.other.open(b, O_RDWR).fh)
        try self.one.write(a, first, 0, [1, 1])
        try self.other.write(b, second, 4, [2, 2])
        try self.one.close(a, first)
        try self.other.close(b, second)
        #expect(try self.contents("f") == [1, 1, 0, 0, 2, 2])
    }

    @Test func compactionKeepsWhatWasSyncedWhileItRan() throws {
        try self.one.put("f", [UInt8](repeating: 0, count: 200))
        let (a, b) = (try self.one.find("f").nodeid, try self.other.find("f").nodeid)
        let (first, second) = (try self.one.open(a, O_RDWR).fh, try self.other.open(b, O_RDWR).fh)
        var expected = [UInt8](repeating: 0, count: 200)
        for at in stride(from: 0, to: 100, by: 2) {
            try self.one.write(a, first, at, [1])
            expected[at] = 1
        }
        try self.other.write(b, second, 150, [2])
        expected[150] = 2
        // Compaction has read the file when it stores its part.
        self.store.beforeStore = { try? self.other.flush(b, second) }
        try self.one.flush(a, first)
        #expect(self.store.beforeStore == nil)
        #expect(try self.contents("f") == expected)
    }

    @Test func aTruncatedFileReplacesWhatAnotherMountWrote() throws {
        try self.one.put("f", [1, 1, 1])
        let (a, b) = (try self.one.find("f").nodeid, try self.other.find("f").nodeid)
        let (first, second) = (try self.one.open(a, O_WRONLY | O_TRUNC).fh, try self.other.open(b, O_RDWR).fh)
        try self.one.write(a, first, 1, [3])
        try self.other.write(b, second, 3, [2])
        try self.other.close(b, second)
        try self.one.close(a, first)
        #expect(try self.contents("f") == [0, 3])
    }

    @Test func anAppendWhoseSyncFailedIsNotRepeated() throws {
        try self.one.put("f", [1])
        let (a, b) = (try self.one.find("f").nodeid, try self.other.find("f").nodeid)
        let first = try self.one.open(a, O_WRONLY | O_APPEND).fh
        try self.one.write(a, first, 0, [2], flags: O_APPEND)
        self.store.losesAnswer = true
        #expect(throws: PosixError(EIO)) { try self.one.flush(a, first) }
        let second = try self.other.open(b, O_WRONLY | O_APPEND).fh
        try self.other.write(b, second, 0, [3], flags: O_APPEND)
        try self.other.close(b, second)
        try self.one.write(a, first, 0, [4], flags: O_APPEND)
        try self.one.close(a, first)
        #expect(try self.contents("f") == [1, 2, 3, 4])
    }

    @Test func aCommitFollowsARenameByAnotherMount() throws {
        let (node, handle) = try self.one.create("f", in: try self.one.mkdir("old"))
        try self.one.write(node, handle, 0, [1])
        try self.other.rename("old", to: "new")
        try self.one.flush(node, handle)
        try self.other.rename("f", in: try self.other.find("new").nodeid, to: "g")
        try self.one.write(node, handle, 1, [2])
        try self.one.close(node, handle)
        #expect(try Kernel(self.store).list() == ["g", "new"])
        #expect(try self.contents("g") == [1, 2])
    }

    @Test func aCommitDoesNotBringBackADeletedFile() throws {
        let (node, handle) = try self.one.create("f")
        try self.one.write(node, handle, 0, [1])
        try self.other.unlink("f")
        #expect(throws: PosixError(ESTALE)) { try self.one.flush(node, handle) }
        #expect(try self.other.list().isEmpty)
    }
}

struct AnswerTimeoutTests {
    @Test func growsWithTimeoutsAndFollowsAnswers() {
        var timeout = AnswerTimeout()
        #expect([0, 1, 2, 4, 100].map(timeout.seconds(after:)) == [1, 1, 2, 4, 10])
        timeout.answered(after: 3)
        #expect(timeout.seconds(after: 0) == 6)
        for _ in 0..<30 { timeout.answered(after: 0.01) }
        #expect(timeout.seconds(after: 0) == 1)
    }
}
