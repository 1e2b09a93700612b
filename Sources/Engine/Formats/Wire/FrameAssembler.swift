package import Replication

/// Decodes the frames of one connection, and joins those that `PeerOutbox` has sent in pieces.
///
/// A piece is a frame of its own kind. Its body is a u64 group, and the next bytes of that group's frame, which begin
/// with the frame's length.
package struct FrameAssembler: Sendable {
    private static let pieceKind: UInt8 = 64
    private static let lengthBytes = 4
    /// Of all unfinished frames together. No outbox holds as much.
    private static let maxBytes = 128 << 20
    private static let maxFrames = 4096

    private let key: HashKey
    private var unfinished: [GroupID: [UInt8]] = [:]
    private var unfinishedBytes = 0

    /// - Parameter key: of the cluster's hashes.
    package init(key: HashKey) { self.key = key }

    package var isMidFrame: Bool { !self.unfinished.isEmpty }

    static func encodePiece(_ bytes: ArraySlice<UInt8>, of group: GroupID, into out: inout [UInt8]) {
        let start = out.count
        out.append(littleEndian: UInt64(0))
        out.append(Self.pieceKind)
        out.append(littleEndian: group.rawValue)
        out += bytes
        WireCodec.finishFrame(at: start, in: &out)
    }

    /// Takes what follows a frame's length. Nil if that is a piece of a message that is not whole yet.
    package mutating func take(_ frame: UnsafeRawBufferPointer) throws(MalformedBytes) -> PeerMessage? {
        guard frame.count > 4, frame[4] == Self.pieceKind else { return try WireCodec.decode(frame, key: self.key) }
        var reader = try WireCodec.checkedBody(of: frame)
        _ = try reader.read(UInt8.self)
        let group = GroupID(rawValue: try reader.read(UInt64.self))
        guard let whole = try self.add(try reader.take(reader.remaining), to: group) else { return nil }
        let key = self.key
        let outcome = whole[Self.lengthBytes...].withUnsafeBytes { bytes in
            Result { () throws(MalformedBytes) in try WireCodec.decode(bytes, key: key) }
        }
        return try outcome.get()
    }

    /// Returns the frame that the piece completes.
    private mutating func add(_ piece: UnsafeRawBufferPointer, to group: GroupID) throws(MalformedBytes) -> [UInt8]? {
        var frame = self.unfinished.removeValue(forKey: group) ?? []
        frame.append(contentsOf: piece)
        self.unfinishedBytes += piece.count
        guard frame.count >= Self.lengthBytes else { throw MalformedBytes("a first piece lacks its frame's length") }
        let length = Int(frame.withUnsafeBytes { UInt32(littleEndian: $0.loadUnaligned(as: UInt32.self)) })
        let size = Self.lengthBytes + length
        guard length <= WireCodec.maxFrameBytes, frame.count <= size else {
            throw MalformedBytes("pieces make a frame that is too long")
        }
        guard frame.count < size else {
            self.unfinishedBytes -= size
            return frame
        }
        guard self.unfinishedBytes <= Self.maxBytes, self.unfinished.count < Self.maxFrames else {
            throw MalformedBytes("too many frames are unfinished")
        }
        self.unfinished[group] = frame
        return nil
    }
}
