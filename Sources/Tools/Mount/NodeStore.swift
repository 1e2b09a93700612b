package import Client
package import Files
import Glibc
package import Platform
import Synchronization

/// Where a space is reached, and with which of S3's keys.
package struct NodeStoreOptions: Sendable {
    package struct Address: Hashable, Sendable {
        package var host: String
        package var port: Int

        package init(host: String, port: Int) {
            self.host = host
            self.port = port
        }
    }

    package var space: String
    /// Of the nodes' S3 ports: any will do, and the next is asked where one does not answer.
    package var nodes: [Address]
    package var accessKey: String
    package var secretKey: String
    package var tls: ClientTLS?
    package var local: LocalSockets?
    /// How long a request is tried before the program that made it hears of an error.
    package var patienceSeconds: Double = 30
    /// Requests are for the bucket that answered first, and fail once another has its name.
    package var staysWithBucket = false

    package init(space: String, nodes: [Address], accessKey: String, secretKey: String, tls: ClientTLS?) {
        self.space = space
        self.nodes = nodes
        self.accessKey = accessKey
        self.secretKey = secretKey
        self.tls = tls
    }
}

/// A space at its nodes: `POST /space?mount` to one of them, and to the next where it does not answer.
package final class NodeStore: MountStore {
    private struct State {
        /// The one that answered last comes first.
        var nodes: [NodeStoreOptions.Address]
        /// Connections that nobody uses just now.
        var idle: [NodeStoreOptions.Address: [IdleSocket]] = [:]
        /// What all requests of one second begin with: they have the same signature, which does not cover the body.
        var heads: [NodeStoreOptions.Address: (second: Int, text: String)] = [:]
        /// How far nodes' clocks are ahead of this machine's, in seconds, where they said that a request comes from another time.
        var ahead: [NodeStoreOptions.Address: Int] = [:]
        var lastComplaint = ("", -1000.0)
        var session: MountSession?
        /// When to ask again for a session, in a cluster that is too old to have them.
        var nextSessionAttempt = 0.0
        /// Conditional writes whose outcome is unknown, oldest first.
        var unresolved: [(tag: EntityTag, ticket: MountTicket)] = []
        var timeout = AnswerTimeout()
        var lastAnswer = 0.0
        /// Whether a request was given up since then.
        var hasGivenUp = false
        /// See `MountRequest.bucketHeader`.
        var bucket: String?
    }

    private let options: NodeStoreOptions
    private let report: @Sendable (String) -> Void
    private let state: Mutex<State>

    private static let maxUnresolved = 128
    private static let sessionAttemptSeconds = 5.0
    private static let connectMilliseconds = 1000
    /// Nodes close a connection that is idle for a minute.
    private static let idleSeconds = 45.0

    package init(_ options: NodeStoreOptions, report: @escaping @Sendable (String) -> Void) {
        self.options = options
        self.report = report
        self.state = Mutex(State(nodes: options.nodes))
    }

    /// The cluster has other nodes now, or the same ones elsewhere. At least one.
    package func replaceNodes(_ nodes: [NodeStoreOptions.Address]) {
        self.state.withLock { state in
            guard Set(nodes) != Set(state.nodes) else { return }
            state.nodes = state.nodes.filter(nodes.contains) + nodes.filter { !state.nodes.contains($0) }
            state.idle = state.idle.filter { nodes.contains($0.key) }
        }
    }

    private static var now: Double {
        var time = timespec()
        clock_gettime(CLOCK_BOOTTIME, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    // MARK: The session

    /// A write carries a ticket of the mount's session, so the cluster applies it once, however many nodes it is sent to.
    package func carryOut(
        _ request: MountRequest, _ contents: [UInt8]
    ) throws(PosixError) -> (reply: FilesReply, isRepeated: Bool) {
        guard request.isWrite else { return try self.send(request, contents) }
        for _ in 0..<3 {
            guard let ticket = try self.ticket() else { return try self.send(request, contents) }
            let reply: FilesReply
            let isRepeated: Bool
            do throws(PosixError) { (reply, isRepeated) = try self.send(.numbered(ticket, request), contents) } catch {
                if error.isUncertain {
                    self.abandon(ticket, of: request)
                } else {
                    self.state.withLock { $0.session?.end(ticket) }
                }
                throw error
            }
            self.state.withLock { $0.session?.end(ticket) }
            guard reply == .noSession else { return (reply, false) }
            // Another thread may have begun a new session already, which must stay.
            self.state.withLock { if $0.session?.id == ticket.session { $0.session = nil } }
            // The session's replies are gone, so an earlier attempt may or may not have taken effect. Only a request that
            // was sent once can safely be sent again in a new session.
            if isRepeated { break }
        }
        self.complain("the mount's session ended during a change, which may or may not have taken effect")
        throw PosixError(EIO)
    }

    /// Gives up on a write whose outcome is unknown. A conditional write keeps its ticket, so that the cluster keeps its reply
    /// until `resolve` asks for it. The file's next commit resolves it first, so the write cannot land after that commit.
    private func abandon(_ ticket: MountTicket, of request: MountRequest) {
        self.state.withLock { state in
            guard let tag = request.conditionalWrite else {
                state.session?.end(ticket)
                return
            }
            state.unresolved.append((tag, ticket))
            if state.unresolved.count > Self.maxUnresolved {
                let oldest = state.unresolved.removeFirst()
                state.session?.end(oldest.ticket)
            }
        }
    }

    package func resolve(_ tag: EntityTag) throws(PosixError) -> CommitOutcome {
        guard let ticket = self.state.withLock({ $0.unresolved.first { $0.tag == tag }?.ticket }) else {
            return .unknown
        }
        // This sends a change that does nothing, under the write's ticket. If the write was applied, its reply comes back. If
        // not, the ticket is used up now, and the write can no longer take effect.
        let reply = try self.send(.numbered(ticket, .send(.abortUpload(0, key: []))), []).reply
        self.state.withLock { state in
            state.unresolved.removeAll { $0.tag == tag }
            state.session?.end(ticket)
        }
        if let file = try? Space.file(in: reply) { return .applied(file) }
        return reply == .noSession ? .unknown : .notApplied
    }

    /// Opens a session if there is none. Nil if the cluster's agreed version has no sessions.
    private func ticket() throws(PosixError) -> MountTicket? {
        if self.state.withLock({ $0.session == nil && $0.nextSessionAttempt <= Self.now }) {
            let reply = try self.send(.send(.openSession(nonce: .random(in: 1 ... .max))), []).reply
            self.state.withLock { state in
                if case .session(let id) = reply {
                    state.session = state.session ?? MountSession(id)
                } else {
                    state.nextSessionAttempt = Self.now + Self.sessionAttemptSeconds
                }
            }
        }
        return self.state.withLock { $0.session?.begin() }
    }

    /// One attempt: a session that stays open is closed when the space needs room for others.
    package func end(lease: UInt64? = nil) {
        let (session, node) = self.state.withLock { ($0.session.take(), $0.nodes[0]) }
        if let lease {
            _ = self.ask(node, .send(.leased(lease, .endLease)), [], timeout: AnswerTimeout.seconds.lowerBound)
        }
        guard let session else { return }
        _ = self.ask(node, .send(.closeSession(session.id)), [], timeout: AnswerTimeout.seconds.lowerBound)
    }

    // MARK: Requests

    /// What one try came to.
    private enum Outcome {
        case reply(FilesReply)
        /// Nothing was taken; another node may do better.
        case notTaken(String)
        case unknown(String)
        case refused(PosixError, String)
    }

    /// Sends a request to one node after another, until one answers or the patience ends.
    /// - Returns: the reply, and whether an earlier attempt may have reached the cluster too.
    private func send(
        _ request: MountRequest, _ contents: [UInt8]
    ) throws(PosixError) -> (reply: FilesReply, isRepeated: Bool) {
        // A call can have waited behind others. That time counts, as far as the cluster was silent.
        let called = Caller.began.map { Double($0) / 1e9 } ?? Self.now
        let (lastAnswer, hasGivenUp) = self.state.withLock { ($0.lastAnswer, $0.hasGivenUp) }
        let deadline = max(called, lastAnswer) + self.options.patienceSeconds
        if hasGivenUp, Caller.began != nil, Self.now >= deadline { throw PosixError(EIO) }
        var isRepeated = false
        var timeouts = 0
        var pause: UInt32 = 10_000
        while true {
            let (node, usual) = self.state.withLock { ($0.nodes[0], $0.timeout.seconds(after: timeouts)) }
            // An abandoned request that has no number can still take effect later, so it is abandoned reluctantly.
            let timeout = request.isSafeToRepeat ? usual : AnswerTimeout.seconds.upperBound
            let began = Self.now
            let reason: String
            switch self.ask(node, request, contents, timeout: timeout) {
            case .reply(let reply):
                self.state.withLock { state in
                    state.timeout.answered(after: Self.now - began)
                    state.lastAnswer = Self.now
                    state.hasGivenUp = false
                }
                return (reply, isRepeated)
            case .refused(let error, let text):
                self.complain(text)
                // An earlier attempt may have taken effect.
                throw isRepeated && request.isWrite ? PosixError(EIO) : error
            case .notTaken(let text): reason = text
            case .unknown(let text):
                reason = text
                isRepeated = true
                if Self.now - began >= timeout / 2 { timeouts += 1 }
            }
            self.state.withLock { if $0.nodes[0] == node { $0.nodes.append($0.nodes.removeFirst()) } }
            if Caller.isKilled { throw PosixError(EINTR) }
            if let objection = Impatience.objection {
                self.complain(objection)
                throw PosixError(EIO)
            }
            guard Self.now < deadline else {
                self.state.withLock { $0.hasGivenUp = true }
                self.complain("given up after \(Int(self.options.patienceSeconds)) s: \(reason)")
                throw PosixError(EIO)
            }
            // All may be away for a moment, as while a group elects its leader.
            usleep(pause)
            pause = min(pause * 2, 250_000)
        }
    }

    /// The same reason is told once in ten seconds.
    private func complain(_ text: String) {
        let now = Self.now
        let isNew = self.state.withLock { state in
            guard state.lastComplaint.0 != text || state.lastComplaint.1 + 10 < now else { return false }
            state.lastComplaint = (text, now)
            return true
        }
        if isNew { self.report(text) }
    }

    private func ask(
        _ node: NodeStoreOptions.Address, _ request: MountRequest, _ contents: [UInt8], timeout: Double
    ) -> Outcome {
        let name = "\(node.host):\(node.port)"
        let socket: ClientSocket
        do throws(ClientError) { socket = try self.socket(to: node) } catch {
            return .notTaken("\(name): \(error)")
        }
        do throws(ClientError) {
            // A send that has written some bytes waits for the limit twice.
            socket.limit(Int(timeout * 500))
            let bytes = request.encoded
            let bucket = self.state.withLock { $0.bucket }.map { "\(MountRequest.bucketHeader): \($0)\r\n" } ?? ""
            try socket.send(
                Array("\(self.head(for: node))\(bytes.count + contents.count)\r\n\(bucket)\r\n".utf8) + bytes)
            if !contents.isEmpty { try socket.send(contents) }
            socket.limit(Int(timeout * 1000))
            guard let response = try HTTPResponse.read(from: socket, maxBytes: Self.maxAnswer) else {
                return .unknown("\(name): cannot parse the response")
            }
            let (code, body) = (response.status, response.body)
            let idle = IdleSocket(socket: socket, since: Self.now)
            if response.isKeptAlive { self.state.withLock { $0.idle[node, default: []].append(idle) } }
            if code == 403, String(decoding: body, as: UTF8.self).contains("RequestTimeTooSkewed"),
                let second = response.serverTime, self.setClock(of: node, to: second)
            {
                return .notTaken("\(name): its clock is not this machine's")
            }
            if self.options.staysWithBucket {
                self.state.withLock { $0.bucket = $0.bucket ?? response.fields[MountRequest.bucketHeader] }
            }
            if code == 400, request.isUnknownToOlderNodes { return .reply(.refused(.malformed)) }
            return Self.outcome(code, body, name)
        } catch { return .unknown("\(name): \(error)") }
    }

    /// Whose clock is wrong is not known here: a request is signed by that of the node that is to take it.
    ///
    /// - Returns: false where that was done already.
    private func setClock(of node: NodeStoreOptions.Address, to second: Int) -> Bool {
        let ahead = second - Self.wallSecond
        // Days of far-off years do not fit a signature.
        guard ahead.magnitude < 1 << 32 else { return false }
        return self.state.withLock { state in
            guard abs(ahead - (state.ahead[node] ?? 0)) > 60 else { return false }
            state.ahead[node] = ahead
            state.heads[node] = nil
            return true
        }
    }

    private static var wallSecond: Int {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return time.tv_sec
    }

    private static let maxAnswer = 16 << 20

    private static func outcome(_ code: Int, _ body: [UInt8], _ node: String) -> Outcome {
        if code == 200 {
            guard let reply = try? FilesReply(body) else {
                return .unknown("\(node): cannot parse the response")
            }
            return .reply(reply)
        }
        let text = String(decoding: body, as: UTF8.self)
        let message = text.components(between: "<Message>", "</Message>") ?? "HTTP \(code)"
        switch code {
        case 503: return .notTaken("\(node): \(message)")
        case 507: return .refused(PosixError(ENOSPC), message)
        case 403: return .refused(PosixError(EACCES), message)
        case 404, 410: return .refused(PosixError(ENODEV), message)
        case 400..<500, 501: return .refused(PosixError(EIO), "\(node): \(message)")
        default: return .unknown("\(node): \(message)")
        }
    }

    // MARK: Connections

    private func socket(to node: NodeStoreOptions.Address) throws(ClientError) -> ClientSocket {
        while let idle = self.state.withLock({ $0.idle[node]?.popLast() }) {
            if idle.since + Self.idleSeconds > Self.now, idle.socket.isOpen { return idle.socket }
        }
        let socket = try ClientSocket(
            host: node.host, port: node.port, local: self.options.local, timeoutMilliseconds: Self.connectMilliseconds)
        if let tls = self.options.tls { try socket.encrypt(tls, host: node.host) }
        return socket
    }

    /// The request's line and fields, up to the value of its length.
    private func head(for node: NodeStoreOptions.Address) -> String {
        let now = Self.wallSecond
        let (known, ahead) = self.state.withLock { ($0.heads[node], $0.ahead[node] ?? 0) }
        if let known, known.second == now { return known.text }
        let text = S3Signer(accessKey: self.options.accessKey, secretKey: self.options.secretKey).head(
            "POST", path: "/\(self.options.space)", subresource: "mount", host: "\(node.host):\(node.port)",
            at: now + ahead)
        self.state.withLock { $0.heads[node] = (now, text) }
        return text
    }
}

/// A connection that nobody uses.
private struct IdleSocket: @unchecked Sendable {
    // @unchecked: one thread at a time takes it.
    let socket: ClientSocket
    let since: Double
}

extension String {
    fileprivate func components(between start: String, _ end: String) -> String? {
        let bytes = Array(self.utf8)
        func find(_ text: String, from: Int) -> Int? {
            let text = Array(text.utf8)
            guard bytes.count >= text.count, from <= bytes.count - text.count else { return nil }
            return (from...bytes.count - text.count).first { bytes[$0...].starts(with: text) }
        }
        guard let begin = find(start, from: 0), let last = find(end, from: begin) else { return nil }
        return String(decoding: bytes[(begin + start.utf8.count)..<last], as: UTF8.self)
    }
}
