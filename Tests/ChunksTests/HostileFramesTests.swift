import Files
import Formats
import Foundation
import Listening
import Logging
import NIOCore
import NIOPosix
import Replication
import Testing

@testable import Chunks

/// Whatever comes in at the port for chunks, the node goes on, and keeps what it has.
@Suite struct HostileFramesTests {
    private static let key = HashKey(ClusterID(high: 1, low: 2))
    private static let secret: [UInt8] = [7]
    private static let own = ChunkAddressee(
        cluster: ClusterID(high: 1, low: 2),
        member: MemberID(node: NodeID(1), incarnation: Incarnation(high: 0, low: 1)),
        run: 1)

    private static func frame(_ kind: ChunkFrame.Kind, _ body: [UInt8]) -> [UInt8] {
        var out: [UInt8] = []
        out.append(littleEndian: UInt32(9 + body.count))
        out.append(kind.rawValue)
        out.append(littleEndian: UInt64(1))
        return out + body
    }

    private static func damage(_ bytes: [UInt8], _ random: inout Random) -> [UInt8] {
        var bytes = bytes
        for _ in 0...random.below(3) where !bytes.isEmpty {
            let at = Int(random.below(UInt64(bytes.count)))
            switch random.below(3) {
            case 0: bytes[at] = UInt8(random.below(256))
            case 1: bytes.remove(at: at)
            default: bytes.insert(UInt8(random.below(2) * 255), at: at)
            }
        }
        return bytes
    }

    /// Questions as another node asks them, damaged: they are refused in words, or mean something harmless.
    @Test func questions() {
        var random = Random(seed: getenv("KINTSUGI_FUZZ") == nil ? 1 : .random(in: 0...UInt64.max))
        let group = GroupID(space: 5, shard: 0)
        let chunk = Chunk(name: ChunkName(writer: 1, number: 1), length: 5, check: .zero)
        let head = ChunkQuestion.head(group, chunk)
        let questions: [(ChunkFrame.Kind, [UInt8])] = [
            (.bring, head + [1, 2, 3, 4, 5]), (.fetch, head + [1, 0, 0, 0, 2, 0, 0, 0]), (.ask, Array(head.prefix(16))),
        ]
        for (kind, body) in questions {
            #expect(throws: Never.self) {
                try ChunkQuestion(ChunkFrame(kind: kind, id: 1, body: ByteBuffer(bytes: body)))
            }
        }
        for _ in 0..<20_000 {
            let (kind, body) = questions[Int(random.below(3))]
            let frame = ChunkFrame(kind: kind, id: 1, body: ByteBuffer(bytes: Self.damage(body, &random)))
            guard case .fetch(_, let chunk, let range) = try? ChunkQuestion(frame) else { continue }
            #expect(range.upperBound <= Int(chunk.length) && !range.isEmpty)
        }
    }

    /// While programs are exchanged one after the other.
    @Test func oneThatCannotEncryptIsSpokenToInPlainText() {
        let (old, wants, can) = (
            [UInt8](repeating: 1, count: 16), ChunkAddressee.nonce(wantsEncryption: true),
            ChunkAddressee.nonce(wantsEncryption: false)
        )
        #expect(wants.count == old.count)
        #expect(!ChunkAddressee.areToEncrypt(old, wants) && !ChunkAddressee.areToEncrypt(can, can))
        #expect(ChunkAddressee.areToEncrypt(can, wants) && ChunkAddressee.areToEncrypt(wants, can))
    }

    /// Bytes on connections, before and after the other end has proved that it has the cluster's key.
    @Test(arguments: [PeerEncryption.off, .on]) func connections(encryption: PeerEncryption) async throws {
        let directory = FileManager.default.temporaryDirectory.path + "/hostile-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let disk = try ChunkDisk(directory: directory, key: Self.key, segmentBytes: 1 << 20) { 0 }
        let threads = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let readers = NIOThreadPool(numberOfThreads: 1)
        readers.start()
        let listener = ChunkListener(
            loop: threads.next(), disk: disk, own: Self.own, keys: PeerKeys([Self.secret]), encryption: encryption,
            readers: readers, maxUnderWay: 1 << 20
        ) { _, _, _ in }
        let port = try await threads.next().flatSubmit { listener.listen(host: "127.0.0.1", port: 0) }.get()
        let (group, bytes) = (GroupID(space: 5, shard: 0), [UInt8](repeating: 9, count: 100))
        let sums = bytes.withUnsafeBytes { ChunkFormat.sums(of: $0) }
        let chunk = Chunk(
            name: ChunkName(writer: 1, number: 1), length: 100, check: ChunkFormat.check(sums, length: 100, Self.key))
        let head = ChunkQuestion.head(group, chunk)
        let holder = ChunkHolder(member: Self.own.member, run: 1, writer: 1, settled: 0, address: "127.0.0.1:\(port)")
        let peer = ChunkPeer(
            holder, cluster: Self.own.cluster, keys: PeerKeys([Self.secret]), encryption: .off, loop: threads.next(),
            maxUnderWay: 1 << 20)
        #expect(try await peer.ask(.bring, head, ByteBuffer(bytes: bytes), patience: .seconds(10)).kind == .done)
        var random = Random(seed: getenv("KINTSUGI_FUZZ") == nil ? 1 : .random(in: 0...UInt64.max))
        let hello = Self.frame(.hello, Self.own.encoded + ChunkAddressee.nonce(wantsEncryption: false))
        let until = Date().addingTimeInterval(2)
        while Date() < until {
            var sent = random.below(4) == 0 ? hello : Self.damage(hello, &random)
            let later: [(ChunkFrame.Kind, [UInt8])] = [
                (.proof, ChunkAddressee.nonce(wantsEncryption: true)), (.bring, head + bytes), (.done, []),
            ]
            for _ in 0..<random.below(3) {
                let (kind, body) = later[Int(random.below(3))]
                sent += Self.frame(kind, body)
            }
            let channel = try await ClientBootstrap(group: threads).connect(host: "127.0.0.1", port: port).get()
            // The other end may have closed already.
            _ = try? await channel.writeAndFlush(ByteBuffer(bytes: sent)).get()
            try? await channel.close().get()
            // From one who has the key.
            let kind = [ChunkFrame.Kind.bring, .fetch, .ask][Int(random.below(3))]
            _ = try? await peer.ask(kind, Self.damage(head, &random), patience: .milliseconds(50))
        }
        guard case .blocks(_, let kept) = disk.read(chunk, 0..<100, in: group) else {
            Issue.record("the chunk is gone")
            return
        }
        #expect(kept == bytes)
        peer.close()
        listener.close()
        disk.close()
        try await readers.shutdownGracefully()
        try await threads.shutdownGracefully()
    }
}
