package import Replication

/// Checks a snapshot file while it arrives, and finds its end, which pages may follow. So no step reads the whole file.
package struct SnapshotIntake: Sendable {
    private let mark: SnapshotMark
    /// Nil until the header has arrived.
    private var framing: SnapshotFraming?
    /// The beginning of a frame whose rest has not arrived yet.
    private var pending: [UInt8] = []
    package private(set) var isWhole = false

    package init(_ mark: SnapshotMark) { self.mark = mark }

    /// Takes the file's next bytes, and returns the blocks that they complete. O(bytes).
    package mutating func take(_ bytes: [UInt8]) throws(MalformedBytes) -> [[UInt8]] {
        self.pending += bytes
        var rest = self.pending[...]
        var blocks: [[UInt8]] = []
        if self.framing == nil { try self.takeHeader(from: &rest) }
        while let block = try self.takeBlock(from: &rest) { blocks.append(block) }
        guard !self.isWhole || rest.isEmpty else { throw MalformedBytes("it goes on after its end") }
        if rest.count < self.pending.count { self.pending = Array(rest) }
        return blocks
    }

    private mutating func takeHeader(from rest: inout ArraySlice<UInt8>) throws(MalformedBytes) {
        for version in SnapshotFormat.lowestVersion...SnapshotFormat.version {
            let header = SnapshotFormat.header(self.mark, version: version)
            guard rest.count >= header.count else { return }
            guard rest.starts(with: header) else { continue }
            self.framing = SnapshotFraming(header: header, version: version)
            rest.removeFirst(header.count)
            return
        }
        throw MalformedBytes("it is not the snapshot that was announced")
    }

    /// Nil at the file's end, and if the next frame is not complete.
    private mutating func takeBlock(from rest: inout ArraySlice<UInt8>) throws(MalformedBytes) -> [UInt8]? {
        guard let framing, !self.isWhole, rest.count >= SnapshotFormat.frameHeaderBytes else { return nil }
        let length = Self.word(in: rest)
        guard length != SnapshotFormat.endMark else {
            guard rest.count >= SnapshotFormat.footerBytes else { return nil }
            guard rest.starts(with: framing.footer) else { throw MalformedBytes("its end is bad") }
            rest.removeFirst(SnapshotFormat.footerBytes)
            self.isWhole = true
            return nil
        }
        guard length <= SnapshotFormat.maxBlockBytes else { throw MalformedBytes("block \(framing.blocks) is bad") }
        let block = rest.dropFirst(SnapshotFormat.frameHeaderBytes).prefix(Int(length))
        guard block.count == Int(length) else { return nil }
        let checksum = Self.word(in: rest.dropFirst(4))
        guard framing.checksum(of: block) == checksum else { throw MalformedBytes("block \(framing.blocks) is bad") }
        self.framing?.take(count: block.count, checksum: checksum)
        rest.removeFirst(SnapshotFormat.frameHeaderBytes + block.count)
        return Array(block)
    }

    private static func word(in bytes: ArraySlice<UInt8>) -> UInt32 {
        bytes.withUnsafeBytes { UInt32(littleEndian: $0.loadUnaligned(as: UInt32.self)) }
    }
}
