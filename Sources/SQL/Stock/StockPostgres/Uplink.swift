import Glibc
import Locking
import NIOCore
import Node
import Platform
import PostgresAccess
import PostgresFailover
import PostgresMessages
import PostgresRelay
import Replication

/// A Unix socket through which this copy's server or tools reach the primary of one term, and no other.
final class Uplink: Sendable {
    private static let port = 1
    /// A clone takes a turn on its link after so many bytes. It goes on without one before the primary would give it up.
    private static let turnBytes: Int = 256 << 10
    private static let longestWait: Nanoseconds = .seconds(5)
    private static let noticeInterval = Nanoseconds.milliseconds(500)

    let term: Int
    let purpose: TunnelRequest.Purpose
    let connectionString: String
    private let isPaced: Bool
    private let listener: Int32
    private let state = Locked((isOpen: true, progress: StandbyProgress()))

    init(_ space: PostgresSpace, _ purpose: TunnelRequest.Purpose, _ record: FailoverRecord, isPaced: Bool = false)
        throws
    {
        let path = "\(space.directory.path)/.s.PGSQL.\(Self.port)"
        unlink(path)
        let listener = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        self.term = record.term
        self.purpose = purpose
        self.isPaced = isPaced
        self.listener = listener
        self.connectionString =
            "host=\(ChildProcess.home) port=\(Self.port) dbname=postgres user=\(Role.superuser) "
            + "application_name=node\(space.node.me)"
        let isBound = try Wire.withAddress(in: space.directory.path, port: Self.port) { address in
            address.withSockAddr { bind(listener, $0, socklen_t($1)) } == 0
        }
        guard isBound, chown(path, ChildProcess.user.id, ChildProcess.user.group) == 0, listen(listener, 8) == 0,
            startThread(stackBytes: 1 << 20, { self.accept(space, record) })
        else { throw Failure(call: "listen on \(path)") }
    }

    deinit { Glibc.close(self.listener) }

    var progress: StandbyProgress { self.state.value.progress }

    func close() {
        self.state.change { $0.isOpen = false }
        shutdown(self.listener, Int32(SHUT_RDWR))
    }

    private func accept(_ space: PostgresSpace, _ record: FailoverRecord) {
        while self.state.value.isOpen {
            let socket = Glibc.accept(self.listener, nil, nil)
            if socket >= 0,
                startThread(stackBytes: 1 << 20, { self.relay(Wire(socket: socket), space, record) })
            {
                continue
            }
            Glibc.close(socket)
            self.pause()
        }
    }

    private func relay(_ client: Wire, _ space: PostgresSpace, _ record: FailoverRecord) {
        do {
            let startup = try client.readPacket(within(Relay.startupTimeout))
            // The worker that copies the primary's slots has an ordinary session, which says nothing about the standby.
            let isStream = PostgresMessage.parameters(ofStartup: startup)["replication"] != nil
            if isStream { self.state.quietly { $0.progress.attempts += 1 } }
            var relay = Relay(
                client: client, server: try space.connect(isStream ? self.purpose : .direct, record),
                isWanted: { self.state.value.isOpen && !space.hasLost(record.primary) })
            try relay.server.send(PostgresMessage.packet(startup))
            guard isStream else { return relay.run() }
            var stream = ReplicationStream(term: record.term)
            var unpaid = 0
            relay.onReply = { bytes in
                try stream.primarySent(bytes)
                if self.purpose == .direct { space.shared.quietly { $0.clonedBytes? += bytes.count } }
                guard self.isPaced else { return }
                unpaid += bytes.count
                if unpaid >= Self.turnBytes {
                    Self.awaitTurn(for: exchange(&unpaid, with: 0), from: record.primary, space)
                }
            }
            relay.onRequest = { bytes in
                let before = stream
                try stream.standbySent(bytes)
                // The progress at `close` covers every acknowledgement that the primary gets.
                let isOpen = self.state.quietly { state in
                    state.progress.add(stream, since: before)
                    return state.isOpen
                }
                guard isOpen else { throw Failure("the standby has left this primary") }
            }
            var noticeDue = Instant.now
            relay.ownRequest = {
                guard self.purpose == .stream, .now >= noticeDue else { return nil }
                noticeDue = .now + Self.noticeInterval
                return space.shared.quietly { $0.diskWait.isWaiting } ? stream.diskNotice : nil
            }
            relay.run()
            self.state.quietly { $0.progress.keepsUp = false }
            if self.state.value.isOpen { space.node.onCoreLoop { $0.watchClosely(space) } }
        } catch {
            // A standby tries again at once, with a new process.
            withExtendedLifetime(client) { self.pause() }
        }
    }

    private static func awaitTurn(for bytes: Int, from primary: Int, _ space: PostgresSpace) {
        let (node, hasTurn) = (NodeID(UInt32(clamping: primary)), Locked(false))
        space.node.onCoreLoop { service in
            let directory = service.host.directory
            directory.awaitFetch(of: bytes, from: node, for: space.group, atMost: Self.longestWait) { ticket in
                directory.endFetch(ticket, from: node, isTimed: false)
                hasTurn.change { $0 = true }
            }
        }
        hasTurn.wait(atMost: Self.longestWait) { $0 ? true : nil }
    }

    private func pause() { self.state.wait(atMost: .milliseconds(250)) { $0.isOpen ? nil : true } }
}
