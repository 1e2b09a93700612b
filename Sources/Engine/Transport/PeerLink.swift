import Digests
import Formats
import Glibc
import Listening
import Logging
import NIOCore
import Replication

/// One connection to a peer: its handshake, then frames both ways.
///
/// Handshake messages are u16 length, bytes. The dialler sends its hello; the acceptor answers with its own hello and its
/// proof, or with a refusal (one byte of length 1, and a proof where it can end the other node); the dialler with its proof. A
/// probe ends at the acceptor's hello.
final class PeerLink: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum State {
        case awaitingHello
        case awaitingProof
        case established
        case closed
    }

    /// Held for as long as the channel lives: a transport that was stopped may go before its last handshake has ended.
    private let transport: PeerTransport
    private let dialled: (node: NodeID, number: UInt64)?
    private let purpose: Hello.Purpose
    private var state = State.awaitingHello
    private var context: ChannelHandlerContext?
    private var ownHello: [UInt8] = []
    /// What this end has proved itself with. A rotation may change the node's key during the handshake.
    private var ownKey: [UInt8] = []
    private var peerHello: Hello?
    private var peerHelloBytes: [UInt8] = []
    private var input = ByteBuffer()
    private var isSettled = false
    /// Of a dial that ends before its handshake. By itself: the kernel of a dying process does that.
    private var outcome = PeerDialling.Outcome.refused
    /// While it is established.
    private var writer: SocketWriter?
    private var outbox = PeerOutbox(pieceBytes: nil)
    private var assembler: FrameAssembler
    private var isFlushing = false
    var unsentBytes: Int { self.outbox.byteCount + (self.writer?.unsentBytes ?? 0) }
    private(set) var isEncrypted = false
    var isDialler: Bool { self.dialled != nil }

    /// - Parameter dialling: the node that this end dialled, and the dial's number; nil at the end that was dialled.
    init(transport: PeerTransport, dialling: (NodeID, UInt64)?, purpose: Hello.Purpose) {
        self.transport = transport
        self.dialled = dialling.map { (node: $0.0, number: $0.1) }
        self.purpose = purpose
        self.assembler = FrameAssembler(key: HashKey(transport.local.cluster))
    }

    /// The message leaves with the next `flush`.
    func send(_ message: PeerMessage) { self.outbox.add(message) }

    /// Writes for as long as the kernel takes more. The writer calls it again when that is so.
    func flush() {
        guard !self.outbox.isEmpty, !self.isFlushing else { return }
        self.isFlushing = true
        defer { self.isFlushing = false }
        while !self.outbox.isEmpty, let writer, writer.unsentBytes == 0 {
            writer.write(self.outbox.next())
        }
    }

    func close() { self.context?.close(promise: nil) }

    /// Ends the connection so that nothing of it arrives any more. After a mere close the kernel goes on delivering:
    ///
    /// 1. A sends `SET k OLD` into a cut, and gives the connection up 2 s later.
    /// 2. The cut heals, and someone else writes NEW.
    /// 3. The kernel repeats what was on the connection that nobody has any more, and OLD takes effect over NEW.
    func reset() {
        if let options = self.context?.channel as? any SocketOptionProvider {
            _ = options.setSoLinger(linger(l_onoff: 1, l_linger: 0))
        }
        self.close()
    }

    var progress: SocketProgress { self.context.map { SocketProgress(of: $0.channel) } ?? SocketProgress() }
    /// A frame has begun to arrive.
    var isMidFrame: Bool { self.input.readableBytes > 0 || self.assembler.isMidFrame }

    // MARK: Channel

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        // Those that were dialled here, as many of them never come about, do not count against newcomers.
        if !self.isDialler { self.transport.linkOpened() }
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        context.eventLoop.scheduleTask(in: .seconds(2)) {
            guard !bound.value.isSettled else { return }
            bound.value.outcome = .unanswered
            bound.value.close()
        }
        if context.channel.isActive { self.begin(context) }
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func channelActive(context: ChannelHandlerContext) { self.begin(context) }

    private func begin(_ context: ChannelHandlerContext) {
        guard let dialled = self.dialled, self.ownHello.isEmpty else { return }
        if context.channel.localAddress == context.channel.remoteAddress {
            // A dial to a dead port can meet itself.
            return context.close(promise: nil)
        }
        self.ownHello = self.hello(to: dialled.node, self.purpose, context)
        self.say(self.ownHello, context)
    }

    private func hello(to node: NodeID, _ purpose: Hello.Purpose, _ context: ChannelHandlerContext) -> [UInt8] {
        var hello = self.transport.hello(to: node, purpose)
        hello.wantsEncryption = self.transport.local.encryption.isWanted(on: context.channel)
        self.isEncrypted = hello.wantsEncryption
        return hello.encoded()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var incoming = self.unwrapInboundIn(data)
        if self.input.readableBytes == 0 { self.input = incoming } else { self.input.writeBuffer(&incoming) }
        while self.state != .closed, self.step(context) {}
        if self.input.readableBytes == 0 { self.input = ByteBuffer() } else { self.input.discardReadBytes() }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        if self.state == .established { self.transport.delegate?.receivedBatchEnd() }
    }

    func channelInactive(context: ChannelHandlerContext) {
        let wasEstablished = self.state == .established
        self.state = .closed
        self.settle()
        self.context = nil
        self.writer = nil
        if wasEstablished, let peerHello = self.peerHello {
            self.transport.ended(self, node: peerHello.member.node)
        } else if let dialled = self.dialled {
            self.transport.dialEnded(dialled.node, dialled.number, self.outcome)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    private func settle() {
        guard !self.isSettled else { return }
        self.isSettled = true
        if !self.isDialler { self.transport.linkSettled() }
    }

    // MARK: Steps

    /// Takes one message from the input; false where it is not whole yet.
    private func step(_ context: ChannelHandlerContext) -> Bool {
        switch self.state {
        case .closed:
            return false
        case .awaitingHello:
            guard let bytes = self.handshakeMessage(context) else { return false }
            self.receiveHello(bytes, context)
            return true
        case .awaitingProof:
            guard let bytes = self.handshakeMessage(context) else { return false }
            self.receiveProof(bytes, context)
            return true
        case .established:
            return self.frame(context)
        }
    }

    private func handshakeMessage(_ context: ChannelHandlerContext) -> [UInt8]? {
        guard let length = self.input.getInteger(at: self.input.readerIndex, endianness: .little, as: UInt16.self)
        else { return nil }
        guard length <= Hello.maxBytes else {
            self.refuse(.malformed, context)
            return nil
        }
        guard self.input.readableBytes >= 2 + Int(length) else { return nil }
        self.input.moveReaderIndex(forwardBy: 2)
        return self.input.readBytes(length: Int(length))
    }

    private func receiveHello(_ bytes: [UInt8], _ context: ChannelHandlerContext) {
        if bytes.count == 1 {
            self.outcome = .declined
            self.transport.refused(
                self.dialled?.node, HandshakeRefusal(rawValue: bytes[0]) ?? .malformed, byPeer: true)
            return context.close(promise: nil)
        }
        if let dialled = self.dialled, self.takeProvedRefusal(bytes, by: dialled.node, context) { return }
        if let dialled = self.dialled, self.takeFenceNotice(bytes, by: dialled.node, context) { return }
        let hello: Hello
        do { hello = try bytes.withUnsafeBytes { try Hello($0) } } catch { return self.refuse(.malformed, context) }
        if !self.isDialler, let notice = self.transport.fenceNotice(for: hello, bytes) {
            return self.refuse(.removed, context, proved: notice)
        }
        if let refusal = self.transport.judge(hello) {
            self.transport.refused(hello.member.node, refusal, byPeer: false)
            let proved = Proof.proved(refusal, key: self.transport.local.keys.own, hello: bytes)
            // Another process answers where the peer did: that one is as gone from there as if nobody listened.
            return self.refuse(
                refusal, context, outcome: refusal == .inUse ? .refused : .declined,
                proved: Proof.isUnderstood(with: refusal, by: hello) ? proved : nil)
        }
        if let dialled = self.dialled, hello.member.node != dialled.node { return self.refuse(.misdirected, context) }
        self.peerHello = hello
        self.peerHelloBytes = bytes
        self.ownKey = self.transport.local.keys.own
        self.state = .awaitingProof
        if let dialled = self.dialled {
            if self.purpose == .probe {
                self.state = .closed
                self.settle()
                self.transport.dialEnded(dialled.node, dialled.number, .answered)
                return context.close(promise: nil)
            }
            self.say(
                Proof.make(1, key: self.ownKey, dialer: self.ownHello, acceptor: bytes), context)
        } else {
            self.ownHello = self.hello(to: hello.member.node, .data, context)
            self.say(self.ownHello, context)
            self.say(
                Proof.make(2, key: self.ownKey, dialer: bytes, acceptor: self.ownHello), context)
            if hello.purpose == .probe {
                self.peerHello = nil
                self.transport.wasProbed(by: hello.member.node)
            }
        }
    }

    /// False where the bytes are no refusal of this end's hello by a node with the cluster's key.
    private func takeProvedRefusal(_ bytes: [UInt8], by node: NodeID, _ context: ChannelHandlerContext) -> Bool {
        guard let refusal = bytes.first.flatMap(HandshakeRefusal.init),
            self.transport.local.keys.accepted.contains(where: { key in
                Proof.proved(refusal, key: key, hello: self.ownHello).map { areEqualInConstantTime(bytes, $0) } ?? false
            })
        else { return false }
        self.outcome = .declined
        context.close(promise: nil)
        self.transport.refusedWithProof(by: node, refusal)
        return true
    }

    /// False if the bytes are no `FenceNotice` for this end's hello.
    private func takeFenceNotice(_ bytes: [UInt8], by node: NodeID, _ context: ChannelHandlerContext) -> Bool {
        let keys = self.transport.local.keys.accepted
        guard let recovery = FenceNotice.recovery(in: bytes, answering: self.ownHello, keys: keys) else { return false }
        self.outcome = .declined
        context.close(promise: nil)
        if !self.transport.isStopped { self.transport.delegate?.wasFenced(by: recovery, at: node) }
        return true
    }

    private func receiveProof(_ bytes: [UInt8], _ context: ChannelHandlerContext) {
        guard let hello = self.peerHello else { return context.close(promise: nil) }
        if bytes.count == 1 {
            self.outcome = .declined
            self.transport.refused(
                hello.member.node, HandshakeRefusal(rawValue: bytes[0]) ?? .malformed, byPeer: true)
            return context.close(promise: nil)
        }
        if self.takeProvedRefusal(bytes, by: hello.member.node, context) { return }
        let (dialer, acceptor) =
            self.isDialler ? (self.ownHello, self.peerHelloBytes) : (self.peerHelloBytes, self.ownHello)
        let peerKey = self.transport.local.keys.accepted.first {
            Proof.isValid(bytes, self.isDialler ? 2 : 1, key: $0, dialer: dialer, acceptor: acceptor)
        }
        guard let peerKey else {
            self.transport.refused(hello.member.node, .wrongKey, byPeer: false)
            self.peerHello = self.isDialler ? self.peerHello : nil
            return self.refuse(.wrongKey, context)
        }
        self.isEncrypted =
            (self.isEncrypted || hello.wantsEncryption) && hello.highestVersion >= Feature.peerEncryption.version
        if self.isEncrypted {
            // The acceptor's key, since the two differ during a rotation.
            let secret = Proof.secret(key: self.isDialler ? peerKey : self.ownKey, dialer: dialer, acceptor: acceptor)
            // The other end may have begun to encrypt in the same packet.
            let received = self.input
            self.input = ByteBuffer()
            do {
                try context.channel.encrypt(secret: secret, isDialler: self.isDialler, received: received)
            } catch { return context.close(promise: nil) }
        }
        self.state = .established
        self.writer = SocketWriter(context.channel, isPlain: !self.isEncrypted)
        self.writer?.onDrained = { [weak self] in self?.flush() }
        let knowsPieces = hello.highestVersion >= Feature.messagePieces.version
        self.outbox = PeerOutbox(pieceBytes: knowsPieces ? PeerOutbox.standardPieceBytes : nil)
        self.settle()
        self.transport.established(self, hello)
    }

    private func frame(_ context: ChannelHandlerContext) -> Bool {
        guard let length = self.input.getInteger(at: self.input.readerIndex, endianness: .little, as: UInt32.self)
        else { return false }
        guard length >= 5, length <= WireCodec.maxFrameBytes else {
            context.close(promise: nil)
            self.transport.logger.error("a frame of \(length) bytes from a peer: the connection is closed")
            return false
        }
        guard self.input.readableBytes >= 4 + Int(length) else { return false }
        let start = self.input.readerIndex + 4 - self.input.readerIndex
        do {
            let message = try self.input.withUnsafeReadableBytes { bytes in
                try self.assembler.take(UnsafeRawBufferPointer(rebasing: bytes[start..<start + Int(length)]))
            }
            self.input.moveReaderIndex(forwardBy: 4 + Int(length))
            if let message { self.transport.delegate?.received(message, from: self.peerHello!.member) }
            return true
        } catch {
            self.transport.logger.error("a corrupted frame from a peer (\(error)): the connection is closed")
            context.close(promise: nil)
            return false
        }
    }

    private func say(_ bytes: [UInt8], _ context: ChannelHandlerContext) {
        var buffer = context.channel.allocator.buffer(capacity: bytes.count + 2)
        buffer.writeInteger(UInt16(bytes.count), endianness: .little)
        buffer.writeBytes(bytes)
        context.writeAndFlush(self.wrapOutboundOut(buffer), promise: nil)
    }

    private func refuse(
        _ reason: HandshakeRefusal, _ context: ChannelHandlerContext, outcome: PeerDialling.Outcome = .declined,
        proved: [UInt8]? = nil
    ) {
        self.outcome = outcome
        self.say(proved ?? [reason.rawValue], context)
        context.close(promise: nil)
    }
}

@available(*, unavailable)
extension PeerLink: Sendable {}
