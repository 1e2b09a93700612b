/// Joins files of `RedisFileWriter`, one for each shard, into one. They pass through in pieces.
package struct RedisFileJoiner {
    /// The end mark and the checksum.
    private static let trailerBytes = 9

    /// Of the current file: what may be its trailer, and the length and checksum of all before that.
    private var held: [UInt8] = []
    private var passed: (count: Int, checksum: UInt64) = (0, 0)
    private var checksum: UInt64 = 0
    private var isFirst = true

    package init() {}

    package mutating func take(_ piece: ArraySlice<UInt8>) -> [UInt8] {
        let bytes = self.held + piece
        let body = bytes.dropLast(Self.trailerBytes)
        let out = Array(body.dropFirst(self.isFirst ? 0 : max(0, RedisFileWriter.headerBytes - self.passed.count)))
        self.held = Array(bytes[body.endIndex...])
        self.passed = (self.passed.count + body.count, Self.checksum(body, after: self.passed.checksum))
        self.checksum = Self.checksum(out[...], after: self.checksum)
        return out
    }

    /// Checks the current file, whose checksum the joined one does not keep.
    package mutating func endFile() throws(RedisFile.Malformed) {
        guard self.held == Self.trailer(after: self.passed.checksum) else {
            throw RedisFile.Malformed(description: "a shard's file is damaged: its checksum is wrong")
        }
        self.held = []
        self.passed = (0, 0)
        self.isFirst = false
    }

    /// The bytes that say that a shard is left out. They go between two files, or behind the last.
    package mutating func note(missingShard name: String) -> [UInt8] {
        var dump = RedisDump()
        dump.put(RedisFileWriter.Mark.field)
        dump.put(string: RedisFileWriter.missingShardField.utf8)
        dump.put(string: name.utf8)
        let out = dump.taken()
        self.checksum = Self.checksum(out[...], after: self.checksum)
        return out
    }

    /// The last bytes of the joined file.
    package var trailer: [UInt8] { Self.trailer(after: self.checksum) }

    private static func trailer(after checksum: UInt64) -> [UInt8] {
        var out = [RedisFileWriter.Mark.end]
        CommandCoding.put(Self.checksum(out[...], after: checksum), into: &out)
        return out
    }

    private static func checksum(_ bytes: ArraySlice<UInt8>, after earlier: UInt64) -> UInt64 {
        bytes.isEmpty ? earlier : bytes.withUnsafeBytes { RedisDump.checksum($0, after: earlier) }
    }
}
