import Platform
import PostgresFailover
import PostgresRelay
import Replication
import Synchronization

/// A `Relay` that the `GateLoop` runs while the connection's own thread sleeps. Its `onReply` sees bytes when they are released.
final class GatedRelay: @unchecked Sendable {
    // @unchecked: its own thread uses only `sleep`, and the loop all the rest.

    private struct Chunk {
        let ticket: ReplyQueue.Ticket
        let heldSince: Instant
        var bytes: [UInt8]
    }

    /// The server is read on while earlier bytes are held, up to these limits. So a round releases more than one buffer.
    private static let maxHeldBytes = 2 << 20
    private static let maxChunks = 256
    /// A shorter chunk takes further bytes of its ticket.
    private static let smallBytes = 32 << 10

    let relay: Relay
    /// Nil for a standby's stream, which is never held.
    private let filter: SessionFilter?
    private let attention = Signal()
    private let hasEnded = Atomic(false)

    private var requests: [UInt8] = []
    private var replies: [UInt8] = []
    private var held: [Chunk] = []
    private var heldBytes = 0
    /// Since when the server has sent nothing in answer to a request.
    private(set) var askedAt: Instant?
    /// `requests` waits for the connection's own thread.
    private var awaitsPassage = false
    /// A server that has closed its socket may have sent an error before, which the client is still to get.
    private var serverReads = true
    private var serverWrites = true
    private var watched = (client: Poller.Interest.nothing, server: Poller.Interest.nothing)

    init(_ relay: Relay, filter: SessionFilter?) {
        self.relay = relay
        self.filter = filter
    }

    /// On the connection's own thread, which does for the loop what may block. Returns when the relay has ended.
    func sleep(resume: () -> Void) {
        while true {
            self.attention.wait()
            guard !self.isEnded else { return }
            self.filter?.awaitPassage()
            resume()
        }
    }

    // MARK: On the loop

    var isSession: Bool { self.filter != nil }
    var isEnded: Bool { self.hasEnded.load(ordering: .acquiring) }
    var isHolding: Bool { !self.held.isEmpty }
    var heldSince: Instant? { self.held.first?.heldSince }

    /// See `Relay.isDone`.
    var isDone: Bool {
        !self.isHolding && !self.awaitsPassage && !self.relay.client.hasUnsent && !self.relay.server.hasUnsent
            && self.relay.isDone()
    }

    /// Requests have been put back, of which no socket tells.
    var hasUnreadRequests: Bool { self.relay.client.hasUnread && self.takesRequests }

    func holds(_ tickets: Range<ReplyQueue.Ticket>) -> Bool { self.held.contains { tickets.contains($0.ticket) } }

    /// Passes or holds what can be had without waiting. This and the next two throw if the relay has to end.
    ///
    /// - Parameter ready: the socket that the poller has reported, if any.
    func advance(ready: Int32?, _ queue: inout ReplyQueue, now: Instant) throws {
        let client = self.relay.client
        let server = self.relay.server
        if client.hasUnsent { try client.flush() }
        if server.hasUnsent, self.serverReads, (try? server.flush()) == nil { self.serverReads = false }
        if self.takesReplies, ready == server.socket || server.hasUnread { try self.takeReplies(&queue, now: now) }
        if self.takesRequests, ready == client.socket || client.hasUnread {
            try self.takeRequests()
            if self.isSession, !self.requests.isEmpty { self.askedAt = self.askedAt ?? now }
        }
    }

    func resume() throws {
        self.awaitsPassage = false
        try self.passRequests()
    }

    func release(through ticket: ReplyQueue.Ticket) throws {
        while self.held.first?.ticket ?? .max <= ticket {
            self.replies = self.held.removeFirst().bytes
            self.heldBytes -= self.replies.count
            try self.passReplies()
        }
        if self.hasUnreadRequests { try self.takeRequests() }
    }

    /// After any of those. Throws if nothing is left to pass.
    func watch(with poller: Poller) throws {
        guard self.serverWrites || self.isHolding || self.relay.client.hasUnsent else {
            throw Failure("the server has closed the connection")
        }
        try self.watch(
            client: Poller.Interest(reads: self.takesRequests, writes: self.relay.client.hasUnsent),
            server: Poller.Interest(reads: self.takesReplies, writes: self.serverReads && self.relay.server.hasUnsent),
            with: poller)
    }

    func end(in poller: Poller) {
        try? self.watch(client: .nothing, server: .nothing, with: poller)
        self.held = []
        self.hasEnded.store(true, ordering: .releasing)
        self.attention.raise()
    }

    private func watch(client: Poller.Interest, server: Poller.Interest, with poller: Poller) throws {
        try poller.change(self.relay.client.socket, from: self.watched.client, to: client)
        self.watched.client = client
        try poller.change(self.relay.server.socket, from: self.watched.server, to: server)
        self.watched.server = server
    }

    // MARK: Requests

    private var takesRequests: Bool {
        self.serverReads && !self.relay.server.hasUnsent && !self.awaitsPassage && !self.relay.holdsRequests()
    }

    private func takeRequests() throws {
        try self.relay.client.receive(into: &self.requests)
        guard !self.requests.isEmpty else { return }
        guard self.filter?.isPassable == false else { return try self.passRequests() }
        self.awaitsPassage = true
        self.attention.raise()
    }

    private func passRequests() throws {
        try self.expectToBeWanted()
        try self.relay.onRequest(&self.requests)
        try self.filter?.clientSent(&self.requests)
        if (try? self.relay.server.send(self.requests)) == nil { self.serverReads = false }
    }

    // MARK: Replies

    private var takesReplies: Bool {
        self.serverWrites && !self.relay.client.hasUnsent && self.heldBytes < Self.maxHeldBytes
            && self.held.count < Self.maxChunks
    }

    private func takeReplies(_ queue: inout ReplyQueue, now: Instant) throws {
        do { try self.relay.server.receive(into: &self.replies) } catch {
            self.serverReads = false
            self.serverWrites = false
            return
        }
        self.askedAt = nil
        try self.filter?.serverSent(&self.replies)
        guard !self.replies.isEmpty else { return }
        // Bytes that need not wait still stay behind those that do.
        let mustHold = try self.filter?.mustHold(self.replies) ?? false
        guard let ticket = mustHold ? queue.hold() : self.held.last?.ticket else { return try self.passReplies() }
        self.heldBytes += self.replies.count
        if let last = self.held.indices.last, self.held[last].ticket == ticket,
            self.held[last].bytes.count < Self.smallBytes
        {
            self.held[last].bytes += self.replies
        } else {
            self.held.append(Chunk(ticket: ticket, heldSince: now, bytes: self.replies))
            self.replies = []
        }
    }

    private func passReplies() throws {
        try self.expectToBeWanted()
        try self.relay.onReply(&self.replies)
        try self.relay.client.send(self.replies)
    }

    private func expectToBeWanted() throws {
        guard self.relay.isWanted() else { throw Failure("the connection is no longer wanted") }
    }
}
