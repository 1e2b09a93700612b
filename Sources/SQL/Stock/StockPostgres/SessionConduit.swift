import Catalog
import Glibc
import Locking
import Node
import PostgresFailover
import PostgresMessages
import PostgresRelay
import Replication
import Telemetry

/// Relays a client's session at the node that it has connected to, until its server is no longer the right one. At a planned
/// handover it brings the session to rest, and has it moved. A proxy's session is recalled instead, also when this node stops.
final class SessionConduit {
    typealias Backend = ClientSession.Backend

    let missedCancel = MissedCancel()
    private let session: ClientSession
    private let wire: Wire
    private let source: RequestSource
    private let proxied: ProxiedSession?
    private var trail = SessionTrail()
    private var presence: ClientPresence
    /// Of the latest request, and of the one before.
    private var arrival = (latest: Instant.now, previous: Instant.now)
    /// Set once the server's handover is known: until when an open transaction may go on.
    private var handoverDeadline: Instant?
    /// The new server's settings. They wait for a reply, because some pools take bytes on an idle connection for its end.
    private var reports: [UInt8] = []
    /// Why the session was ended at a request of its own after it had moved, or could not be resumed.
    private var refusal: String?

    private var client: RoutedClient { self.session.client }
    private var space: PostgresSpace { self.session.space }
    /// A stream is one endless request.
    private var monitor: NodeMonitor? { self.session.isStream ? nil : self.space.node.context.configuration.monitor }

    init(_ session: ClientSession, on wire: Wire, at backend: Backend) {
        self.session = session
        self.wire = wire
        self.source = RequestSource(.postgres, space: session.space.name)
        self.presence = ClientPresence(session.client, greeting: backend.greeting)
        self.proxied = session.client.proxy.map { _ in ProxiedSession(session, on: wire, term: backend.record.term) }
    }

    /// Returns the last message for the client.
    ///
    /// - Parameter onMove: gets nil when the session leaves a server, and then the new one.
    func run(with backend: inout Backend, onMove: (Backend?) -> Void) -> PostgresMessage? {
        if let proxied { self.serve(proxied, at: backend) } else { self.serveAndMove(&backend, onMove: onMove) }
        backend.seat?.leave()
        self.measureEnd()
        if let proxy = self.client.proxy, !proxy.isDismissed(), self.refusal == nil { return nil }
        return self.trail.conversation.farewell(
            because: self.reasonForEnd(backend), mayCommit: !backend.isStandby && !self.session.isStream)
    }

    private func serve(_ proxied: ProxiedSession, at backend: Backend) {
        do {
            while self.relayUntilRest(at: backend) { try proxied.answerRequest(at: backend, &self.trail) }
        } catch {
            self.refusal = (error as? ProxiedSession.Refusal)?.reason
        }
    }

    private func serveAndMove(_ backend: inout Backend, onMove: (Backend?) -> Void) {
        while self.relayUntilRest(at: backend) {
            self.handoverDeadline = nil
            onMove(nil)
            let move = SessionMove(of: self.session, on: self.wire, trail: self.trail)
            guard let arrival = try? move.run(from: backend) else { break }
            backend = arrival.backend
            self.reports = arrival.reports
            self.trail.moved(with: arrival.state)
            onMove(backend)
            // A server ignores a cancel that comes before it has begun the request, so passing both on would be a race.
            if self.missedCancel.take(), self.hasUnreadRequest {
                self.refusal = "its request was cancelled while the primary changed"
                break
            }
        }
    }

    /// For a handover, or for a request of its proxy.
    private var isWantedAtRest: Bool { self.proxied.map { $0.request != nil } ?? (self.handoverDeadline != nil) }

    /// Returns whether the session has come to rest because it `isWantedAtRest`. Otherwise it has ended.
    private func relayUntilRest(at backend: Backend) -> Bool {
        var hasRested = false
        var relay = Relay(client: self.wire, server: backend.wire) { self.isWanted(backend) }
        relay.onRequest = { try self.clientSent(&$0) }
        relay.onReply = { try self.serverSent(&$0, isStandby: backend.isStandby) }
        relay.holdsRequests = { self.isWantedAtRest && self.trail.mayHoldRequests }
        relay.isDone = {
            hasRested = self.isWantedAtRest && self.trail.isAtRest
            return hasRested
        }
        if let seat = backend.seat {
            seat.run(relay)
        } else {
            let alarm = self.space.handovers.alarm(for: backend.record.term)
            relay.alarm = alarm?.descriptor ?? -1
            withExtendedLifetime(alarm) { relay.run() }
        }
        return hasRested
    }

    private func clientSent(_ bytes: inout [UInt8]) throws {
        try self.proxied?.proxySent(&bytes, self.trail.conversation)
        guard !bytes.isEmpty else { return }
        if self.trail.conversation.isIdle { self.arrival = (.now, self.arrival.latest) }
        let count: Int
        do {
            count = try self.trail.clientSent(bytes, stopsAfterRequest: self.isWantedAtRest)
        } catch let error as SessionTrail.OutdatedStatement {
            self.refusal = "its prepared statement was outdated when the primary changed"
            throw error
        }
        if count < bytes.count {
            self.wire.putBack(bytes[count...])
            bytes.removeLast(bytes.count - count)
        }
        try self.presence.clientSent(bytes)
    }

    private func serverSent(_ bytes: inout [UInt8], isStandby: Bool) throws {
        let wasIdle = self.trail.conversation.isIdle
        try self.trail.serverSent(bytes)
        if !self.reports.isEmpty { bytes = exchange(&self.reports, with: []) + bytes }
        guard self.trail.conversation.isIdle, !wasIdle else { return }
        self.proxied?.serverReplied()
        let (latest, previous) = self.arrival
        self.monitor?.record(self.source, since: latest.nanoseconds, hasFailed: self.trail.conversation.hasFailed)
        // The pause may have been this node's, with the request waiting in its socket.
        let isAfterPause = latest - previous >= ServiceInterruption.threshold / 2
        if !isStandby { self.session.measure(since: latest, hasFailed: false, isAfterPause: isAfterPause) }
    }

    private func isWanted(_ backend: Backend) -> Bool {
        guard self.client.hasRights(), !self.presence.isOver(server: backend.wire, now: .now) else { return false }
        let isRight = self.space.shared.quietly { self.isRight(backend, $0) }
        if self.handoverDeadline != nil { self.proxied?.recall(self.trail.conversation) }
        return isRight
    }

    private func isRight(_ backend: Backend, _ shared: PostgresSpace.Shared) -> Bool {
        guard shared.record.term == backend.record.term, !shared.isEnded else { return false }
        let isOwnStandby = backend.isStandby && backend.node == self.space.node.me
        guard isOwnStandby || !shared.view.isCutOff && !shared.view.lost.contains(backend.node) else { return false }
        if self.session.isStream {
            return shared.record.specification?.decodes == true && shared.record.successor == nil
        }
        guard self.hasToLeave(backend, shared) else { return true }
        let deadline = self.handoverDeadline ?? .now + shared.record.sessionPolicy.handoverWait
        self.handoverDeadline = deadline
        return self.trail.isAtRest || .now < deadline
    }

    /// If a stopping node's primary is about to hand over, a proxy's session waits for that, so that it moves only once.
    private func hasToLeave(_ backend: Backend, _ shared: PostgresSpace.Shared) -> Bool {
        if !backend.isStandby, shared.record.successor != nil { return true }
        guard self.proxied != nil, shared.isStopping else { return false }
        return backend.isStandby || !shared.canHandOver(from: self.space.node.me)
    }

    private func measureEnd() {
        if !self.trail.conversation.isIdle {
            self.monitor?.record(self.source, since: self.arrival.latest.nanoseconds, hasFailed: true)
            self.session.measure(since: self.arrival.latest, hasFailed: true)
        } else if self.hasUnreadRequest {
            self.session.measure(since: .now, hasFailed: true)
        }
    }

    private var hasUnreadRequest: Bool {
        var byte: UInt8 = 0
        return self.wire.hasUnread || recv(self.wire.socket, &byte, 1, Int32(MSG_PEEK | MSG_DONTWAIT)) > 0
    }

    private func reasonForEnd(_ backend: Backend) -> String {
        if self.space.shared.value.isDropped { return "the database was dropped" }
        if let reason = self.client.reasonForEnd(on: self.wire) { return reason }
        if let refusal { return refusal }
        return backend.isStandby
            ? "the primary has changed, or the standby has stopped" : "the primary has changed or cannot commit"
    }
}
