import Catalog
import Locking
import Node
import PostgresFailover
import PostgresRelay
import Replication

/// The one thread of a `CommitGate`. It relays all of the primary's sessions and standbys, and asks the `ReplyQueue`'s
/// questions. The sessions share this thread, however many they are.
///
/// With a thread for each session, a reply cost three switches between threads. Here one turn serves all sockets that
/// are ready, and a standby's acknowledgement releases replies on the thread that reads it. Nothing in a turn blocks.
final class GateLoop: @unchecked Sendable {
    // @unchecked: it is handed to its thread, and then used by no other.

    /// A thread that waits as a reply would. It is told how far the primary had flushed.
    typealias Waiter = Locked<Result<LSN, Failure>?>

    enum Message: Sendable {
        case adopt(GatedRelay)
        case resume(GatedRelay)
        case hold(Waiter)
        case term(isConfirmed: Bool)
        /// The gate or the record has changed.
        case look
    }

    private struct Hold {
        let waiter: Waiter
        let ticket: ReplyQueue.Ticket
        let since: Instant
    }

    /// Between looks at what no socket reports: within a second of a client's last bytes, and otherwise.
    private static let lookInterval = (busy: Nanoseconds.milliseconds(25), idle: Nanoseconds.milliseconds(250))
    /// Its bytes fill a packet, even with jumbo frames.
    private static let linkTest = (after: Nanoseconds.milliseconds(300), interval: Nanoseconds.seconds(2), bytes: 9000)

    private let gate: CommitGate
    private let space: PostgresSpace
    private let inbox: Inbox<Message>
    private let poller: Poller
    /// Nil once the gate has closed.
    private var flushQuery: FlushQuery?
    private var queue = ReplyQueue()
    /// By both their sockets.
    private var relays: [Int32: GatedRelay] = [:]
    private var holding: [GatedRelay] = []
    private var holds: [Hold] = []
    private var now = Instant.now
    private var lookedAt = Instant.now
    private var activeAt = Instant.now
    private var linkTestDue = Instant.now

    init(_ gate: CommitGate, _ space: PostgresSpace, _ inbox: Inbox<Message>, _ session: AdminSession) throws {
        let flushQuery = try FlushQuery(session)
        self.gate = gate
        self.space = space
        self.inbox = inbox
        self.poller = try Poller()
        self.flushQuery = flushQuery
        for socket in [inbox.descriptor, flushQuery.socket] {
            try self.poller.change(socket, from: .nothing, to: .reading)
        }
    }

    /// Until the gate has closed, and the standbys have had the last WAL.
    func run() {
        self.inbox.open()
        var messages: [Message] = []
        while self.flushQuery != nil || !self.relays.isEmpty || !self.inbox.close() {
            let isBusy = self.isAwaited || self.now - self.activeAt < .seconds(1)
            let interval = isBusy ? Self.lookInterval.busy : Self.lookInterval.idle
            let count = self.poller.wait(atMost: self.inbox.fallAsleep() ? interval : 0)
            self.inbox.take(into: &messages)
            self.now = .now
            for index in 0..<count { self.serve(self.poller[index]) }
            for message in messages { self.take(message) }
            messages.removeAll(keepingCapacity: true)
            if self.isAwaited {
                self.ask()
                self.release()
            }
            if self.now - self.lookedAt >= Self.lookInterval.busy { self.look() }
        }
    }

    private var isAwaited: Bool { !self.holding.isEmpty || !self.holds.isEmpty }

    private func serve(_ socket: Int32) {
        if let relay = self.relays[socket] {
            self.step(relay) { try relay.advance(ready: socket, &self.queue, now: self.now) }
        } else if socket == self.inbox.descriptor {
            self.inbox.silence()
        } else if let flushQuery, socket == flushQuery.socket {
            do { if let lsn = try flushQuery.answer() { self.queue.primaryFlushed(lsn) } } catch { self.closeGate() }
        }
    }

    private func take(_ message: Message) {
        switch message {
        case .adopt(let relay):
            guard self.flushQuery != nil || !relay.isSession else { return relay.end(in: self.poller) }
            self.relays[relay.relay.client.socket] = relay
            self.relays[relay.relay.server.socket] = relay
            self.step(relay) { try relay.advance(ready: nil, &self.queue, now: self.now) }
        case .resume(let relay): self.step(relay, relay.resume)
        case .hold(let waiter):
            guard self.flushQuery != nil else { return waiter.change { $0 = .failure(CommitGate.closed) } }
            self.holds.append(Hold(waiter: waiter, ticket: self.queue.hold(), since: self.now))
        case .term(isConfirmed: true): self.queue.termConfirmed()
        case .term(isConfirmed: false):
            let tickets = self.queue.termUnconfirmed()
            for relay in self.holding where relay.holds(tickets) { self.end(relay) }
            self.answerHolds(.failure(Failure("the term was not confirmed"))) { tickets.contains($0.ticket) }
        case .look: self.look()
        }
    }

    // MARK: Relays

    private func step(_ relay: GatedRelay, _ body: () throws -> Void) {
        guard !relay.isEnded else { return }
        let wasHolding = relay.isHolding
        do {
            try body()
            try relay.watch(with: self.poller)
        } catch { return self.end(relay) }
        guard !relay.isDone else { return self.end(relay) }
        if relay.isSession { self.activeAt = self.now }
        if relay.isHolding, !wasHolding { self.holding.append(relay) }
    }

    private func end(_ relay: GatedRelay) {
        guard !relay.isEnded else { return }
        self.relays[relay.relay.client.socket] = nil
        self.relays[relay.relay.server.socket] = nil
        if relay.isHolding { self.holding.removeAll { $0 === relay } }
        relay.end(in: self.poller)
    }

    // MARK: Held replies

    private func ask() {
        if self.queue.asksForTerm() { self.confirmTerm() }
        if self.queue.asksForPosition() { self.askForPosition() }
    }

    private func askForPosition() {
        do { try self.flushQuery?.ask() } catch { self.closeGate() }
    }

    private func confirmTerm() {
        self.space.node.onCoreLoop { [inbox, group = self.space.group, term = self.gate.term] service in
            service.host.gateway.read([], in: group) { answer in
                let isConfirmed = answer.bytes == FailoverMachine.reply(forTerm: term)
                guard let bell = service.bell(of: group, term: term) else { return }
                inbox.post(.term(isConfirmed: isConfirmed), ringing: bell)
            }
        }
    }

    private func release() {
        guard self.queue.awaited != nil else { return }
        let before = self.queue.released
        self.gate.release(&self.queue)
        let released = self.queue.released
        guard released > before else { return }
        for relay in self.holding { self.step(relay) { try relay.release(through: released) } }
        self.holding.removeAll { !$0.isHolding }
        self.answerHolds(.success(self.queue.releasedAt)) { $0.ticket <= released }
    }

    private func answerHolds(_ outcome: Result<LSN, Failure>, where isMeant: (Hold) -> Bool) {
        guard !self.holds.isEmpty else { return }
        self.holds.removeAll { hold in
            guard isMeant(hold) else { return false }
            hold.waiter.change { $0 = outcome }
            return true
        }
    }

    // MARK: What no socket reports

    private func look() {
        self.lookedAt = self.now
        let workTime = self.space.workTime
        let silence = self.gate.measureSilence(workTime: workTime)
        if self.flushQuery?.wasRefused == true { self.askForPosition() }
        if let flushQuery, flushQuery.isOverdue(now: workTime) || !self.gate.isOpen { self.closeGate() }
        for (socket, relay) in self.relays where socket == relay.relay.client.socket {
            guard !relay.isEnded else { continue }
            if !relay.relay.isWanted() || relay.isDone {
                self.end(relay)
            } else if relay.hasUnreadRequests {
                self.step(relay) { try relay.advance(ready: nil, &self.queue, now: self.now) }
            }
        }
        self.measureWaits()
        guard let awaited = self.queue.allAwaited else { return }
        let oldest = (self.holding.compactMap(\.heldSince) + self.holds.map(\.since)).min() ?? self.now
        if self.now - oldest >= Self.lookInterval.busy { self.gate.readBacklog(for: awaited) }
        if min(self.now - oldest, silence) >= Self.linkTest.after { self.testLinks() }
        func isInVain(since: Instant) -> Bool {
            self.now - since >= CommitGate.timeout && self.gate.givesUp(on: awaited.lowerBound)
        }
        for relay in self.holding where relay.heldSince.map(isInVain) == true { self.end(relay) }
        self.answerHolds(.failure(CommitGate.stalled)) { isInVain(since: $0.since) }
    }

    /// A link that loses only large packets stops the WAL, but not the small messages by which the nodes judge each other. So
    /// this sends a large one the same way: a command that means nothing. If that is lost too, this node is soon replaced.
    private func testLinks() {
        guard self.now >= self.linkTestDue else { return }
        self.linkTestDue = self.now + Self.linkTest.interval
        self.space.node.onCoreLoop { [group = self.space.group] service in
            service.host.gateway.write([UInt8](repeating: UInt8(ascii: " "), count: Self.linkTest.bytes), to: group) {
                _ in
            }
        }
    }

    /// A statement may be slow by itself. It waits for the service only while its reply is held, or the probe is stuck too.
    private func measureWaits() {
        var since = self.holding.compactMap(\.heldSince)
        if let probe = self.space.shared.quietly({ $0.probe }), self.now - probe.began >= ServiceInterruption.threshold
        {
            since += self.relays.values.compactMap(\.askedAt).map { max($0, probe.lastSuccess) }
        }
        guard let oldest = since.min(), self.now - oldest >= ServiceMeter.slightWait else { return }
        self.space.node.onCoreLoop { [group = self.space.group] in $0.host.noteWaiting(for: group, since: oldest) }
    }

    private func closeGate() {
        guard let flushQuery = self.flushQuery.take() else { return }
        try? self.poller.change(flushQuery.socket, from: .reading, to: .nothing)
        self.gate.close()
        for relay in self.relays.values where relay.isSession { self.end(relay) }
        self.answerHolds(.failure(CommitGate.closed)) { _ in true }
    }
}
