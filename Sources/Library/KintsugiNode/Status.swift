import Synchronization

extension KintsugiNode {
    /// What a node knows about its cluster.
    public struct Status: Equatable, Sendable {
        /// The node has loaded its state and joined the cluster. Requests still fail while it reaches no majority.
        public internal(set) var isServing = false
        /// The number of the node that leads; nil during an election.
        public internal(set) var leader: Int?
        /// A hint for work that one node should do, and not a lock: a deposed leader may not know yet. Make the work's effects
        /// commands, which the state machine can refuse.
        public internal(set) var isLeader = false
        /// Grows with every election.
        public internal(set) var term: UInt64 = 0
        /// The numbers of the other nodes that answer, in order.
        public internal(set) var reachablePeers: [Int] = []
        /// False while this node's disk is full, failing or stuck.
        public internal(set) var isDiskHealthy = true
    }
}

/// Passes the status from the core loop to any thread.
final class StatusBoard: Sendable {
    private struct State {
        var status = KintsugiNode.Status()
        var readers: [UInt64: AsyncStream<KintsugiNode.Status>.Continuation] = [:]
        var lastReader: UInt64 = 0
        var isClosed = false
    }

    private let state = Mutex(State())

    var status: KintsugiNode.Status { self.state.withLock { $0.status } }

    func post(_ status: KintsugiNode.Status) {
        let readers = self.state.withLock { state -> [AsyncStream<KintsugiNode.Status>.Continuation] in
            guard status != state.status, !state.isClosed else { return [] }
            state.status = status
            return Array(state.readers.values)
        }
        for reader in readers { reader.yield(status) }
    }

    func changes() -> AsyncStream<KintsugiNode.Status> {
        let (stream, reader) = AsyncStream.makeStream(
            of: KintsugiNode.Status.self, bufferingPolicy: .bufferingNewest(1))
        let number = self.state.withLock { state -> UInt64? in
            // Under the lock, or a newer status could come first. Nobody waits on the stream yet.
            reader.yield(state.status)
            guard !state.isClosed else { return nil }
            state.lastReader += 1
            state.readers[state.lastReader] = reader
            return state.lastReader
        }
        if let number {
            reader.onTermination = { [weak self] _ in self?.state.withLock { $0.readers[number] = nil } }
        } else {
            reader.finish()
        }
        return stream
    }

    /// The node has ended.
    func close() {
        self.post(KintsugiNode.Status())
        let readers = self.state.withLock { state in
            state.isClosed = true
            return Array(state.readers.values)
        }
        for reader in readers { reader.finish() }
    }
}
