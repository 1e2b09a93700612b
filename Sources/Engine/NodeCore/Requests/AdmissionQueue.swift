import DequeModule
import Replication

/// What became of a request that was not refused.
package enum Admission: Sendable {
    case accepted
    /// The request waits for room. `Reply.Outcome.admitted` or `.refused` follows, and until then its client must send
    /// nothing else.
    case queued
}

/// Requests that found their window or the log full. Each client has at most one here.
struct AdmissionQueue {
    /// A first-in, first-out line of requests. Reads have a lane of their own, because a full log does not stop them.
    struct Lane: Equatable {
        let group: GroupID
        let kind: RequestKind
    }

    struct Request {
        let client: ClientID
        let lane: Lane
        var command: [UInt8]
        let deadline: Instant
    }

    /// Charged for each request besides its command, so that empty ones are bounded too.
    private static let overhead = 256

    private let maxBytes: Int
    private var bytes = 0
    private var requests: [ClientID: Request] = [:]
    /// The waiting clients of each lane, oldest first. A lane is removed when it becomes empty.
    private var order: [(lane: Lane, clients: Deque<ClientID>)] = []

    init(maxBytes: Int) { self.maxBytes = maxBytes }

    var isEmpty: Bool { self.order.isEmpty }
    var lanes: [Lane] { self.order.map(\.lane) }

    func contains(_ client: ClientID) -> Bool { self.requests[client] != nil }

    func first(in lane: Lane) -> Request? {
        self.position(of: lane).flatMap { self.requests[self.order[$0].clients[0]] }
    }

    func hasRoom(for bytes: Int) -> Bool { self.bytes + bytes + Self.overhead <= self.maxBytes }

    mutating func append(_ request: Request) {
        invariant(!self.contains(request.client), "client \(request.client) is queued twice")
        self.requests[request.client] = request
        self.bytes += request.command.count + Self.overhead
        guard let at = self.position(of: request.lane) else {
            return self.order.append((request.lane, [request.client]))
        }
        self.order[at].clients.append(request.client)
    }

    /// False if the client has no request here. O(lanes + requests ahead of it).
    @discardableResult
    mutating func remove(_ client: ClientID) -> Bool {
        guard !self.isEmpty, let request = self.requests.removeValue(forKey: client) else { return false }
        self.bytes -= request.command.count + Self.overhead
        let at = self.position(of: request.lane)!
        self.order[at].clients.remove(at: self.order[at].clients.firstIndex(of: client)!)
        // An empty lane must go, because `first(in:)` and `isEmpty` rely on every lane having a client.
        if self.order[at].clients.isEmpty { self.order.remove(at: at) }
        return true
    }

    mutating func amend(for group: GroupID, _ change: (UnsafeMutableRawBufferPointer) -> Void) {
        // A WAIT is no command of the state machine, so its bytes must not be changed as one.
        for (lane, clients) in self.order where lane.group == group && lane.kind != .wait {
            for client in clients { self.requests[client]?.command.withUnsafeMutableBytes { change($0) } }
        }
    }

    private func position(of lane: Lane) -> Int? { self.order.firstIndex { $0.lane == lane } }
}
