import Catalog
import Files
import Formats
import NodeCore
import Replication

/// A space of files (`Workload.files`), with clients that put, get and delete objects of chunks at every node, and with mounts.
final class FilesLoad {
    struct Object {
        enum State {
            /// Its PUT has not been acknowledged.
            case sent
            case acknowledged
            /// A deletion was sent, and may take effect at any time.
            case deleted
        }

        var chunks: [Chunk] = []
        var state = State.sent
    }

    static let name = "photos"
    /// Below those of the other loads.
    static let clients: Range<ClientID> = 1 << 58..<1 << 59

    var group: GroupID?
    /// By node.
    var processes: [Int: FilesProcess] = [:]
    var disks: [Int: SimulatedChunks] = [:]
    /// By node: acknowledged before its process started, so it has to hold them when it is first `up`.
    var owed: [Int: [Chunk]] = [:]
    /// Each has its index as its key, and is put once.
    var objects: [Object] = []
    let small = SmallObjects()
    let cleanup = BucketCleanup()
    /// The version of the register at which a drain down to two voters was requested.
    var lastDrainToTwo: UInt64?
    /// The disks that have ever had each chunk.
    var stored: [Chunk: Set<MemberID>] = [:]
    var mounts: [SimulatedMount] = []
    var mixed: MixedClient?
    /// Nodes that have taken a PUT since the healing.
    var served: Set<Int> = []
    private var lastClient = FilesLoad.clients.lowerBound

    func nextClient() -> ClientID {
        self.lastClient += 1
        return self.lastClient
    }

    static func key(_ object: Int) -> [UInt8] { Array("\(object)".utf8) }
}

extension World {
    func beginFiles() {
        guard self.files != nil else { return }
        self.after(.milliseconds(100)) { try $0.superviseFiles() }
    }

    /// Creates the space, starts the files service of each process that knows it, and checks the invariants.
    private func superviseFiles() throws {
        guard self.phase != .done, let load = self.files else { return }
        self.after(.milliseconds(10)) { try $0.superviseFiles() }
        for node in self.present where load.processes[node.index] == nil {
            guard node.isRunning, !node.isPaused, let core = node.core else { continue }
            if let group = core.spaces.first(where: { $0.name == FilesLoad.name })?.group.id {
                if load.group == nil { self.startFilesClients(in: group) }
                load.processes[node.index] = FilesProcess(self, on: node, group)
                load.processes[node.index]!.wake()
            } else if load.group == nil, core.nodes.count == self.voting.count, core.inspect(.system)?.role == .leader {
                var wish = SpaceTable.Wish(name: FilesLoad.name, kind: .files, members: core.nodes)
                // The catalog refuses primary-backup for files. The cache beside them has it.
                wish.strategy = self.mayLoseTails ? .inSync : self.options.strategy
                self.begin(node)
                CatalogCommand.create(wish).encoded().withUnsafeBytes {
                    _ = try? core.submit(.write, command: $0, from: load.nextClient(), to: .system)
                }
                self.scheduleTurn(node)
            }
        }
        try self.checkChunks()
        try self.checkPacks()
    }

    /// Whether the reply was for the files service of the node.
    func takeForFiles(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) -> Bool {
        guard let load = self.files, FilesLoad.clients.contains(reply.client) else { return false }
        node.core!.desk.closed(reply.client)
        load.processes[node.index]?.answered(reply.client, SpaceAnswer(reply.outcome, bytes))
        return true
    }

    func noteOwedChunks(of node: SimulatedNode) {
        guard let load = self.files else { return }
        load.owed[node.index] = load.objects.filter { $0.state == .acknowledged }.flatMap(\.chunks) + load.small.named
    }

    func endFiles(at node: SimulatedNode) { self.files?.processes.removeValue(forKey: node.index)?.end() }

    func chunks(of node: SimulatedNode) -> SimulatedChunks {
        if let disk = self.files!.disks[node.index], disk.owner == node.member, disk.medium === node.disk {
            return disk
        }
        let disk = SimulatedChunks(of: node, isSmall: self.hasSmallChunkDisks)
        self.files!.disks[node.index] = disk
        return disk
    }

    var hasMountSessions: Bool {
        self.present.contains { $0.core?.agreedVersion ?? 0 >= Feature.mountSessions.version }
    }

    /// The nodes that have to take a PUT after the healing, and have not. Before version 7 only voters can.
    var nodesWithoutPut: [SimulatedNode] {
        (self.hasMountSessions ? self.present : self.voting).filter { !self.files!.served.contains($0.index) }
    }

    // MARK: Clients

    private func startFilesClients(in group: GroupID) {
        self.files!.group = group
        self.files!.mounts = (0..<2).map { SimulatedMount(self, name: $0) }
        self.objectClientActs()
        self.smallObjectClientActs()
        self.spreadingOperatorActs()
        self.cleanerActs()
        if self.hasMixedClient { self.files!.mixed = MixedClient(self) }
    }

    /// In an eighth of the runs.
    private var hasMixedClient: Bool {
        self.options.seed % 8 == 3 && self.options.bug == nil && self.options.archive == nil
    }

    private func objectClientActs() {
        guard self.phase != .done, let load = self.files else { return }
        self.after(self.random.below(.milliseconds(60))) { $0.objectClientActs() }
        guard self.phase == .faults else {
            guard let node = self.nodesWithoutPut.first, let process = load.processes[node.index] else { return }
            return self.hasSmallChunkDisks ? self.putAgain(at: process) : self.put(at: process)
        }
        guard let process = load.processes[self.anyNode(&self.random).index] else { return }
        let object = Int(self.random.below(UInt64(load.objects.count + 1)))
        guard object < load.objects.count, load.objects[object].state == .acknowledged else {
            return self.put(at: process)
        }
        switch self.random.below(3) {
        case 0: self.put(at: process)
        case 1: self.get(object, at: process)
        default:
            load.objects[object].state = .deleted
            process.after(100_000) {
                process.submit(.write, FilesCommand.remove([FilesLoad.key(object)], .none).encoded) { _ in }
            }
        }
    }

    private func put(at process: FilesProcess) {
        let load = self.files!
        let (object, count, isHealed) = (load.objects.count, 1 + Int(self.random.below(3)), self.phase != .faults)
        load.objects.append(FilesLoad.Object())
        process.after(100_000) {
            try process.write(chunks: count) { chunks, source in
                load.objects[object].chunks = chunks
                return .write(source, to: .object(key: FilesLoad.key(object), .none), .none, metadata: [])
            } done: { reply in
                guard case .written? = reply, load.objects[object].state == .sent else { return }
                load.objects[object].state = .acknowledged
                if isHealed { load.served.insert(process.node.index) }
            }
        }
    }

    private func get(_ object: Int, at process: FilesProcess) {
        let load = self.files!
        process.after(100_000) {
            process.submit(.read, FilesQuery.object(key: FilesLoad.key(object), .all, limit: 1).encoded) { reply in
                guard let reply, load.objects[object].state == .acknowledged else { return }
                guard reply.chunks == load.objects[object].chunks else {
                    throw Violation(
                        .objectsReadable, "a GET of object \(object) at node \(process.node.number) gives \(reply)")
                }
            }
        }
    }

    // MARK: Faults

    func injectDeletedChunks(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        guard let load = self.files, self.isMinorityDamaged(with: node) else { return }
        let names = self.chunks(of: node).deleteFiles(&draw)
        load.owed[node.index]?.removeAll { names.contains($0.name) }
        self.note(.chunksDeleted, node, UInt64(names.count))
    }

    func injectDisksInTurn(_ draw: inout Random) {
        self.replaceInTurn(self.voting.shuffled(using: &draw)[...], seed: draw.next())
    }

    /// Each disk is wiped as soon as the cluster has made up for the one before.
    private func replaceInTurn(_ nodes: ArraySlice<SimulatedNode>, seed: UInt64) {
        guard self.phase == .faults, let node = nodes.first, !node.isOutside else { return }
        var draw = Random(seed: seed)
        let isDue = self.present.allSatisfy { self.damage(of: $0).isEmpty } && self.isMinorityDamaged(with: node)
        if isDue { self.wipe(node, &draw) }
        let seed = draw.next()
        self.after(.milliseconds(10)) { $0.replaceInTurn(isDue ? nodes.dropFirst() : nodes, seed: seed) }
    }

    /// Drains a node, or undoes the drain of one.
    func injectDrain(_ draw: inout Random) {
        let (asked, other) = (self.anyNode(&draw), self.anyNode(&draw))
        guard self.mayChangeNodes(through: asked), let register = asked.core?.register else { return }
        let drained = self.present.first { register[$0.founder.node]?.part == .drained }
        guard drained != nil || self.voting.count >= 3 else { return }
        let node = drained ?? other
        if drained == nil, self.voting.count == 3 { self.files?.lastDrainToTwo = register.version }
        self.request(.drain(node.founder.node, drained == nil), of: node, through: asked)
    }
}

extension FilesReply {
    /// Of an object.
    var chunks: [Chunk]? {
        guard case .object(_, _, _, let pieces) = self else { return nil }
        return pieces.compactMap { if case .chunk(let chunk, _, _) = $0 { chunk } else { nil } }
    }
}
