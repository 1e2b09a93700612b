import DequeModule
package import NodeCore
package import Replication

/// What a `ShardRouter` stands between: the node's core, and the clients.
package protocol ShardRouterDelegate: AnyObject {
    /// As `NodeCore.submit`. The reply goes to `ShardRouter.receive`, after this call has returned.
    func forward(
        _ kind: RequestKind, _ command: UnsafeRawBufferPointer, from client: ClientID, to shard: GroupID, mayWait: Bool
    )
        throws(Refusal) -> Admission

    /// The positions of the shards whose keys the client is shown when it asks for all.
    func listedShards(of map: ShardMap, for client: ClientID) -> [Int]

    /// As the core would answer for a space without shards. It may submit the client's next requests.
    func answer(_ client: ClientID, _ outcome: Reply.Outcome, _ bytes: UnsafeRawBufferPointer)
}

/// Lets a client use a sharded cache like one group: replies come in the order of its requests, and effects keep that order
/// within each shard. To the core, it is a separate client in each shard. Pure.
package final class ShardRouter {
    /// A request whose reply the client does not have yet.
    private struct Request {
        /// Nil if one shard's reply passes unchanged.
        let merge: ReplyMerge?
        let isWrite: Bool
        var awaited = 0
        var replies: [(shard: Int, reply: ShardReply)] = []
    }

    private final class Pipeline {
        var requests: Deque<Request> = []
        /// How many came before them, which is the first one's number.
        var answered = 0
        /// By shard: the numbers of the requests that it has yet to answer.
        var owed: [Deque<Int>] = []
        /// The shards at which the last request waits for admission.
        var queued: [Int] = []
        /// A bit for each shard that it has written to.
        var written: UInt64 = 0
        var heldBytes = 0
    }

    /// The clients that the core sees: a client's own number, which is below 2^48, and then 8 bits for the shard.
    private static let coreClients: Range<ClientID> = 1 << 56..<1 << 57

    private unowned let delegate: any ShardRouterDelegate
    private var pipelines: [ClientID: Pipeline] = [:]

    package init(delegate: any ShardRouterDelegate) { self.delegate = delegate }

    /// Nil if the core's client is not one of a router's.
    package static func client(behind id: ClientID) -> ClientID? {
        self.coreClients.contains(id) ? (id - self.coreClients.lowerBound) >> 8 : nil
    }

    private static func coreClient(_ client: ClientID, at shard: Int) -> ClientID {
        self.coreClients.lowerBound + client << 8 + ClientID(shard)
    }

    package func owesReplies(to client: ClientID) -> Bool { self.pipelines[client]?.requests.isEmpty == false }

    /// Of replies that wait behind a slower shard's. The caller bounds them, as it does the number of requests.
    package func heldBytes(of client: ClientID) -> Int { self.pipelines[client]?.heldBytes ?? 0 }

    // MARK: Requests

    /// A request that needs no shard may be answered before this returns.
    ///
    /// - Throws: only if no shard has taken any of it.
    package func submit(
        _ kind: RequestKind, _ command: UnsafeRawBufferPointer, from client: ClientID, to map: ShardMap, mayWait: Bool
    ) throws(Refusal) -> Admission {
        let pipeline = self.pipelines[client] ?? self.open(client)
        guard pipeline.queued.isEmpty else { throw .busy }
        while pipeline.owed.count < map.shards.count { pipeline.owed.append([]) }

        func send(_ bytes: UnsafeRawBufferPointer, to shard: Int) -> Refusal? {
            do {
                let admission = try self.delegate.forward(
                    kind, bytes, from: Self.coreClient(client, at: shard), to: map.shards[shard].group, mayWait: mayWait
                )
                if admission == .queued { pipeline.queued.append(shard) }
            } catch { return error }
            pipeline.owed[shard].append(pipeline.answered + pipeline.requests.count)
            if kind == .write { pipeline.written |= 1 << shard }
            return nil
        }

        let route =
            kind == .wait
            ? Self.routeOfWait(in: map, pipeline)
            : Route(command, by: map) { self.delegate.listedShards(of: map, for: client) }
        switch route {
        case .one(let shard):
            if let refusal = send(command, to: shard) { throw refusal }
            pipeline.requests.append(Request(merge: nil, isWrite: kind == .write, awaited: 1))
        case .divided(let parts, let merge):
            var request = Request(merge: merge, isWrite: kind == .write)
            for part in parts {
                let refusal =
                    if let own = part.command { own.withUnsafeBytes { send($0, to: part.shard) } } else {
                        send(command, to: part.shard)
                    }
                if let refusal {
                    guard request.awaited > 0 else { throw refusal }
                    request.replies.append((part.shard, ShardReply(outcome: .refused(refusal))))
                    break
                }
                request.awaited += 1
            }
            pipeline.requests.append(request)
            guard !parts.isEmpty else {
                if pipeline.requests.count == 1 { self.answerFinished(pipeline, of: client) }
                return .accepted
            }
        }
        return pipeline.queued.isEmpty ? .accepted : .queued
    }

    private func open(_ client: ClientID) -> Pipeline {
        let pipeline = Pipeline()
        self.pipelines[client] = pipeline
        return pipeline
    }

    private static func routeOfWait(in map: ShardMap, _ pipeline: Pipeline) -> Route {
        let written = map.shards.indices.filter { pipeline.written >> $0 & 1 == 1 }
        return written.isEmpty ? .one(shard: 0) : .divided(written.map { Route.Part(shard: $0) }, .fewestCopies)
    }

    /// Takes back the client's queued request, by `NodeCore.withdraw`. A divided one stays, since a shard may have taken its part.
    package func withdraw(_ client: ClientID, by withdraw: (ClientID) -> Bool) -> Bool {
        guard let pipeline = self.pipelines[client], let shard = pipeline.queued.first,
            pipeline.requests.last?.merge == nil,
            withdraw(Self.coreClient(client, at: shard))
        else { return false }
        pipeline.queued = []
        pipeline.owed[shard].removeLast()
        pipeline.requests.removeLast()
        return true
    }

    /// Returns the clients that the core is to close.
    package func close(_ client: ClientID) -> [ClientID] {
        guard let pipeline = self.pipelines.removeValue(forKey: client) else { return [] }
        pipeline.requests = []
        return pipeline.owed.indices.map { Self.coreClient(client, at: $0) }
    }

    // MARK: Replies

    /// Any reply of the core's but a notice.
    package func receive(_ outcome: Reply.Outcome, _ bytes: UnsafeRawBufferPointer, for id: ClientID) {
        guard let client = Self.client(behind: id), let pipeline = self.pipelines[client] else { return }
        let shard = Int(id & 0xff)
        switch outcome {
        case .admitted, .refused:
            if let outcome = self.leaveQueue(at: shard, outcome, pipeline) {
                self.delegate.answer(client, outcome, bytes)
            }
        default:
            let at = pipeline.owed[shard].removeFirst() - pipeline.answered
            if at == 0, pipeline.requests[0].merge == nil {
                pipeline.requests.removeFirst()
                pipeline.answered += 1
                self.delegate.answer(client, outcome, bytes)
            } else {
                self.keep(ShardReply(outcome: outcome, bytes: Array(bytes)), of: shard, at: at, pipeline)
            }
        }
        self.answerFinished(pipeline, of: client)
    }

    private func keep(_ reply: ShardReply, of shard: Int, at: Int, _ pipeline: Pipeline) {
        pipeline.requests[at].replies.append((shard, reply))
        pipeline.requests[at].awaited -= 1
        pipeline.heldBytes += reply.bytes.count
    }

    /// Returns what the client is told, once no part of its request is queued.
    private func leaveQueue(at shard: Int, _ outcome: Reply.Outcome, _ pipeline: Pipeline) -> Reply.Outcome? {
        pipeline.queued.removeAll { $0 == shard }
        if outcome != .admitted {
            let at = pipeline.owed[shard].removeLast() - pipeline.answered
            guard pipeline.requests[at].merge != nil else {
                pipeline.requests.removeLast()
                return outcome
            }
            self.keep(ShardReply(outcome: outcome), of: shard, at: at, pipeline)
        }
        return pipeline.queued.isEmpty ? .admitted : nil
    }

    private func answerFinished(_ pipeline: Pipeline, of client: ClientID) {
        while pipeline.requests.first?.awaited == 0 {
            let request = pipeline.requests.removeFirst()
            pipeline.answered += 1
            for part in request.replies { pipeline.heldBytes -= part.reply.bytes.count }
            let reply =
                request.merge?.merge(request.replies, isWrite: request.isWrite, turn: pipeline.answered)
                ?? request.replies[0].reply
            reply.bytes.withUnsafeBytes { self.delegate.answer(client, reply.outcome, $0) }
        }
    }
}
