import Files
import Formats
package import Listening
package import Logging
package import NIOCore
import NIOPosix
package import Replication
import Synchronization

package struct ChunkStoreOptions: Sendable {
    package var cluster: ClusterID
    /// This node, with its disk, in its present run.
    package var member: MemberID
    package var run: Run
    package var keys: PeerKeys
    /// Under which the other nodes reach this one.
    package var host: String
    /// Bytes that contents may take on their way, all transfers together.
    package var memory: Int
    package var encryption = PeerEncryption.auto
    /// By the operator's word.
    package var hasEncryptedVolume = false
    /// Looks after its spaces by itself; tests take each step when it is its turn.
    package var keepsUp = true

    package init(cluster: ClusterID, member: MemberID, run: Run, key: [UInt8], host: String, memory: Int = 64 << 20) {
        self.cluster = cluster
        self.member = member
        self.run = run
        self.keys = PeerKeys([key])
        self.host = host
        self.memory = memory
    }
}

/// Why contents cannot be written or read now, in words for the client.
package struct ChunkFailure: Error, CustomStringConvertible {
    package var description: String
}

/// Without these holders, a chunk's slot has no majority.
private struct FailedHolders: Error {
    var members: Set<MemberID>
}

/// Large contents of spaces of files. They go to the disks of all holders, beside the log: on a loop and connections of their
/// own, so that no cache's write waits behind them. A chunk is durable at a majority, then an entry names it, then the client
/// has its answer.
///
/// Made and closed with the node; as a server of the node it keeps the port at which other nodes bring and fetch chunks, and
/// sees to it that this node has what its spaces name, and nothing else (`ChunkStore+Upkeep`).
package final class ChunkStore: SpaceServer, Sendable {
    package let name = "files"
    let options: ChunkStoreOptions
    let disk: ChunkDisk
    private let backlog: ChunkBacklog
    let logger: Logger
    private let loop: any EventLoop
    let chunkLoop: any EventLoop
    let readers: NIOThreadPool
    /// For what is on its way. Each block may be here twice, for this node's disk and for others; as much again is for what others
    /// bring, and for holders that lag.
    let room: Room
    /// The cache of small contents takes up to a quarter of `files.memory`, in addition to that memory, and then drops
    /// its oldest block. It exists because a read of small contents fetches whole blocks of 64 KiB (decision 0050).
    let blocks: Mutex<BlockCache>
    /// Told of each damaged copy, and when it is made good.
    let rot: @Sendable (ChunkRot) -> Void
    /// Rings when the spaces or the view have changed.
    let alarm = Alarm()
    /// These ring when a space has applied entries.
    let roomAlarm = Alarm()
    let surveyAlarm = Alarm()
    let packingAlarm = Alarm()
    let placementAlarm = Alarm()
    private let state = Mutex(State())

    struct State {
        var client: FilesClient?
        var listener: ChunkListener?
        var address = ""
        var upkeep: Task<Void, Never>?
        var spaces: [GroupID: Space] = [:]
        var peers: [NodeID: ChunkPeer] = [:]
        /// As the core last said.
        var reachable: [MemberID] = []
        var agreedVersion: UInt16 = 0
        var rooms = NodeRooms()
        /// Grows with each change of `rooms`.
        var roomChanges: UInt64 = 0
        /// Copies here that were found to be bad, and not put right yet.
        var damaged: Set<DamagedCopy> = []
    }

    /// What this run is to a space.
    struct Space {
        var writer = ChunkWriter()
        var holders: [ChunkHolder] = []
        var placement = Placement()
        var upkeep: SpaceUpkeep?
        var lastCompacted: ChunkName?
        /// `NodeRooms.available`, and what it was computed from.
        var available: (bytes: Int, roomChanges: UInt64)?
        /// Admitted, and not answered yet.
        var underWay = ContentsDemand()
        var shortage = RoomShortage()
    }

    static var now: Instant { Instant(nanoseconds: NIODeadline.now().uptimeNanoseconds) }

    /// What contents are cut into, where there is room in memory for that.
    package static let pieceBytes = 1 << 20
    /// What they are cut into where there is not.
    package static let blockBytes = ChunkFormat.blockBytes
    static let bringPatience = TimeAmount.seconds(10)
    /// Slots that a chunk is tried in, while their holders turn out to be full or failing.
    private static let maxSlotsTried = 4
    private static let fetchPatience = TimeAmount.seconds(1)

    /// To be called off the core loop, whose threads share its descriptors.
    ///
    /// - Parameters:
    ///   - loop: the core loop.
    ///   - chunkLoop: has the sockets.
    package init(
        _ options: ChunkStoreOptions, disk: ChunkDisk, loop: any EventLoop, chunkLoop: any EventLoop, logger: Logger,
        rot: @escaping @Sendable (ChunkRot) -> Void = { _ in }
    ) {
        self.rot = rot
        self.options = options
        self.disk = disk
        self.backlog = ChunkBacklog(maxBytes: max(options.memory, ChunkBacklog.minBytes))
        self.loop = loop
        self.chunkLoop = chunkLoop
        self.logger = logger
        self.room = Room(blocks: options.memory / (4 * Self.blockBytes))
        self.blocks = Mutex(BlockCache(blocks: options.memory / (4 * Self.blockBytes)))
        self.readers = NIOThreadPool(numberOfThreads: 2)
        self.readers.start()
        disk.onVanished { [weak self] in self?.foundVanished($0, with: $1) }
    }

    /// After `stop`.
    package func close() {
        self.disk.close()
        self.readers.shutdownGracefully { _ in }
    }

    // MARK: Server

    package func start(
        _ gateway: any SpaceGateway, _ spaces: any SpaceDirectory, host: String, port: Int,
        _ done: @escaping (Result<Int, any Error>) -> Void
    ) {
        let client = FilesClient(gateway, spaces, loop: self.loop, serverLoop: self.chunkLoop)
        let own = ChunkAddressee(cluster: self.options.cluster, member: self.options.member, run: self.options.run)
        let listener = ChunkListener(
            loop: self.chunkLoop, disk: self.disk, own: own, keys: self.options.keys,
            encryption: self.options.encryption, readers: self.readers, maxUnderWay: self.options.memory / 8,
            backlog: self.backlog
        ) { [weak self] in self?.foundDamage(to: $0.name, in: $1, at: $2) }
        let bound = NIOLoopBound(done, eventLoop: self.loop)
        let shownHost = self.options.host.contains(":") ? "[\(self.options.host)]" : self.options.host
        self.chunkLoop.flatSubmit {
            listener.listen(host: host, port: port).map { port in
                self.state.withLock { state in
                    state.client = client
                    state.listener = listener
                    state.address = "\(shownHost):\(port)"
                    state.upkeep = self.options.keepsUp ? Task { await self.keepUp() } : nil
                }
                return port
            }
        }
        .hop(to: self.loop)
        .whenComplete { bound.value($0) }
    }

    package func stop() {
        let (listener, upkeep, peers) = self.state.withLock { state in
            defer { state = State() }
            return (state.listener, state.upkeep, state.peers)
        }
        upkeep?.cancel()
        listener?.close()
        for peer in peers.values { peer.close() }
    }

    func client() throws(ChunkFailure) -> FilesClient {
        guard let client = self.state.withLock({ $0.client }) else {
            throw ChunkFailure(description: "The node is starting or stopping.")
        }
        return client
    }

    @discardableResult
    func withState<Result: Sendable>(_ body: (inout State) -> Result) -> Result { self.state.withLock { body(&$0) } }

    // MARK: Spaces

    /// What this node keeps of a space beside the log.
    package func usage(of group: GroupID) -> (chunks: Int, bytes: Int) { self.disk.usage(of: group) }

    /// Makes sure that the space knows this run, so that it may hold handles and write chunks.
    package func claim(_ group: GroupID) async throws {
        guard self.withState({ $0.spaces[group]?.writer.number }) == nil else { return }
        let client = try self.client()
        if let command = try await self.lookForHolders(of: group).placement.change(toward: client.view()) {
            _ = try await client.send(command, to: group)
        }
        try await self.claimWriter(in: group)
        try await self.lookForHolders(of: group)
    }

    func claimWriter(in group: GroupID) async throws {
        let client = try self.client()
        let claim = FilesCommand.claim(
            self.options.member, run: self.options.run, address: self.withState { $0.address })
        let reply = try await client.send(claim, to: group)
        guard case .claimed(let writer) = reply else { throw FilesFailure.unreadable }
        self.withState { $0.spaces[group, default: Space()].writer.number = writer }
    }

    @discardableResult
    func lookForHolders(of group: GroupID) async throws -> ChunkPage {
        let reply = try await self.client().ask(.chunks(after: .max, limit: 0), in: group)
        guard case .chunks(let page) = reply else { throw FilesFailure.unreadable }
        self.learn(page, of: group)
        return page
    }

    func learn(_ page: ChunkPage, of group: GroupID) {
        self.withState { state in
            state.spaces[group, default: Space()].holders = page.holders
            state.spaces[group]!.placement = page.placement
            state.spaces[group]!.available = nil
        }
    }

    /// Notices segment files that were deleted.
    func checkFiles() async throws {
        let disk = self.disk
        try await self.readers.runIfActive { disk.checkFiles() }
    }

    /// This node is not among them.
    func peers(of group: GroupID) -> [ChunkPeer] {
        self.withState { state in
            (state.spaces[group]?.holders ?? []).filter { $0.member.node != self.options.member.node }.map { holder in
                if let peer = state.peers[holder.member.node], peer.holder.run == holder.run,
                    peer.holder.address == holder.address
                {
                    return peer
                }
                let peer = ChunkPeer(
                    holder, cluster: self.options.cluster, keys: self.options.keys,
                    encryption: self.options.encryption, loop: self.chunkLoop,
                    maxUnderWay: self.options.memory / 8)
                state.peers.updateValue(peer, forKey: holder.member.node)?.close()
                return peer
            }
        }
    }

    // MARK: Writing

    /// Returns once `bytes` are durable at a majority. The chunk has no name yet: an entry is to give it one, and then, or when
    /// none will, `settle` is to be called.
    ///
    /// - Parameter bytes: 1 to `Chunk.maxBytes`.
    /// - Returns: the chunk, and the placement that it was written for.
    func write(
        _ bytes: [UInt8], in group: GroupID, for purpose: ChunkPurpose
    ) async throws -> (chunk: Chunk, placement: UInt64) {
        try await self.claim(group)
        let sums = bytes.withUnsafeBytes { ChunkFormat.sums(of: $0) }
        let check = ChunkFormat.check(sums, length: bytes.count, self.disk.key)
        let isSpread = self.withState { $0.spaces[group]?.placement.isSpread ?? false }
        var slotsLeft = isSpread ? Self.maxSlotsTried : 1
        var failed: Set<MemberID> = []
        while true {
            // The last slot waits for its holders, as their failures may pass.
            let isLast = slotsLeft == 1
            let name = try self.nextName(in: group, for: purpose, bytes: bytes.count, without: isLast ? [] : failed)
            let chunk = Chunk(name: name, length: UInt32(bytes.count), check: check)
            do {
                return (chunk, try await self.bring(chunk, bytes, sums, in: group, for: purpose, insists: isLast))
            } catch {
                self.settle([chunk], in: group)
                slotsLeft -= 1
                if let holders = error as? FailedHolders {
                    failed.formUnion(holders.members)
                    continue
                }
                guard case FilesFailure.declined(.disksFull) = error else { throw error }
                if slotsLeft > 0 { continue }
                if purpose == .upload {
                    self.noteShortage(in: group)
                    try await self.client().onCore { node, done in done(node.gateway.noteRefusal(in: group)) }
                }
                throw error
            }
        }
    }

    private func nextName(
        in group: GroupID, for purpose: ChunkPurpose, bytes: Int, without failed: Set<MemberID>
    ) throws(ChunkFailure) -> ChunkName {
        let name = self.withState { state in
            let placement = state.spaces[group]?.placement ?? Placement()
            let reachable = state.reachable.filter { !failed.contains($0) }
            let full = state.rooms.full(for: purpose, bytes: ChunkFormat.recordBytes(bytes))
            return state.spaces[group]?.writer.nextName(in: placement, reachable: reachable, full: full)
        }
        guard let name else { throw ChunkFailure(description: "The node is starting or stopping.") }
        return name
    }

    /// Their entry has taken effect, or nobody will send one.
    func settle(_ chunks: [Chunk], in group: GroupID) {
        self.withState { state in
            for chunk in chunks where state.spaces[group]?.writer.number != nil {
                state.spaces[group]!.writer.settle(chunk.name)
            }
        }
    }

    /// - Parameter insists: holders that have failed are asked again. Otherwise it throws `FailedHolders`.
    /// - Returns: the placement for which there are enough copies now.
    func bring(
        _ chunk: Chunk, _ bytes: [UInt8], _ sums: [UInt32], in group: GroupID, for purpose: ChunkPurpose,
        insists: Bool = true
    ) async throws -> UInt64 {
        let contents = ByteBuffer(bytes: bytes)
        let knowsPurposes = self.withState { $0.agreedVersion >= Feature.chunkRooms.version }
        let kind = ChunkFrame.Kind(bringing: knowsPurposes ? purpose : .upload)
        var reasons: [CopyFailure] = []
        for attempt in 0..<24 {
            if attempt > 0 {
                // A holder may have been restarted at another address, or be about to claim a new space.
                try await Task.sleep(for: .milliseconds(min(250, 5 << attempt)))
                try await self.lookForHolders(of: group)
            }
            let placement = self.withState { $0.spaces[group]?.placement ?? Placement() }
            let lacksRoom = self.withState {
                $0.rooms.needsAbsentHolder(for: chunk, purpose, in: placement, reachable: $0.reachable)
            }
            if lacksRoom { throw FilesFailure.declined(.disksFull) }
            // The copies of others, such as of a disk that is not among the cluster's yet, count for nothing.
            let members = placement.members(for: chunk.name)
            let peers = self.peers(of: group).filter { members.contains($0.holder.member) }
            let (me, ready) = (self.options.member, peers.filter { !$0.isBehind })
            let asked = placement.isEnough(Set(ready.map(\.holder.member) + [me]), for: chunk.name) ? ready : peers
            let own = placement.keeps(chunk.name, at: me.node) ? [me] : []
            let copies = CopyCount(CopyTally(of: chunk.name, placement, asked: asked.map(\.holder.member) + own))
            if !own.isEmpty {
                self.backlog.write(chunk, bytes, sums: sums, in: group, for: purpose, to: self.disk) { outcome in
                    switch outcome {
                    case .durable: copies.made(me)
                    case .full(let reason):
                        self.noteRefusal(of: purpose, by: me.node)
                        copies.failed(me, CopyFailure("this node: \(reason)", code: .diskFull))
                    case .failed(let reason): copies.failed(me, CopyFailure("this node: \(reason)"))
                    }
                }
            }
            for peer in asked {
                let member = peer.holder.member
                Task {
                    do {
                        let answer = try await peer.ask(
                            kind, ChunkQuestion.head(group, chunk), contents, patience: Self.bringPatience)
                        if answer.kind == .done { return copies.made(member) }
                        let failure = CopyFailure(encoded: Array(buffer: answer.body))
                        if failure.code == .diskFull { self.noteRefusal(of: purpose, by: member.node) }
                        copies.failed(member, CopyFailure("node \(member): \(failure.text)", code: failure.code))
                    } catch { copies.failed(member, CopyFailure("\(error)")) }
                }
            }
            reasons = await copies.outcome()
            if reasons.isEmpty { return placement.version }
            // Another attempt finds them as full, and whoever writes is to know at once.
            // But a member that was not asked, as it is busy or has yet to claim a new space, may complete the majority.
            let isFinal = asked.count + own.count >= members.count || reasons.count * 2 >= members.count
            if isFinal, reasons.allSatisfy({ $0.code == .diskFull }) { throw FilesFailure.declined(.disksFull) }
            let failed = copies.failedMembers
            guard insists || placement.isEnough(Set(members).subtracting(failed), for: chunk.name) else {
                throw FailedHolders(members: failed)
            }
        }
        throw ChunkFailure(
            description:
                "Contents could not be written to a majority of the nodes: \(reasons.map(\.text).joined(separator: "; "))."
        )
    }

    // MARK: Reading

    /// A part of a chunk, checked. From this node's disk, or else from whoever has it: that one holder lacks it says nothing.
    func read(_ chunk: Chunk, _ range: Range<Int>, in group: GroupID, attempts: Int = 4) async throws -> [UInt8] {
        let disk = self.disk
        let found = try await self.readers.runIfActive { disk.read(chunk, range, in: group) }
        switch found {
        case .blocks(_, let blocks) where blocks.count == range.count: return blocks
        case .blocks(_, let blocks): return blocks.withUnsafeBytes { ChunkFormat.cut(range, from: $0) }
        case .damaged(let place): self.foundDamage(to: chunk.name, in: group, at: place)
        case .absent: break
        }
        var reasons: [String] = []
        for attempt in 0..<attempts {
            if attempt > 1 { try await Task.sleep(for: .milliseconds(250)) }
            if attempt > 0 { try await self.lookForHolders(of: group) }
            reasons = []
            let (peers, reachable) = (self.peers(of: group), self.withState { $0.reachable })
            let holders = self.withState { $0.spaces[group]?.placement.members(for: chunk.name) ?? [] }
            // The holders share the reads.
            let first = holders.isEmpty ? nil : holders[Int(chunk.name.number) % holders.count]
            func rank(_ peer: ChunkPeer) -> Int {
                let member = peer.holder.member
                return !reachable.contains(member) ? 3 : member == first ? 0 : holders.contains(member) ? 1 : 2
            }
            for peer in peers.sorted(by: { rank($0) < rank($1) }) {
                // On a crowded link one connection can stand still for seconds.
                let patience = Self.fetchPatience * (reachable.contains(peer.holder.member) ? attempt + 1 : 1)
                do {
                    return try await self.fetch(chunk, range, in: group, from: peer, timeout: patience).bytes
                } catch { reasons.append("\(error)") }
            }
        }
        let reason = reasons.isEmpty ? "there is no other node" : reasons.joined(separator: "; ")
        throw ChunkFailure(description: "No copy of a part of the contents can be read now: \(reason).")
    }

    func fetch(
        _ chunk: Chunk, _ range: Range<Int>, in group: GroupID, from peer: ChunkPeer, timeout: TimeAmount
    ) async throws -> (bytes: [UInt8], sums: [UInt32]) {
        var head = ChunkQuestion.head(group, chunk)
        head.append(littleEndian: UInt32(range.lowerBound))
        head.append(littleEndian: UInt32(range.count))
        let answer = try await peer.ask(.fetch, head, patience: timeout)
        guard answer.kind == .done, let found = self.cut(range, of: chunk, from: answer.body) else {
            throw ChunkFailure(description: "node \(peer.holder.member) does not have it")
        }
        return found
    }

    private func cut(
        _ range: Range<Int>, of chunk: Chunk, from body: ByteBuffer
    ) -> (bytes: [UInt8], sums: [UInt32])? {
        var body = body
        var sums: [UInt32] = []
        for _ in stride(from: 0, to: Int(chunk.length), by: ChunkFormat.blockBytes) {
            guard let sum = body.readInteger(endianness: .little, as: UInt32.self) else { return nil }
            sums.append(sum)
        }
        return body.withUnsafeReadableBytes { blocks in
            guard ChunkFormat.areRight(blocks, range, of: chunk, sums: sums, self.disk.key) else { return nil }
            return (ChunkFormat.cut(range, from: blocks), sums)
        }
    }
}

/// Waits until enough copies are made, or cannot be.
private final class CopyCount: Sendable {
    private struct State {
        var tally: CopyTally
        var failed: Set<MemberID> = []
        var reasons: [CopyFailure] = []
        var waiting: CheckedContinuation<[CopyFailure], Never>?
        var outcome: [CopyFailure]? {
            self.tally.isEnough.map {
                $0 ? [] : self.reasons.isEmpty ? [CopyFailure("too few nodes are reachable")] : self.reasons
            }
        }
    }

    private let state: Mutex<State>

    init(_ tally: CopyTally) { self.state = Mutex(State(tally: tally)) }

    var failedMembers: Set<MemberID> { self.state.withLock { $0.failed } }

    func made(_ member: MemberID) { self.answered(by: member, failure: nil) }
    func failed(_ member: MemberID, _ reason: CopyFailure) { self.answered(by: member, failure: reason) }

    private func answered(by member: MemberID, failure: CopyFailure?) {
        let waiting = self.state.withLock { state -> (CheckedContinuation<[CopyFailure], Never>, [CopyFailure])? in
            state.tally.answered(by: member, isDurable: failure == nil)
            if let failure {
                state.reasons.append(failure)
                state.failed.insert(member)
            }
            guard let outcome = state.outcome, let waiting = state.waiting else { return nil }
            state.waiting = nil
            return (waiting, outcome)
        }
        waiting?.0.resume(returning: waiting!.1)
    }

    /// Empty once there are enough; else why not.
    func outcome() async -> [CopyFailure] {
        await withCheckedContinuation { continuation in
            let outcome = self.state.withLock { state in
                if state.outcome == nil { state.waiting = continuation }
                return state.outcome
            }
            if let outcome { continuation.resume(returning: outcome) }
        }
    }
}
