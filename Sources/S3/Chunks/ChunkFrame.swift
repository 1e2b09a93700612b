import Digests
import Files
import Formats
import NIOCore
import Replication

// Between nodes, on connections of their own: u32 length of the rest, u8 kind, u64 id of the question, body. A dialler says who it
// looks for, and both ends prove that they have the cluster's key; then questions go one way, answers the other, in any order.

struct ChunkFrame: Sendable {
    enum Kind: UInt8, Sendable {
        /// Who is looked for, and 16 bytes: see `ChunkAddressee.nonce`.
        case hello = 1
        /// 16 such bytes and a proof. Where both ends can encrypt, and either wants to, all that follows is encrypted.
        case welcome = 2
        case proof = 3

        /// Group, chunk, its contents. Answered once they are durable.
        case bring = 16
        /// Group, chunk, u32 start, u32 length.
        case fetch = 17
        /// Group, names. Answered by a byte for each.
        case ask = 18
        /// As `bring`, for the other purposes. These and `room` need `Feature.chunkRooms`.
        case bringAccepted = 19
        case bringCompacted = 20
        /// No body. Answered by u64 each: the free bytes of the disk, all of them, and its margin.
        case room = 21

        case done = 32
        case absent = 33
        /// A `CopyFailure`.
        case failed = 34
    }

    var kind: Kind
    var id: UInt64
    var body: ByteBuffer

    /// A chunk with all that goes beside it.
    static let maxBytes = Chunk.maxBytes + 4096
}

extension ChunkFrame.Kind {
    init(bringing purpose: ChunkPurpose) {
        switch purpose {
        case .upload: self = .bring
        case .accepted: self = .bringAccepted
        case .compaction: self = .bringCompacted
        }
    }

    /// Nil unless it brings a chunk.
    var purpose: ChunkPurpose? { ChunkPurpose.allCases.first { Self(bringing: $0) == self } }
}

extension DiskRoom {
    var encoded: [UInt8] {
        var out: [UInt8] = []
        for bytes in [self.free, self.total, self.margin] { out.append(littleEndian: UInt64(clamping: bytes)) }
        return out
    }

    init?(_ body: ByteBuffer) {
        var body = body
        guard
            let (free, total, margin) = body.readMultipleIntegers(
                endianness: .little, as: (UInt64, UInt64, UInt64).self)
        else { return nil }
        self.init(free: Int(clamping: free), total: Int(clamping: total), wantedMargin: Int(clamping: margin))
    }
}

/// Takes bytes for frames; what is none ends the connection.
struct ChunkFrameDecoder: ByteToMessageDecoder {
    typealias InboundOut = ChunkFrame

    mutating func decode(context: ChannelHandlerContext, buffer: inout ByteBuffer) throws -> DecodingState {
        guard let length = buffer.getInteger(at: buffer.readerIndex, endianness: .little, as: UInt32.self) else {
            return .needMoreData
        }
        guard (9...ChunkFrame.maxBytes).contains(Int(length)) else {
            throw MalformedBytes("a frame of \(length) bytes")
        }
        guard buffer.readableBytes >= 4 + Int(length) else { return .needMoreData }
        buffer.moveReaderIndex(forwardBy: 4)
        guard let kind = buffer.readInteger(as: UInt8.self).flatMap(ChunkFrame.Kind.init),
            let id = buffer.readInteger(endianness: .little, as: UInt64.self),
            let body = buffer.readSlice(length: Int(length) - 9)
        else { throw MalformedBytes("an unknown kind of frame") }
        // Encryption may begin here: bytes that came before it must not pass for encrypted ones.
        guard kind != .welcome || buffer.readableBytes == 0 else { throw MalformedBytes("bytes after the welcome") }
        context.fireChannelRead(self.wrapInboundOut(ChunkFrame(kind: kind, id: id, body: body)))
        return .continue
    }

    mutating func decodeLast(
        context: ChannelHandlerContext, buffer: inout ByteBuffer, seenEOF: Bool
    ) throws -> DecodingState { .needMoreData }
}

extension Channel {
    /// The bytes of `contents` are not copied. Done when the kernel has all of it.
    @discardableResult
    func write(
        _ kind: ChunkFrame.Kind, _ id: UInt64, _ head: [UInt8] = [], _ contents: ByteBuffer? = nil
    ) -> EventLoopFuture<Void> {
        var buffer = self.allocator.buffer(capacity: 13 + head.count)
        buffer.writeInteger(UInt32(9 + head.count + (contents?.readableBytes ?? 0)), endianness: .little)
        buffer.writeInteger(kind.rawValue)
        buffer.writeInteger(id, endianness: .little)
        buffer.writeBytes(head)
        guard let contents else { return self.writeAndFlush(buffer) }
        self.write(buffer, promise: nil)
        return self.writeAndFlush(contents)
    }
}

/// Who is at an address. It is asked for by name and run:
///
/// 1. Node 2 ends; node 3 starts, and the system gives it the port that node 2 had.
/// 2. Node 1 brings a chunk to both, and has two answers from node 3: it counts a majority that is none.
struct ChunkAddressee: Equatable {
    var cluster: ClusterID
    var member: MemberID
    var run: Run

    var encoded: [UInt8] {
        var out: [UInt8] = []
        out.append(littleEndian: self.cluster.high)
        out.append(littleEndian: self.cluster.low)
        out.append(self.member)
        out.append(littleEndian: self.run)
        return out
    }

    /// A different label for each direction: no proof can be given back.
    func proof(_ label: UInt8, key: [UInt8], _ dialler: [UInt8], _ acceptor: [UInt8]) -> [UInt8] {
        HMACSHA256.code(of: [label] + self.encoded + dialler + acceptor, key: key)
    }

    /// Ten random bytes, a mark, and whether the connection is to be encrypted: proofs cover that too. Programs that cannot encrypt
    /// have 16 random bytes there, and take these for such: nodes of both kinds go on together while programs are exchanged.
    static func nonce(wantsEncryption: Bool) -> [UInt8] {
        (0..<10).map { _ in UInt8.random(in: 0...255) } + self.canEncrypt + [wantsEncryption ? 1 : 0]
    }
    static let nonceBytes = 16
    private static let canEncrypt = Array("KTLS1".utf8)

    /// What the nonces of both ends come to.
    static func areToEncrypt(_ one: [UInt8], _ other: [UInt8]) -> Bool {
        [one, other].allSatisfy { $0.dropLast().suffix(5).elementsEqual(self.canEncrypt) }
            && (one.last == 1 || other.last == 1)
    }
}
