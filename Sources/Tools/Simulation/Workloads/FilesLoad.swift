import Catalog
import Files
import NodeCore
import Replication

/// A space of files (`Workload.files`), with clients that put, get and delete objects of chunks at every node, and with mounts.
final class FilesLoad: WorldPart, SimulatedLoad {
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

        /// The ranges in which it is read, as a reply names at most 64 chunks.
        var reads: [(range: FileRange, chunks: [Chunk])] {
            stride(from: 0, to: self.chunks.count, by: 64).map { at in
                (at == 0 ? .all : .from(UInt64(at * Chunk.maxBytes), last: .max), Array(self.chunks[at...].prefix(64)))
            }
        }
    }

    private static let name = "photos"
    /// Below those of the other loads.
    private static let clients: Range<ClientID> = 1 << 58..<1 << 59

    private(set) var group: GroupID?
    /// By node.
    private(set) var processes: [Int: FilesProcess] = [:]
    private var disks: [Int: SimulatedChunks] = [:]
    /// By node: acknowledged before its process started, so it has to hold them when it is first `up`.
    var owed: [Int: [Chunk]] = [:]
    /// Each has its index as its key, and is put once.
    var objects: [Object] = []
    private(set) lazy var small = SmallObjects(self.world)
    private(set) lazy var cleanup = BucketCleanup(self.world)
    private(set) lazy var spread = ChunkSpread(self.world)
    private lazy var sizes = DrawnSizes(self.world, maxWriteBytes: 1 << 30, maxTotalBytes: 2 << 30)
    private lazy var check = FilesCheck(self.world)
    /// The version of the register at which a drain down to two voters was requested.
    var lastDrainToTwo: UInt64?
    /// The disks that have ever had each chunk.
    var stored: [Chunk: Set<MemberID>] = [:]
    private(set) var mounts: [SimulatedMount] = []
    private(set) var mixed: MixedClient?
    /// Nodes that have taken a PUT since the healing.
    var served: Set<Int> = []
    private var lastClient = FilesLoad.clients.lowerBound

    func nextClient() -> ClientID {
        self.lastClient += 1
        return self.lastClient
    }

    static func key(_ object: Int) -> [UInt8] { Array("\(object)".utf8) }

    func begin() { self.after(.milliseconds(100)) { try self.superviseFiles() } }

    /// Creates the space, starts the files service of each process that knows it, and checks the invariants.
    private func superviseFiles() throws {
        guard self.phase != .done else { return }
        self.after(.milliseconds(10)) { try self.superviseFiles() }
        for node in self.present where self.processes[node.index] == nil {
            guard node.isAwake, let core = node.core else { continue }
            if let group = core.spaces.first(where: { $0.name == Self.name })?.group.id {
                if self.group == nil { self.startFilesClients(in: group) }
                try self.readIndexOfChunks(at: node)
                self.processes[node.index] = FilesProcess(self.world, on: node, group)
                self.processes[node.index]!.wake()
            } else if self.group == nil, core.nodes.count == self.voting.count, core.inspect(.system)?.role == .leader {
                var wish = SpaceTable.Wish(name: Self.name, kind: .files, members: core.nodes)
                // The catalog refuses primary-backup for files. The cache beside them has it.
                wish.strategy = self.mayLoseTails ? .inSync : self.options.strategy
                self.begin(node)
                core.offer(.create(wish), from: self.nextClient())
                self.scheduleTurn(node)
            }
        }
        try self.check.checkChunks()
        try self.small.checkPacks()
    }

    /// Whether the reply was for the files service of the node.
    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) -> Bool {
        guard Self.clients.contains(reply.client) else { return false }
        node.core!.desk.closed(reply.client)
        self.processes[node.index]?.answered(reply.client, SpaceAnswer(reply.outcome, bytes))
        return true
    }

    func noteOwedChunks(of node: SimulatedNode) {
        self.owed[node.index] = self.objects.filter { $0.state == .acknowledged }.flatMap(\.chunks) + self.small.named
    }

    func processEnded(at node: SimulatedNode) { self.processes.removeValue(forKey: node.index)?.end() }

    func chunks(of node: SimulatedNode) -> SimulatedChunks {
        if let disk = self.disks[node.index], disk.owner == node.member, disk.medium === node.disk { return disk }
        let disk = SimulatedChunks(of: node, isSmall: self.cleanup.hasSmallDisks)
        self.disks[node.index] = disk
        return disk
    }

    var hasMountSessions: Bool {
        self.present.contains { $0.core?.agreedVersion ?? 0 >= Feature.mountSessions.version }
    }

    /// The nodes that have to take a PUT after the healing, and have not. Before version 7 only voters can.
    var nodesWithoutPut: [SimulatedNode] {
        (self.hasMountSessions ? self.present : self.voting).filter { !self.served.contains($0.index) }
    }

    var lack: String? { self.check.isSettled ? nil : "files that serve, with all chunks" }

    func checkEnd() throws { try self.check.checkEnd() }

    func add(to report: inout SimulationReport) {
        report.objects = self.objects.count { $0.state != .sent }
        let kept = self.objects.filter { $0.state != .sent }
        report.largestWrite = kept.map { $0.chunks.reduce(0) { $0 + Int($1.length) } }.max() ?? 0
        report.bucketRefusals = self.cleanup.refusals
        report.relocations = self.cleanup.relocations
    }

    // MARK: Clients

    private func startFilesClients(in group: GroupID) {
        self.group = group
        self.mounts = (0..<2).map { SimulatedMount(self.world, name: $0) }
        self.objectClientActs()
        self.small.act()
        self.spread.act()
        self.cleanup.act()
        if self.hasMixedClient { self.mixed = MixedClient(self.world) }
    }

    /// In an eighth of the runs.
    private var hasMixedClient: Bool {
        self.options.variation.hasMixedClient && self.options.bug == nil && self.options.archive == nil
            && !self.options.workload.hasProxy
    }

    private func objectClientActs() {
        guard self.phase != .done else { return }
        self.after(self.random.below(.milliseconds(60))) { self.objectClientActs() }
        guard self.phase == .faults else {
            guard let node = self.nodesWithoutPut.first, let process = self.processes[node.index] else { return }
            return self.cleanup.hasSmallDisks ? self.cleanup.putAgain(at: process) : self.put(at: process)
        }
        guard let process = self.processes[self.anyNode(&self.random).index] else { return }
        let object = Int(self.random.below(UInt64(self.objects.count + 1)))
        guard object < self.objects.count, self.objects[object].state == .acknowledged
        else { return self.put(at: process) }
        switch self.random.below(3) {
        case 0: self.put(at: process)
        case 1: self.get(object, at: process)
        default:
            self.objects[object].state = .deleted
            process.after(100_000) {
                process.submit(.write, FilesCommand.remove([Self.key(object)], .none).encoded) { _ in }
            }
        }
    }

    private func put(at process: FilesProcess) {
        let (object, count, isHealed) = (self.objects.count, 1 + Int(self.random.below(3)), self.phase != .faults)
        self.objects.append(Object())
        process.after(100_000) {
            try process.write(chunks: count, orBytes: self.sizes?.nextWrite()) { chunks, source in
                self.objects[object].chunks = chunks
                return .write(source, to: .object(key: Self.key(object), .none), .none, metadata: [])
            } done: { reply in
                guard case .written? = reply, self.objects[object].state == .sent else { return }
                self.objects[object].state = .acknowledged
                if isHealed { self.served.insert(process.node.index) }
            }
        }
    }

    private func get(_ object: Int, at process: FilesProcess) {
        process.after(100_000) {
            for (range, chunks) in self.objects[object].reads {
                process.submit(.read, FilesQuery.object(key: Self.key(object), range, limit: 1).encoded) { reply in
                    guard let reply, self.objects[object].state == .acknowledged, reply.chunks != chunks else { return }
                    throw Violation(
                        .objectsReadable, "a GET of object \(object) at node \(process.node.number) gives \(reply)")
                }
            }
        }
    }

    // MARK: Faults

    /// At a start. The file may have rotted while the node was down.
    private func readIndexOfChunks(at node: SimulatedNode) throws {
        let disk = self.chunks(of: node)
        disk.segments.keepsStamps = self.options.bug == .trustsOldListings
        if self.world.happens(.indexRot) { disk.segments.corruptIndex(&self.random) }
        guard let segment = disk.segments.start() else { return }
        throw Violation(.indexListsCopies, "node \(node.number) takes other chunks than segment \(segment) has")
    }

    func injectDeletedChunks(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        guard self.faults.bound.isMinorityDamaged(with: node) else { return }
        let names = self.chunks(of: node).deleteFiles(&draw)
        self.owed[node.index]?.removeAll { names.contains($0.name) }
        self.note(.chunksDeleted, node, UInt64(names.count))
    }

    /// From the applied state of a running node.
    func ask(_ query: FilesQuery, at node: SimulatedNode) -> FilesReply? {
        guard let group = self.group, let machine = node.core?.machine(of: group) else { return nil }
        var call = Call()
        _ = query.encoded.withUnsafeBytes { machine.read($0, &call) }
        return try? FilesReply(call.reply).withoutNotes
    }

    func namedChunks(at node: SimulatedNode) -> [Chunk] {
        var (named, after): ([Chunk], UInt64) = ([], 0)
        while after < .max, case .chunks(let page)? = self.ask(.chunks(after: after, limit: .max), at: node) {
            named += page.named
            after = page.through
        }
        return named
    }
}

/// A part of `FilesLoad`.
class FilesPart: WorldPart {
    var files: FilesLoad { self.world.files! }
}

extension FilesReply {
    /// Of an object.
    var chunks: [Chunk]? {
        guard case .object(_, _, _, let pieces) = self else { return nil }
        return pieces.compactMap { if case .chunk(let chunk, _, _) = $0 { chunk } else { nil } }
    }
}
