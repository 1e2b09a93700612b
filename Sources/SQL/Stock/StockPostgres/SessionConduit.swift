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
/// handover it brings the session to rest, and has it moved.
final class SessionConduit {
    typealias Backend = ClientSession.Backend

    let missedCancel = MissedCancel()
    private let session: ClientSession
    private let wire: Wire
    private let source: RequestSource
    private var trail = SessionTrail()
    private var presence: ClientPresence
    /// Of the latest request, and of the one before.
    private var arrival = (latest: Instant.now, previous: Instant.now)
    /// Set once the server's handover is known: until when an open transaction may go on.
    private var handoverDeadline: Instant?
    /// The new server's settings. They wait for a reply, because some pools take bytes on an idle connection for its end.
    private var reports: [UInt8] = []
    /// Why the session was ended at a request of its own, after it had moved.
    private var refusal: String?

    private var client: RoutedClient { self.session.client }
    private var space: PostgresSpace { self.session.space }
    /// A stream is one endless request.
    private var monitor: NodeMonitor? { self.session.isStream ? nil : self.space.node.context.configuration.monitor }

    init(_ session: ClientSession, on wire: Wire, greeting: [PostgresMessage]) {
        self.session = session
        self.wire = wire
        self.source = RequestSource(.postgres, space: session.space.name)
        self.presence = ClientPresence(session.client, greeting: greeting)
    }

    /// Returns the last message for the client.
    ///
    /// - Parameter onMove: gets nil when the session leaves a server, and then the new one.
    func run(with backend: inout Backend, onMove: (Backend?) -> Void) -> PostgresMessage? {
        while self.relayUntilHandover(to: backend) {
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
        backend.seat?.leave()
        self.measureEnd()
        return self.trail.conversation.farewell(
            because: self.reasonForEnd(backend), mayCommit: !backend.isStandby && !self.session.isStream)
    }

    /// Returns whether the session has come to rest for a handover. Otherwise it has ended.
    private func relayUntilHandover(to backend: Backend) -> Bool {
        self.handoverDeadline = nil
        var hasRested = false
        var relay = Relay(client: self.wire, server: backend.wire) { self.isWanted(backend) }
        relay.onRequest = { try self.clientSent(&$0) }
        relay.onReply = { try self.serverSent(&$0, isStandby: backend.isStandby) }
        relay.holdsRequests = { self.handoverDeadline != nil && self.trail.mayHoldRequests }
        relay.isDone = {
            hasRested = self.handoverDeadline != nil && self.trail.isAtRest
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
        if self.trail.conversation.isIdle { self.arrival = (.now, self.arrival.latest) }
        let count: Int
        do {
            count = try self.trail.clientSent(bytes, stopsAfterRequest: self.handoverDeadline != nil)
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
        let (latest, previous) = self.arrival
        self.monitor?.record(self.source, since: latest.nanoseconds, hasFailed: self.trail.conversation.hasFailed)
        // The pause may have been this node's, with the request waiting in its socket.
        let isAfterPause = latest - previous >= ServiceInterruption.threshold / 2
        if !isStandby { self.session.measure(since: latest, hasFailed: false, isAfterPause: isAfterPause) }
    }

    private func isWanted(_ backend: Backend) -> Bool {
        guard self.client.hasRights(), !self.presence.isOver(server: backend.wire, now: .now) else { return false }
        return self.space.shared.quietly { self.isRight(backend, $0) }
    }

    private func isRight(_ backend: Backend, _ shared: PostgresSpace.Shared) -> Bool {
        guard shared.record.term == backend.record.term, !shared.isEnded else { return false }
        if backend.isStandby, backend.node == self.space.node.me { return true }
        guard !shared.view.isCutOff, !shared.view.lost.contains(backend.node) else { return false }
        if self.session.isStream {
            return shared.record.specification?.decodes == true && shared.record.successor == nil
        }
        guard !backend.isStandby, shared.record.successor != nil else { return true }
        let deadline = self.handoverDeadline ?? .now + shared.record.sessionPolicy.handoverWait
        self.handoverDeadline = deadline
        return self.trail.isAtRest || .now < deadline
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
