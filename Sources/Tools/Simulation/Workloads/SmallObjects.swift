import Files
import NodeCore
import Replication

/// Objects whose contents come by the log, and the packs that nodes move them to.
final class SmallObjects: FilesPart {
    /// Room for about five objects.
    static let packBytes = 500

    /// Each has its index as its key, and is put once.
    var states: [FilesLoad.Object.State] = []
    /// The bytes of every pack that was ever written.
    var packs: [Chunk: [UInt8]] = [:]
    /// By the number of contents: the packs that they were written to.
    var written: [UInt64: [Chunk]] = [:]
    /// The chunks that extents were to move to, from each sparse one.
    var successors: [Chunk: [Chunk]] = [:]
    /// Packs whose entries were acknowledged.
    var named: [Chunk] = []

    static func key(_ object: Int) -> [UInt8] { Array("small/\(object)".utf8) }
    private static func query(_ object: Int) -> FilesQuery { .object(key: Self.key(object), .all, limit: .max) }
    static func contents(_ object: Int) -> [UInt8] {
        (0..<80 + object % 40).map { UInt8(truncatingIfNeeded: object &* 31 &+ $0) }
    }

    var acknowledged: [Int] { self.states.indices.filter { self.states[$0] == .acknowledged } }

    /// Nil for a chunk that is no pack.
    func bytes(of piece: ContentPiece) -> [UInt8]? {
        if case .packed(let piece) = piece { return self.packs[piece.chunk].map { Array($0[piece.range]) } }
        if case .bytes(let bytes) = piece { return bytes }
        if case .chunk(let chunk, let start, let length) = piece {
            return self.packs[chunk].map { Array($0.dropFirst(Int(start)).prefix(Int(length))) }
        }
        return nil
    }

    private func check(_ reply: FilesReply?, of object: Int) throws {
        guard case .object(_, _, _, let pieces)? = reply, pieces.map(self.bytes) == [Self.contents(object)] else {
            throw Violation(.objectsReadable, "small object \(object) is missing, or has other contents")
        }
    }

    func act() {
        guard self.phase == .faults else { return }
        self.after(self.random.below(.milliseconds(40))) { self.act() }
        guard let process = self.files.processes[self.anyNode(&self.random).index] else { return }
        let choice = self.random.below(6)
        guard choice >= 3, self.acknowledged.count > 8,
            let object = self.acknowledged.randomElement(using: &self.random)
        else {
            let object = self.states.count
            self.states.append(.sent)
            let put = FilesCommand.write(
                .bytes(Self.contents(object)), to: .object(key: Self.key(object), .none), .none,
                metadata: [])
            return process.after(100_000) {
                guard process.admits(put) else { return }
                process.submit(.write, put.encoded) { reply in
                    if case .written? = reply, self.states[object] == .sent { self.states[object] = .acknowledged }
                }
            }
        }
        guard choice == 3 else {
            self.states[object] = .deleted
            let removal = FilesCommand.remove([Self.key(object)], .none)
            return process.after(100_000) { process.submit(.write, removal.encoded) { _ in } }
        }
        process.after(100_000) {
            process.submit(.read, Self.query(object).encoded) { reply in
                if reply != nil, self.states[object] == .acknowledged { try self.check(reply, of: object) }
            }
        }
    }

    /// At all times: what has left a node's memory is in a pack on some disk. That may be a later pack than the node knows of.
    func checkPacks() throws {
        guard let node = self.present.first(where: { $0.core?.health.isReady == true }) else { return }
        let disks = self.present.map(self.files.chunks)
        func isKept(_ chunk: Chunk) -> Bool {
            disks.contains { $0.holds(chunk) } || self.successors[chunk, default: []].contains(where: isKept)
        }
        for object in self.acknowledged {
            guard case .object(_, _, _, let pieces)? = self.files.ask(Self.query(object), at: node) else { continue }
            let homes: [Chunk]
            switch pieces.first {
            case .packed(let piece): homes = self.written[piece.number, default: []]
            case .chunk(let chunk, _, _): homes = [chunk]
            case .bytes, nil: continue
            }
            guard homes.contains(where: isKept) else {
                throw Violation(.objectsReadable, "no node has a pack with small object \(object)")
            }
        }
    }

    /// At the end.
    func checkSmallObjects(at node: SimulatedNode) throws {
        for object in self.acknowledged { try self.check(self.files.ask(Self.query(object), at: node), of: object) }
    }
}
