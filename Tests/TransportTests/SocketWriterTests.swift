import Glibc
import Listening
import NIOCore
import NIOPosix
import Testing

@Suite struct SocketWriterTests {
    /// 1. The kernel takes a part of a write, and the pipeline the rest. 2. The reader makes room. 3. The next write must not
    /// take that room before the loop has seen it.
    @Test func nothingOvertakesWhatWaits() async throws {
        var sockets: [Int32] = [0, 0]
        try #require(socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0, &sockets) == 0)
        let reader = sockets[1]
        defer { close(reader) }
        let channel = try await ClientBootstrap(group: .singletonMultiThreadedEventLoopGroup)
            .withConnectedSocket(sockets[0]).get()
        let large = (0..<1 << 20).map { UInt8($0 % 251) }
        var received = try await channel.eventLoop.submit {
            let writer = SocketWriter(channel, isPlain: true)
            writer.write([1, 2, 3])
            #expect(writer.unsentBytes == 0)
            writer.write(large)
            #expect((1..<large.count).contains(writer.unsentBytes))
            let first = Self.receive(from: reader)
            writer.write(ByteBuffer(bytes: [4, 5, 6]))
            channel.writeAndFlush(ByteBuffer()).assumeIsolated().whenComplete { _ in
                #expect(writer.unsentBytes == 0)
                writer.write([7])
                channel.writeAndFlush(ByteBuffer()).assumeIsolated().whenComplete { _ in channel.close(promise: nil) }
            }
            return first
        }.get()
        while case let more = Self.receive(from: reader), !more.isEmpty { received += more }
        let isInOrder = received == [1, 2, 3] + large + [4, 5, 6, 7]
        #expect(isInOrder)
    }

    /// Empty at the end.
    private static func receive(from socket: Int32) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: 1 << 20) { $1 = max(0, recv(socket, $0.baseAddress, $0.count, 0)) }
    }
}
