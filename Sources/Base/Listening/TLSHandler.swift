package import NIOCore
package import TLS

/// Encrypts a connection; first in its pipeline.
///
/// A server's clients may speak TLS or not, on the same port: the first byte tells. Handlers behind this one see plain bytes, and are
/// there from the start: what they write before both sides have proved who they are is held until then.
package final class TLSHandler: ChannelDuplexHandler, RemovableChannelHandler {
    package typealias InboundIn = ByteBuffer
    package typealias InboundOut = ByteBuffer
    package typealias OutboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    private enum State {
        /// The client has said nothing yet.
        case undecided(ServerTLS)
        case proving(TLSConnection)
        case open(TLSConnection)
        /// The client was told why not.
        case refused
        case closed
    }

    private var state: State
    private let server: ServerTLS?
    /// For a client that speaks plain text where it may not.
    private let refusal: [UInt8]
    /// Where proofs are computed: one of RSA takes a millisecond, and after a node's death all its clients come here.
    private let aside: (any EventLoop)?
    private var isAside = false
    private var context: ChannelHandlerContext?
    private var received = ByteBuffer()
    private var held: [(ByteBuffer, EventLoopPromise<Void>?)] = []
    private var sealed = ByteBuffer()
    private var promise: EventLoopPromise<Void>?
    private var closesOutput = false
    private var isInputClosed = false
    private var hasToldEnd = false
    private var timeout: Scheduled<Void>?
    /// Bytes that the other side had this one send, by asking for new keys, while it read nothing.
    private var unasked = 0

    /// A connection whose TLS handshake takes longer is closed.
    package static let patience = TimeAmount.seconds(10)
    /// Plain bytes that are encrypted at once.
    private static let pieceBytes = 64 << 10
    private static let maxUnasked = 64 << 10

    /// For a server's client.
    package init(_ server: ServerTLS, refusal: String, provingOn aside: (any EventLoop)? = nil) {
        self.state = .undecided(server)
        self.server = server
        self.refusal = Array(refusal.utf8)
        self.aside = aside
    }

    /// For a connection that is encrypted from here on.
    package init(_ connection: TLSConnection) {
        self.state = .proving(connection)
        self.server = nil
        self.refusal = []
        self.aside = nil
    }

    // MARK: Begin and end

    package func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        if context.channel.isActive { self.begin(context) }
    }

    package func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    package func channelActive(context: ChannelHandlerContext) {
        self.begin(context)
        context.fireChannelActive()
    }

    private func begin(_ context: ChannelHandlerContext) {
        switch self.state {
        case .undecided(let server): if server.isRequired { self.limitTime(context) }
        case .proving(let connection):
            self.limitTime(context)
            self.carryOn(context, Result { () throws(TLSFailure) in try connection.begin() }.map { ByteBuffer() })
        case .open, .refused, .closed: break
        }
    }

    private func limitTime(_ context: ChannelHandlerContext) {
        guard self.timeout == nil else { return }
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        self.timeout = context.eventLoop.scheduleTask(in: Self.patience) {
            // A check of the port, which sends nothing, has begun no handshake.
            if case .undecided = bound.value.state {} else { bound.value.fail("the TLS handshake timed out") }
            bound.value.context?.close(promise: nil)
        }
    }

    package func channelInactive(context: ChannelHandlerContext) {
        if case .proving = self.state { self.fail("it closed the connection during the TLS handshake") }
        self.state = .closed
        self.timeout?.cancel()
        self.received = ByteBuffer()
        for (_, promise) in self.held { promise?.fail(ChannelError.ioOnClosedChannel) }
        self.held = []
        self.promise?.fail(ChannelError.ioOnClosedChannel)
        self.promise = nil
        context.fireChannelInactive()
    }

    private func fail(_ reason: String) {
        self.server?.failed(reason, client: self.context?.remoteAddress.map { "\($0)" } ?? "unknown")
    }

    // MARK: In

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let incoming = self.unwrapInboundIn(data)
        if case .undecided(let server) = self.state {
            guard let first = incoming.getInteger(at: incoming.readerIndex, as: UInt8.self) else { return }
            guard first == ServerTLS.firstByte else {
                return server.isRequired ? self.refuse(context) : self.step(aside: context, incoming)
            }
            self.state = .proving(TLSConnection(server.context))
            self.limitTime(context)
        }
        self.take(incoming)
    }

    /// Encrypted bytes, from the wire or from whoever had them first.
    func take(_ bytes: ByteBuffer) {
        guard let context = self.context else { return }
        var bytes = bytes
        if self.received.readableBytes == 0 { self.received = bytes } else { self.received.writeBuffer(&bytes) }
        self.advance(context)
    }

    /// The client speaks plain text, as it may.
    private func step(aside context: ChannelHandlerContext, _ incoming: ByteBuffer) {
        context.fireChannelRead(self.wrapInboundOut(incoming))
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }

    private func refuse(_ context: ChannelHandlerContext) {
        self.state = .refused
        self.timeout?.cancel()
        self.fail("it speaks plain text")
        let bound = NIOLoopBound(context, eventLoop: context.eventLoop)
        context.writeAndFlush(self.wrapOutboundOut(ByteBuffer(bytes: self.refusal))).whenComplete { _ in
            // What it sends is read for a while: its kernel would throw the words away at a reset.
            bound.value.close(mode: .output, promise: nil)
            bound.value.eventLoop.assumeIsolated().scheduleTask(in: .seconds(1)) { bound.value.close(promise: nil) }
        }
    }

    private func advance(_ context: ChannelHandlerContext) {
        guard !self.isAside, self.received.readableBytes > 0 else { return }
        let bytes = self.received
        self.received = ByteBuffer()
        switch self.state {
        case .undecided, .refused, .closed: return
        case .open(let connection): self.carryOn(context, Self.opened(bytes, by: connection))
        case .proving(let connection):
            guard let aside = self.aside else { return self.carryOn(context, Self.opened(bytes, by: connection)) }
            self.isAside = true
            let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
            aside.submit { Self.opened(bytes, by: connection) }.hop(to: context.eventLoop).whenSuccess { result in
                bound.value.isAside = false
                guard let context = bound.value.context, case .proving = bound.value.state else { return }
                bound.value.carryOn(context, result)
                context.fireChannelReadComplete()
                bound.value.advance(context)
                if bound.value.isInputClosed { bound.value.tellEnd(context) }
            }
        }
    }

    /// The plain bytes, on whatever thread.
    private static func opened(
        _ bytes: ByteBuffer, by connection: TLSConnection
    ) -> Result<ByteBuffer, TLSFailure> {
        var plain = ByteBuffer()
        return bytes.withUnsafeReadableBytes { bytes in
            connection.lend(bytes)
            // A record has 16 KiB at most.
            let room = min(bytes.count + 64, 16 << 10)
            do throws(TLSFailure) {
                while true {
                    var failure: TLSFailure?
                    let count = plain.writeWithUnsafeMutableBytes(minimumWritableBytes: room) { room in
                        do throws(TLSFailure) { return try connection.read(into: room) } catch {
                            failure = error
                            return 0
                        }
                    }
                    if let failure { throw failure }
                    if count == 0 { return .success(plain) }
                }
            } catch { return .failure(error) }
        }
    }

    private func carryOn(_ context: ChannelHandlerContext, _ result: Result<ByteBuffer, TLSFailure>) {
        guard let connection = self.connection else { return }
        if connection.hasOutput {
            let answer = connection.takeOutput { ByteBuffer(bytes: $0) }
            if case .open = self.state {
                self.unasked = context.channel.isWritable ? 0 : self.unasked + answer.readableBytes
            }
            context.writeAndFlush(self.wrapOutboundOut(answer), promise: nil)
        }
        switch result {
        case .failure(let failure):
            self.fail(failure.description)
            self.state = .closed
            context.close(promise: nil)
        case .success(let plain):
            if case .proving = self.state, connection.isReady { self.ready(context, connection) }
            if plain.readableBytes > 0 { context.fireChannelRead(self.wrapInboundOut(plain)) }
            if connection.isInputEnded { self.tellEnd(context) }
            if self.unasked > Self.maxUnasked { context.close(promise: nil) }
        }
    }

    private var connection: TLSConnection? {
        switch self.state {
        case .proving(let connection), .open(let connection): connection
        case .undecided, .refused, .closed: nil
        }
    }

    private func ready(_ context: ChannelHandlerContext, _ connection: TLSConnection) {
        self.state = .open(connection)
        self.timeout?.cancel()
        let held = self.held
        self.held = []
        for (buffer, promise) in held { self.seal(buffer, promise, by: connection) }
        if !held.isEmpty { self.flush(context: context) }
        if self.closesOutput { self.close(context: context, mode: .output, promise: nil) }
    }

    // MARK: The end of what comes in

    /// A client may say so by TLS, by TCP, or both.
    private func tellEnd(_ context: ChannelHandlerContext) {
        guard !self.hasToldEnd else { return }
        self.hasToldEnd = true
        if (try? context.channel.syncOptions?.getOption(.allowRemoteHalfClosure)) == true {
            context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        } else {
            self.close(context: context, mode: .all, promise: nil)
        }
    }

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case ChannelEvent.inputClosed? = event as? ChannelEvent else {
            return context.fireUserInboundEventTriggered(event)
        }
        self.isInputClosed = true
        if !self.isAside { self.tellEnd(context) }
    }

    // MARK: Out

    package func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let buffer = self.unwrapOutboundIn(data)
        switch self.state {
        case .undecided(let server) where !server.isRequired: context.write(data, promise: promise)
        case .undecided, .proving: self.held.append((buffer, promise))
        case .open(let connection): self.seal(buffer, promise, by: connection)
        case .refused, .closed: promise?.fail(ChannelError.ioOnClosedChannel)
        }
    }

    private func seal(_ buffer: ByteBuffer, _ promise: EventLoopPromise<Void>?, by connection: TLSConnection) {
        // Each record of 16 KiB has 22 bytes more, or 29 in TLS 1.2.
        self.sealed.reserveCapacity(
            minimumWritableBytes: buffer.readableBytes + (buffer.readableBytes >> 14 + 1) * 32)
        do throws(TLSFailure) {
            var rest = buffer
            while let piece = rest.readSlice(length: min(rest.readableBytes, Self.pieceBytes)), piece.readableBytes > 0
            {
                var failure: TLSFailure?
                piece.withUnsafeReadableBytes { bytes in
                    do throws(TLSFailure) { try connection.write(bytes) } catch { failure = error }
                }
                if let failure { throw failure }
                _ = connection.takeOutput { self.sealed.writeBytes($0) }
            }
        } catch {
            promise?.fail(error)
            self.context?.close(promise: nil)
            return
        }
        guard let promise else { return }
        // All that is sent together succeeds together.
        if let first = self.promise { first.futureResult.cascade(to: promise) } else { self.promise = promise }
    }

    package func flush(context: ChannelHandlerContext) {
        if self.sealed.readableBytes > 0 || self.promise != nil {
            let (sealed, promise) = (self.sealed, self.promise)
            self.sealed = ByteBuffer()
            self.promise = nil
            context.write(self.wrapOutboundOut(sealed), promise: promise)
        }
        context.flush()
    }

    package func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        switch self.state {
        case .undecided where mode == .output && self.server?.isRequired == true, .proving where mode == .output:
            self.closesOutput = true
            promise?.succeed()
        case .open(let connection) where mode != .input && !self.isAside:
            // What is encrypted goes out in order, or the other side takes the end for an attack.
            self.flush(context: context)
            connection.end()
            let farewell = connection.takeOutput { ByteBuffer(bytes: $0) }
            guard mode == .output else {
                context.writeAndFlush(self.wrapOutboundOut(farewell), promise: nil)
                return context.close(mode: mode, promise: promise)
            }
            let bound = NIOLoopBound(context, eventLoop: context.eventLoop)
            context.writeAndFlush(self.wrapOutboundOut(farewell)).whenComplete { _ in
                bound.value.close(mode: .output, promise: promise)
            }
        case .undecided, .proving, .open, .refused, .closed: context.close(mode: mode, promise: promise)
        }
    }
}

@available(*, unavailable)
extension TLSHandler: Sendable {}
