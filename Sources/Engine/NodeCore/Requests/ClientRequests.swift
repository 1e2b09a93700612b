import DequeModule
import Replication

/// Keeps the requests of each client in order: which are in flight, and which wait for those.
struct ClientRequests {
    private var clients: [ClientID: Client] = [:]
    /// The total of requests that wait for earlier ones of the same client.
    private(set) var held = (count: 0, bytes: 0)

    /// The client that was looked up last, which saves a lookup for each of its consecutive requests or replies.
    private var latest: (id: ClientID, client: Client)?

    subscript(client: ClientID) -> Client? { self.clients[client] }

    private mutating func find(_ id: ClientID) -> Client? {
        if self.latest?.id != id { self.latest = self.clients[id].map { (id, $0) } }
        return self.latest?.client
    }

    private mutating func findOrAdd(_ id: ClientID) -> Client {
        if let client = self.find(id) { return client }
        let client = Client()
        self.clients[id] = client
        return client
    }

    /// Returns false if it has to wait for the client's earlier requests.
    mutating func startIfFree(_ kind: RequestKind, from client: ClientID, in group: GroupID) -> Bool {
        let slot = self.findOrAdd(client)
        // A request must not overtake the client's held ones, even if its own kind could start.
        guard slot.held.isEmpty, slot.admits(kind, in: group) else { return false }
        slot.start(kind, in: group)
        return true
    }

    mutating func start(_ kind: RequestKind, from client: ClientID, in group: GroupID) {
        self.findOrAdd(client).start(kind, in: group)
    }

    /// - Returns: whether the client has held requests, or nil if it is gone.
    mutating func finish(_ kind: RequestKind?, of client: ClientID, index: LogIndex) -> Bool? {
        self.find(client)?.finish(kind, index: index)
    }

    mutating func hold(
        _ kind: RequestKind, _ command: UnsafeRawBufferPointer, from client: ClientID, for group: GroupID
    ) {
        self.findOrAdd(client).held.append(kind, command, for: group)
        self.held.count += 1
        self.held.bytes += command.count
    }

    func firstHeld(of client: ClientID) -> (kind: RequestKind, group: GroupID, bytes: Int, mayStart: Bool)? {
        guard let slot = self.clients[client], let first = slot.held.first, let bytes = slot.held.firstBytes
        else {
            return nil
        }
        return (first.kind, first.group, bytes, slot.admits(first.kind, in: first.group))
    }

    mutating func removeFirstHeld(of client: ClientID) -> (kind: RequestKind, command: [UInt8]) {
        let request = self.clients[client]!.held.removeFirst()!
        self.held.count -= 1
        self.held.bytes -= request.command.count
        return request
    }

    mutating func remove(_ client: ClientID) -> Client? {
        guard let slot = self.clients.removeValue(forKey: client) else { return nil }
        // The cache of the last lookup could still name this client, and would bring it back.
        self.latest = nil
        self.held.count -= slot.held.count
        self.held.bytes -= slot.held.byteCount
        return slot
    }

    func amendHeld(for group: GroupID, _ change: (UnsafeMutableRawBufferPointer) -> Void) {
        for client in self.clients.values { client.held.amend(for: group, change) }
    }

    /// Notes that the group may have lost writes that this node has acknowledged, so that WAIT does not vouch for them.
    func doubtWrites(in group: GroupID) {
        for client in self.clients.values {
            if client.group == group { client.written.doubt() } else { client.writtenElsewhere[group]?.doubt() }
        }
    }

    /// O(clients).
    var areHeldCounted: Bool {
        self.held == self.clients.values.reduce((0, 0)) { ($0.0 + $1.held.count, $0.1 + $1.held.byteCount) }
    }
}

/// A client's connection, as far as the order of its requests goes.
final class Client {
    /// The group of the client's requests under way. Requests for another group wait until those are answered, so that
    /// replies and effects keep their order.
    var group = GroupID.default
    /// The number of writes that are in the stream and not yet applied.
    var writes = 0
    /// The number of reads that are in the read queue and not yet answered.
    var reads = 0
    var isWaiting = false
    /// The writes in `group` that a WAIT would be about.
    fileprivate(set) var written = AwaitedWrites()
    fileprivate var writtenElsewhere: [GroupID: AwaitedWrites] = [:]
    /// The requests that wait for earlier ones of another kind, or for another group.
    var held = HeldRequests()

    fileprivate func start(_ kind: RequestKind, in group: GroupID) {
        // A later WAIT in the former group is still about the writes there, so they are put aside and not forgotten.
        if self.group != group {
            if self.written.lastIndex > 0 { self.writtenElsewhere[self.group] = self.written }
            self.written = self.writtenElsewhere.removeValue(forKey: group) ?? AwaitedWrites()
            self.group = group
        }
        switch kind {
        case .write: self.writes += 1
        case .read: self.reads += 1
        case .wait: self.isWaiting = true
        }
    }

    /// - Returns: whether requests are held.
    fileprivate func finish(_ kind: RequestKind?, index: LogIndex) -> Bool {
        switch kind {
        case .write:
            self.writes -= 1
            if index > 0 { self.written.add(at: index) }
        case .read: self.reads -= 1
        case .wait:
            self.isWaiting = false
            self.written.noteReported()
        case nil: break
        }
        return !self.held.isEmpty
    }

    /// Whether a request of this kind may start beside those under way.
    func admits(_ kind: RequestKind, in group: GroupID) -> Bool {
        // Different groups answer independently, so replies from two of them could come out of order.
        guard group == self.group || (self.writes == 0 && self.reads == 0 && !self.isWaiting) else { return false }
        // A read must see the client's earlier writes, and must not see its later ones. So the two kinds are never
        // under way together.
        return switch kind {
        case .read: !self.isWaiting && self.writes == 0
        case .write: !self.isWaiting && self.reads == 0
        case .wait: !self.isWaiting && self.writes == 0 && self.reads == 0
        }
    }
}

/// Requests of one client that may not go on yet. Oldest first.
struct HeldRequests {
    private var bytes: [UInt8] = []
    private var start = 0
    private var requests: Deque<(kind: RequestKind, group: GroupID, count: Int)> = []
    private var writes = 0

    var isEmpty: Bool { self.requests.isEmpty }
    var first: (kind: RequestKind, group: GroupID)? { self.requests.first.map { ($0.kind, $0.group) } }
    var firstBytes: Int? { self.requests.first?.count }
    var count: Int { self.requests.count }
    var byteCount: Int { self.bytes.count - self.start }

    mutating func append(_ kind: RequestKind, _ command: UnsafeRawBufferPointer, for group: GroupID) {
        self.bytes.append(contentsOf: command)
        self.requests.append((kind, group, command.count))
        if kind == .write { self.writes += 1 }
    }

    /// The number of reads before the first write. Nil if no write is held, if any other request stands before it, or
    /// if one of the reads is not quick.
    func readsBeforeWrite(in group: GroupID, _ isQuick: (UnsafeRawBufferPointer) -> Bool) -> Int? {
        guard self.writes > 0, let at = self.requests.firstIndex(where: { $0.kind != .read || $0.group != group }),
            self.requests[at].kind == .write, self.requests[at].group == group
        else { return nil }
        var offset = self.start
        let areQuick = self.bytes.withUnsafeBytes { bytes in
            self.requests.prefix(at).allSatisfy { request in
                defer { offset += request.count }
                return isQuick(UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + request.count]))
            }
        }
        return areQuick ? at : nil
    }

    mutating func amend(for group: GroupID, _ change: (UnsafeMutableRawBufferPointer) -> Void) {
        var offset = self.start
        for request in self.requests {
            let range = offset..<offset + request.count
            offset = range.upperBound
            guard request.group == group, request.kind != .wait else { continue }
            self.bytes.withUnsafeMutableBytes { change(UnsafeMutableRawBufferPointer(rebasing: $0[range])) }
        }
    }

    mutating func removeFirst() -> (kind: RequestKind, command: [UInt8])? {
        guard let request = self.requests.popFirst() else { return nil }
        if request.kind == .write { self.writes -= 1 }
        let command = Array(self.bytes[self.start..<self.start + request.count])
        self.start += request.count
        // A large buffer is not kept for an idle client. A busy one's is compacted only when half of it is used up,
        // which keeps the cost per byte constant.
        if self.requests.isEmpty {
            self.bytes.removeAll(keepingCapacity: self.bytes.capacity <= 1 << 16)
            self.start = 0
        } else if self.start > 1 << 16, self.start * 2 > self.bytes.count {
            self.bytes.removeSubrange(..<self.start)
            self.start = 0
        }
        return (request.kind, command)
    }
}
