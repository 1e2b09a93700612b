import Client
import NIOCore
import NIOHTTP1
import ProxyRouting
import Replication
import S3Proxy

/// One S3 request and its answer. It carries out the steps of an `S3Delivery`, and moves the bytes.
final class S3Transfer: NodeLinkDelegate {
    /// The request on one link.
    private final class Attempt {
        let link: S3Link
        /// False while it only asks for a lane.
        let carriesRequest: Bool
        var scanner: AnswerScanner
        var unsentHead: ByteBuffer?
        /// The node has yet to ask for the body.
        var awaitsPermission: Bool
        var isSending = false
        var answer: AnswerHead?
        /// The answer's body so far. Nil once the answer goes to the client as it comes.
        var heldBody: ByteBuffer? = ByteBuffer()

        init(on link: S3Link, _ request: HTTPRequestHead, _ note: ProxyNote, signedAs file: ProxyFile) {
            let head = note == .open ? HTTPRequestHead(openingLaneAt: request.bucketAddress) : request
            self.link = link
            self.carriesRequest = note != .open
            self.scanner = AnswerScanner(isForHead: head.method == .HEAD)
            self.unsentHead = head.encoded(with: note, signedAs: file)
            self.awaitsPermission = head.awaitsPermission
        }
    }

    /// An answer that is no download is held until it is complete, so that another node can give it instead. Listings are smaller.
    private static let maxHeldBytes: UInt64 = 8 << 20

    let request: HTTPRequestHead
    let body: KeptBody
    private let proxy: ProxyServer
    private let address: BucketAddress
    /// Nil once the transfer is over.
    private var client: S3ClientConnection?
    private var delivery: S3Delivery<HostPort>
    private var attempt: Attempt?
    private var lastNode: HostPort?
    /// Of the answer whose head the client has.
    private var owedBytes: UInt64 = 0

    init(_ request: HTTPRequestHead, from client: S3ClientConnection, of proxy: ProxyServer) {
        let address = request.bucketAddress
        let isLarge = request.announcesLargeBody
        self.request = request
        self.body = KeptBody(isChunked: request.isChunked, isLarge: isLarge, budget: proxy.s3.budget)
        self.proxy = proxy
        self.address = address
        self.client = client
        // A large body cannot be sent again if an old lane turns out to be stale.
        let lane = request.isChange && !isLarge ? proxy.s3.lanes.take(for: address) : nil
        self.delivery = S3Delivery(request.isChange ? .change(address, lane) : .read)
    }

    // MARK: From the client

    func take(_ piece: ByteBuffer) {
        self.body.append(piece)
        if self.attempt?.link.isConnected == true { self.delivery.noteProgress() }
    }

    /// Does whatever can be done now.
    func proceed() {
        let nodes = self.proxy.nodes
        while self.client != nil, self.attempt == nil {
            switch self.delivery.next(now: .current, choose: self.node(after:), isWell: nodes.choice.isWell) {
            case .send(let note, let node): self.beginAttempt(with: note, at: node)
            case .wait: return
            case .giveUp(let ending): return self.finish { $0.giveUp(ending) }
            }
        }
        self.sendMore()
        self.client?.reviewReading()
    }

    func tick(now: Instant) {
        guard let link = self.attempt?.link else { return self.proceed() }
        let (choice, node) = (self.proxy.nodes.choice, link.destination.node)
        if choice.shouldLeave(node) || self.delivery.isOverdue(now: now) && !choice.isWell(node) {
            self.linkEnded(wasConnected: link.isConnected)
        }
    }

    func clientHasRoom() { self.attempt?.link.setReading(true) }

    /// The client has gone.
    func abandon() { self.finish { _ in } }

    // MARK: To the node

    private func node(after last: HostPort?) -> HostPort {
        let nodes = self.proxy.nodes
        let bucket = self.address.names.first { nodes.leader(of: $0) != nil }
        return nodes.destination(for: .s3, space: bucket, after: last)?.node ?? nodes.choice.node(after: last)
    }

    private func beginAttempt(with note: ProxyNote, at node: HostPort) {
        let nodes = self.proxy.nodes
        guard let address = nodes.address(of: node, for: .s3) else {
            return self.delivery.linkEnded(wasConnected: false, now: .current)
        }
        if let lastNode = exchange(&self.lastNode, with: node), lastNode != node { self.proxy.noteMove() }
        let link = self.proxy.s3.links.take(to: Destination(node: node, address: address), of: nodes, for: self)
        self.attempt = Attempt(on: link, self.request, note, signedAs: nodes.access.file)
        self.body.rewind()
    }

    private func sendMore() {
        guard let attempt, !attempt.isSending else { return }
        let sendsBody = attempt.carriesRequest && !attempt.awaitsPermission
        let pieces = [attempt.unsentHead.take(), sendsBody ? self.body.nextPiece() : nil].compactMap { $0 }
        guard !pieces.isEmpty else { return }
        if !self.body.isWhole { self.delivery.dropBody() }
        attempt.isSending = true
        attempt.link.send(pieces) { [weak self, weak attempt] in
            attempt?.isSending = false
            self?.proceed()
        }
    }

    // MARK: From the node

    func received(_ bytes: ByteBuffer) {
        guard let attempt else { return }
        var rest = bytes
        while rest.readableBytes > 0, self.attempt === attempt {
            guard let (part, count) = rest.withUnsafeReadableBytes({ try? attempt.scanner.scan($0) }),
                let piece = rest.readSlice(length: count)
            else { return self.linkEnded(wasConnected: true) }
            switch part {
            case .proceed: self.permitBody(in: attempt)
            case .head(let head): self.take(head, in: attempt)
            case .body: self.take(piece, in: attempt)
            case nil: break
            }
            if attempt.scanner.isAtEnd, self.attempt === attempt {
                self.complete(attempt, isLinkClean: rest.readableBytes == 0)
            }
        }
        self.client?.flush()
        if self.client?.hasRoom == false { self.attempt?.link.setReading(false) }
        self.proceed()
    }

    func linkEnded(wasConnected: Bool) {
        self.attempt.take()?.link.close()
        self.delivery.linkEnded(wasConnected: wasConnected, now: .current)
        self.proceed()
    }

    func linkHasRoom() {}

    private func permitBody(in attempt: Attempt) {
        attempt.awaitsPermission = false
        self.client?.permitBody()
    }

    private func take(_ head: AnswerHead, in attempt: Attempt) {
        attempt.answer = head
        let length = attempt.scanner.missingBytes ?? 0
        guard head.isOfDownload || length > Self.maxHeldBytes else { return }
        attempt.heldBody = nil
        if !self.accept(head, length: length) { self.attempt.take()?.link.close() }
    }

    private func take(_ piece: ByteBuffer, in attempt: Attempt) {
        guard attempt.heldBody == nil else {
            attempt.heldBody?.writeImmutableBuffer(piece)
            return
        }
        self.pass(piece)
    }

    private func complete(_ attempt: Attempt, isLinkClean: Bool) {
        guard let head = attempt.answer else { return }
        self.attempt = nil
        if isLinkClean, !head.closesConnection, !attempt.carriesRequest || self.body.isSent {
            self.proxy.s3.links.giveBack(attempt.link, now: .current)
        } else {
            attempt.link.close()
        }
        if let heldBody = attempt.heldBody {
            guard self.accept(head, length: UInt64(heldBody.readableBytes)) else { return }
            self.pass(heldBody)
        }
        self.finish { $0.endAnswer() }
    }

    /// - Returns: whether the answer's body goes to the client.
    private func accept(_ head: AnswerHead, length: UInt64) -> Bool {
        if head.note == .stale { self.proxy.s3.lanes.forgetLanes(for: self.address) }
        switch self.delivery.answered(head.note, now: .current) {
        case .discard: return false
        case .pass:
            self.owedBytes = length
            self.client?.beginAnswer(head)
            return true
        case .passBody:
            if length != self.owedBytes { self.finish { $0.giveUp(.cutOff) } }
            return length == self.owedBytes
        }
    }

    private func pass(_ piece: ByteBuffer) {
        guard piece.readableBytes > 0 else { return }
        self.owedBytes -= UInt64(piece.readableBytes)
        self.delivery.passed(bytes: piece.readableBytes)
        self.client?.write(piece)
    }

    private func finish(_ tell: (S3ClientConnection) -> Void) {
        guard let client = self.client.take() else { return }
        self.attempt.take()?.link.close()
        if let lane = self.delivery.lane { self.proxy.s3.lanes.giveBack(lane) }
        tell(client)
    }
}
