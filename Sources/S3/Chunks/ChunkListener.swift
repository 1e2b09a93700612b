import Digests
import Files
import Formats
import Listening
import NIOCore
import NIOPosix
import Replication
import Synchronization

/// Where other nodes bring and fetch chunks.
final class ChunkListener: Sendable {
    private let loop: any EventLoop
    let disk: ChunkDisk
    let backlog: ChunkBacklog
    let own: ChunkAddressee
    let keys: PeerKeys
    let encryption: PeerEncryption
    let readers: NIOThreadPool
    /// Bytes of a connection's questions, and of the contents that they ask for, until the answers are out; beyond it nothing more
    /// is read from it.
    let maxUnderWay: Int
    /// A copy was found to be bad, at this place.
    let damaged: @Sendable (Chunk, GroupID, String) -> Void
    private let channels = Mutex<[ObjectIdentifier: any Channel]>([:])

    private static let maxConnections = 256

    init(
        loop: any EventLoop, disk: ChunkDisk, own: ChunkAddressee, keys: PeerKeys, encryption: PeerEncryption,
        readers: NIOThreadPool,
        maxUnderWay: Int, backlog: ChunkBacklog = ChunkBacklog(maxBytes: ChunkBacklog.minBytes),
        damaged: @escaping @Sendable (Chunk, GroupID, String) -> Void
    ) {
        self.loop = loop
        self.disk = disk
        self.backlog = backlog
        self.own = own
        self.keys = keys
        self.encryption = encryption
        self.readers = readers
        self.maxUnderWay = maxUnderWay
        self.damaged = damaged
    }

    /// On its loop. Gives the port.
    func listen(host: String, port: Int) -> EventLoopFuture<Int> {
        ServerBootstrap(group: self.loop)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(
                .recvAllocator, value: AdaptiveRecvByteBufferAllocator(minimum: 4096, initial: 65536, maximum: 1 << 20)
            )
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try self.keep(channel)
                    try channel.pipeline.syncOperations.addHandlers(
                        ByteToMessageHandler(ChunkFrameDecoder(), maximumBufferSize: 2 * ChunkFrame.maxBytes),
                        ChunkAnswerer(self))
                }
            }
            .bind(address: host, port: port)
            .flatMapThrowing { channel in
                try self.keep(channel)
                return channel.localAddress?.port ?? port
            }
    }

    private struct TooMany: Error {}

    private func keep(_ channel: any Channel) throws {
        let id = ObjectIdentifier(channel)
        try self.channels.withLock { channels in
            guard channels.count < Self.maxConnections else { throw TooMany() }
            channels[id] = channel
        }
        channel.closeFuture.whenComplete { _ in self.channels.withLock { $0[id] = nil } }
    }

    func close() {
        for channel in self.channels.withLock({ Array($0.values) }) { channel.close(promise: nil) }
    }
}

/// One connection from another node.
private final class ChunkAnswerer: ChannelInboundHandler {
    typealias InboundIn = ChunkFrame

    private enum State {
        case awaitingHello
        case awaitingProof([UInt8])
        case open
    }

    private let listener: ChunkListener
    private var state = State.awaitingHello
    private var underWay = 0

    init(_ listener: ChunkListener) { self.listener = listener }

    func channelActive(context: ChannelHandlerContext) {
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        context.eventLoop.scheduleTask(in: .seconds(2)) {
            let (handler, context) = bound.value
            if case .open = handler.state {} else { context.close(promise: nil) }
        }
        context.fireChannelActive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let frame = self.unwrapInboundIn(data)
        do throws(MalformedBytes) { try self.take(frame, context) } catch { context.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    private func take(_ frame: ChunkFrame, _ context: ChannelHandlerContext) throws(MalformedBytes) {
        let (own, key) = (self.listener.own, self.listener.keys.own)
        switch (self.state, frame.kind) {
        case (.awaitingHello, .hello):
            let bytes = Array(frame.body.readableBytesView)
            guard bytes.count == own.encoded.count + ChunkAddressee.nonceBytes, bytes.starts(with: own.encoded) else {
                throw MalformedBytes("it looks for another node")
            }
            let dialler = Array(bytes.suffix(ChunkAddressee.nonceBytes))
            let isWanted = self.listener.encryption.isWanted(on: context.channel)
            let nonce = ChunkAddressee.nonce(wantsEncryption: isWanted)
            self.state = .awaitingProof(own.proof(2, key: key, dialler, nonce))
            context.channel.write(.welcome, 0, nonce + own.proof(1, key: key, dialler, nonce))
            guard ChunkAddressee.areToEncrypt(dialler, nonce) else { return }
            do { try context.channel.encrypt(secret: own.proof(3, key: key, dialler, nonce), isDialler: false) } catch {
                throw MalformedBytes("its connection has ended")
            }
        case (.awaitingProof(let expected), .proof):
            guard areEqualInConstantTime(Array(frame.body.readableBytesView), expected) else {
                throw MalformedBytes("authentication failed")
            }
            self.state = .open
        case (.open, .bring), (.open, .bringAccepted), (.open, .bringCompacted), (.open, .fetch), (.open, .ask),
            (.open, .room):
            try self.answer(frame, context)
        default: throw MalformedBytes("an unexpected frame")
        }
    }

    private func answer(_ frame: ChunkFrame, _ context: ChannelHandlerContext) throws(MalformedBytes) {
        let (channel, listener, id) = (context.channel, self.listener, frame.id)
        let disk = listener.disk
        let question = try ChunkQuestion(frame)
        var size = frame.body.readableBytes
        if case .fetch(_, _, let range) = question { size += range.count }
        self.underWay += size
        if self.underWay > listener.maxUnderWay { _ = channel.setOption(.autoRead, value: false) }
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        let answered: @Sendable (ChunkFrame.Kind, [UInt8], [UInt8]) -> Void = { [size] kind, head, contents in
            let answer = channel.eventLoop.flatSubmit {
                channel.write(kind, id, head, contents.isEmpty ? nil : ByteBuffer(bytes: contents))
            }
            answer.whenComplete { _ in
                let handler = bound.value
                let wasFull = handler.underWay > handler.listener.maxUnderWay
                handler.underWay -= size
                if wasFull, handler.underWay <= handler.listener.maxUnderWay {
                    _ = channel.setOption(.autoRead, value: true)
                }
            }
        }
        switch question {
        case .bring(let group, let chunk, let bytes, let purpose):
            let sums = bytes.withUnsafeBytes { ChunkFormat.sums(of: $0) }
            guard bytes.count == chunk.length,
                ChunkFormat.check(sums, length: bytes.count, disk.key) == chunk.check
            else { return answered(.failed, Array("it was corrupted on its way".utf8), []) }
            listener.backlog.write(chunk, bytes, sums: sums, in: group, for: purpose, to: disk) { outcome in
                switch outcome {
                case .durable: answered(.done, [], [])
                case .full(let reason): answered(.failed, CopyFailure(reason, code: .diskFull).encoded, [])
                case .failed(let reason): answered(.failed, CopyFailure(reason).encoded, [])
                }
            }
        case .fetch(let group, let chunk, let range):
            listener.readers.submit { state in
                guard case .active = state else { return }
                switch disk.read(chunk, range, in: group) {
                case .blocks(let sums, let bytes):
                    var head: [UInt8] = []
                    for sum in sums { head.append(littleEndian: sum) }
                    answered(.done, head, bytes)
                case .absent: answered(.absent, [], [])
                case .damaged(let place):
                    listener.damaged(chunk, group, place)
                    answered(.absent, [], [])
                }
            }
        case .room:
            listener.readers.submit { state in
                if case .active = state { answered(.done, disk.room.encoded, []) }
            }
        case .ask(let group, let names):
            listener.readers.submit { state in
                guard case .active = state else { return }
                disk.checkFiles()
                if let has = disk.has(names, in: group) {
                    answered(.done, has.map { $0 ? 1 : 0 }, [])
                } else {
                    answered(.failed, Array("it is still scanning its disk".utf8), [])
                }
            }
        }
    }
}

enum ChunkQuestion {
    case bring(GroupID, Chunk, [UInt8], ChunkPurpose)
    case room
    case fetch(GroupID, Chunk, Range<Int>)
    case ask(GroupID, [ChunkName])

    init(_ frame: ChunkFrame) throws(MalformedBytes) {
        let result: Result<ChunkQuestion, MalformedBytes> = frame.body.withUnsafeReadableBytes { bytes in
            do throws(MalformedBytes) { return .success(try Self.parse(frame.kind, bytes)) } catch {
                return .failure(error)
            }
        }
        self = try result.get()
    }

    private static func parse(
        _ kind: ChunkFrame.Kind, _ bytes: UnsafeRawBufferPointer
    ) throws(MalformedBytes) -> ChunkQuestion {
        if kind == .room { return .room }
        var reader = ByteReader(bytes)
        let group = GroupID(rawValue: try reader.read(UInt64.self))
        func name() throws(MalformedBytes) -> ChunkName {
            guard let name = ChunkName(rawValue: try reader.read(UInt64.self)) else { throw MalformedBytes("no name") }
            return name
        }
        if kind == .ask {
            var names: [ChunkName] = []
            while reader.remaining > 0 { names.append(try name()) }
            return .ask(group, names)
        }
        let named = try name()
        let length = try reader.read(UInt32.self)
        let chunk = Chunk(name: named, length: length, check: try reader.hash())
        guard (1...Chunk.maxBytes).contains(Int(length)) else { throw MalformedBytes("a chunk's length") }
        if let purpose = kind.purpose { return .bring(group, chunk, Array(try reader.take(reader.remaining)), purpose) }
        let start = Int(try reader.read(UInt32.self))
        let count = Int(try reader.read(UInt32.self))
        guard count > 0, start + count <= Int(length) else { throw MalformedBytes("a range outside of its chunk") }
        return .fetch(group, chunk, start..<start + count)
    }

    static func head(_ group: GroupID, _ chunk: Chunk) -> [UInt8] {
        var out: [UInt8] = []
        out.append(littleEndian: group.rawValue)
        out.append(littleEndian: chunk.name.rawValue)
        out.append(littleEndian: chunk.length)
        out.append(chunk.check)
        return out
    }
}
