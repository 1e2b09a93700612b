import Replication

/// Peer messages as bytes. A frame is u32 length of what follows, u32 CRC32C of what follows the checksum, u8 kind, body;
/// little-endian. docs/wire-format.md lists the bodies.
public enum WireCodec {
    /// Lowest and highest version of what nodes say to each other, and write into their logs, that this program knows.
    public static let lowestVersion: UInt16 = 1
    public static let highestVersion: UInt16 = 10
    /// A frame's length beyond which it is refused: the largest entry, with room.
    public static let maxFrameBytes = 24 << 20
    public static let headerBytes = 8

    enum Kind: UInt8 {
        case preVote = 1
        case preVoteReply = 2
        case vote = 3
        case voteReply = 4
        case append = 5
        case appendReply = 6
        case timeoutNow = 7
        case readIndex = 8
        case readIndexReply = 9
        case lease = 10
        case forward = 16
        case snapshot = 17
        case snapshotReply = 18
        case advanceTime = 19
        case copies = 20
        case copiesReply = 21
        case transfer = 22
        case runs = 32
        case snapshotBlocksWanted = 40
        case snapshotBlocks = 41
        case snapshotWanted = 42
        case checkpointWanted = 43
        case entriesWanted = 44
        case entries = 45
        case stateDigest = 46
        case writesRefused = 47
        case question = 48
        case answer = 49
        case suspicion = 50
        case nodes = 51
        case forwarded = 52
        case contradiction = 53
        case guest = 54
        case quarantine = 55
        case logReport = 56
        case reportWanted = 57
        case report = 58
        case history = 60
        case clients = 62
        case copy = 63
    }

    /// Fills in the length and the checksum of the last frame, which begins at `start`.
    static func finishFrame(at start: Int, in out: inout [UInt8]) {
        out.replace(at: start + 4, littleEndian: CRC32C.of(out[(start + 8)...]))
        out.replace(at: start, littleEndian: UInt32(out.count - start - 4))
    }

    /// A reader at the frame's kind.
    static func checkedBody(of frame: UnsafeRawBufferPointer) throws(MalformedBytes) -> ByteReader {
        var reader = ByteReader(frame)
        let checksum = try reader.read(UInt32.self)
        guard CRC32C.of(UnsafeRawBufferPointer(rebasing: frame[4...])) == checksum else {
            throw MalformedBytes("a frame's checksum is wrong")
        }
        return reader
    }
}
