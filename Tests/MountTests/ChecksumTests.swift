import Digests
import Files
import Replication
import Testing

@testable import Mount

struct ChecksumTests {
    let store = LocalStore(version: Feature.lingeringLocks.version)
    let kernel: Kernel

    init() throws {
        self.kernel = Kernel(self.store)
        try self.kernel.put("draft", [1, 2, 3])
        try self.kernel.rename("draft", to: "f")
    }

    private var stored: String? {
        guard case .object(let file, _, _, _) = self.store.ask(.object(key: Array("f".utf8), .all, limit: 0)) else {
            return nil
        }
        let lines = String(decoding: file.metadata, as: UTF8.self).split(separator: "\n")
        return lines.first { $0.hasPrefix("x-amz-meta-md5chksum:") }.map { String($0.split(separator: ":")[1]) }
    }

    private func wait(seconds: UInt64) {
        self.kernel.clock.pass(.seconds(seconds))
        self.kernel.files.addChecksums()
    }

    @Test func aFileThatIsLeftAloneGetsItsChecksumUntilItsNextEdit() throws {
        self.wait(seconds: 59)
        #expect(self.stored == nil)
        self.wait(seconds: 1)
        #expect(self.stored == Base64.encode(StreamingDigest.of([1, 2, 3], .md5)))
        let file = try OpenFile("f", in: self.kernel)
        try file.write([9], at: 1)
        try file.close()
        #expect(self.stored == nil)
        self.wait(seconds: 60)
        #expect(self.stored == Base64.encode(StreamingDigest.of([1, 9, 3], .md5)))
    }

    @Test func anEditElsewhereDuringTheReadLeavesNoWrongChecksum() throws {
        let other = try OpenFile("f", in: Kernel(self.store))
        try other.write([9])
        self.store.beforeStore = { try? other.sync() }
        self.wait(seconds: 60)
        #expect(try self.kernel.contents("f") == [9, 2, 3] && self.stored == nil)
    }
}
