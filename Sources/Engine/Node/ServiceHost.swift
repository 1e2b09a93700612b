import CKintsugi
import Catalog
import Journal
package import NodeCore
package import Replication

/// The node, as its services use it. Only on the core loop.
package struct ServiceHost {
    let node: Runtime

    // MARK: Requests

    /// False while the node starts and has no state to serve from.
    package var hasServed: Bool { self.node.hasServed }

    /// For requests that are not worth a connection of their own.
    package var gateway: any SpaceGateway { self.node }

    /// The reply comes by `CoreLoopClients.deliver`, for each client in the order of submission.
    ///
    /// - Parameter client: from 1 to 2^63 - 1.
    package func submit(
        _ kind: RequestKind, command: UnsafeRawBufferPointer, from client: ClientID, to space: GroupID, mayWait: Bool
    ) throws(Refusal) -> Admission {
        self.node.begin()
        self.node.scheduleTurn()
        kintsugi_note_client(client)
        return try self.node.core.submit(kind, command: command, from: client, to: space, mayWait: mayWait)
    }

    /// Takes back the client's queued request. False if it has already left the queue.
    package func withdraw(_ client: ClientID) -> Bool { self.node.core.withdraw(client) }

    /// The client's outstanding replies are not wanted. Its writes still take effect.
    package func closed(_ client: ClientID) {
        self.node.begin()
        self.node.core.desk.closed(client)
    }

    package func scheduleTurn() { self.node.scheduleTurn() }

    package var admin: AdminService { AdminService(node: self.node) }

    // MARK: State

    /// What this node answers the space's reads from. To be inspected, not to be given commands.
    package func machine(of space: GroupID) -> (any StateMachine)? { self.node.core.machine(of: space) }

    package func space(numbered number: UInt32) -> GroupID? {
        self.node.core.spaces.first { $0.number == number }?.group.id
    }

    package func name(of space: GroupID) -> String { self.node.name(of: space) }
    package func number(of space: GroupID) -> UInt32? { self.node.core.spaces.first { $0.group.id == space }?.number }

    /// The highest number that selects a cache, apart from those that a restore is building.
    package var highestNumber: UInt32 { self.node.core.spaces.filter { !$0.isStaged }.compactMap(\.number).max() ?? 0 }

    /// Including those that have no copy here.
    package var spaces: [GroupID] { self.node.core.spaces.map(\.group.id) }
    package var groups: [GroupStatus] { self.node.core.groupStatus }
    package var peers: [PeerStatus] { self.node.core.peerStatus }
    package var maxCommandBytes: Int { self.node.core.configuration.maxCommandBytes }
    /// How many requests the node takes at once, and their bytes.
    package var maxOutstanding: (count: Int, bytes: Int) {
        (self.node.core.configuration.maxOutstandingCommands, self.node.core.configuration.maxOutstandingBytes)
    }
    package var usedMemory: Int { self.node.core.memory.usedMemory(with: .default) }
    package func memoryUse(of space: GroupID) -> MemoryUse? { self.node.core.memory.memoryUse(of: space) }
    /// All nodes know the feature, although they may not have agreed on it yet.
    package func supports(_ feature: Feature) -> Bool { self.node.core.table.supports(feature) }
    package func hasAgreed(on feature: Feature) -> Bool { self.node.core.hasAgreed(on: feature) }
    package var peakMemory: Int { self.node.core.memory.peakMemory }
    package var isDiskWell: Bool { self.node.core.disks.disk.isWell && !self.node.core.disks.hasOnlySlowDisk }
    package var metrics: NodeMetrics { self.node.metrics }
    /// Lines of the form `name:value`.
    package var scrubLines: [String] { self.node.scrubLines }

    package func redisAddress(of node: NodeID) -> (host: String, port: Int)? { self.node.redisAddress(of: node) }

    package func rollbacks(of group: GroupID) -> Int { self.node.core.desk.rollbacks[group] ?? 0 }
    package func recoveries(of group: GroupID) -> UInt32 { self.node.core.recoveries(of: group) }
    package func losablePosition(in group: GroupID) -> LogPosition? { self.node.core.losablePosition(in: group) }
    package func fate(of entry: LogPosition, in group: GroupID) -> EntryFate {
        self.node.core.fate(of: entry, in: group)
    }

    // MARK: Exports

    package func strategy(of space: GroupID) -> Strategy? { self.node.core.space(of: space)?.strategy }
    /// A recovery or a change of strategy raises it.
    package func era(of group: GroupID) -> UInt32 { self.node.core.era(of: group) }
    package func hasCopy(of space: GroupID) -> Bool { self.node.core.answersFromCopy(space) }
    package func appliedIndex(of space: GroupID) -> LogIndex? { self.node.core.appliedIndex(of: space) }

    /// Asks for a snapshot that includes `index`. Call it again until the snapshot is ready.
    package func snapshot(of space: GroupID, holding index: LogIndex) -> SnapshotOutlook {
        self.node.begin()
        self.node.scheduleTurn()
        return self.node.core.state.checkpoints.snapshot(of: space, holding: index)
    }

    /// Makes a hard link to a snapshot's file, which the caller deletes.
    ///
    /// - Parameter completion: on the snapshots' thread, with the link's path, or nil if the snapshot is gone.
    package func linkSnapshot(
        of space: GroupID, at index: LogIndex, as name: String, completion: @escaping @Sendable (String?) -> Void
    ) {
        self.node.snapshots.keep(space, index: index, as: name, completion)
    }
}
