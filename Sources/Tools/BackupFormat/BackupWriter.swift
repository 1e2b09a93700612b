package import AdminAPI

/// Writes one backup. It stores only the pieces that the latest backup lacks.
package final class BackupWriter {
    private static let alwaysCheckedBytes = 256 << 20
    private static let checkingTurns: UInt32 = 24

    private let repository: Repository
    private let marker: BackupName
    private var manifest: Manifest
    /// By tag.
    private var known: [[UInt8]: (piece: Piece, isUsed: Bool)] = [:]
    /// Of the backup that this one builds on.
    private var earlierSpaces: [Manifest.Space] = []
    private var pack: Pack
    private var packed: [UInt8] = []
    /// Full packs, until they make a `Wave`.
    private var wave: [(name: String, bytes: [UInt8])] = []

    /// An error came from the target, and so no other space can be saved either.
    package private(set) var hasTargetFailed = false

    package var id: BackupID { self.marker.id }

    /// Makes a backup of what `body` adds. If that fails, its objects are deleted again.
    ///
    /// - Parameters:
    ///   - nonce: random.
    ///   - isFull: use no piece of an earlier backup.
    ///   - checksAll: read back every piece that it would share.
    package static func write(
        to repository: Repository, series: String, cluster: String? = nil, owner: HistoryName? = nil, started: UInt32,
        nonce: UInt32,
        isFull: Bool = false, checksAll: Bool = false, _ body: (BackupWriter) throws -> Void
    ) throws -> Manifest {
        let earlier = try repository.listing()
        // A backup of a few spaces, made by hand, would have the schedule store all the others again.
        let alike = earlier.backups.filter { BackupName.isOfBases(series) ? $0.series == series : !$0.isBase }
        let parent =
            alike.last { $0.kind == .whole || $0.kind == .partial && $0.series == series }
            ?? alike.last(where: \.isFinished)
        let id = BackupID(sequence: earlier.lastSequence &+ 1, nonce: nonce)
        let marker = BackupName(id: id, series: series, kind: .marker, parent: parent?.id)
        let writer = BackupWriter(repository, marker: marker, started: started)
        writer.manifest.cluster = cluster
        writer.manifest.owner = owner
        do {
            try repository.store.put([], as: "\(marker)", in: .backups)
            if let base = try parent.flatMap(repository.intactManifest), !isFull {
                try writer.build(on: base, checksAll: checksAll)
            }
            try body(writer)
            // It would only push a useful backup out.
            if writer.manifest.spaces.isEmpty, writer.manifest.missing != nil {
                throw BackupError("nothing could be saved: \(writer.manifest.gaps.joined(separator: "; "))")
            }
            try writer.endPack(isLast: true)
            try writer.checkMarker()
        } catch {
            try? repository.store.delete("\(marker)", in: .backups)
            try? repository.sweep(at: started)
            throw error
        }
        return try writer.commit()
    }

    private init(_ repository: Repository, marker: BackupName, started: UInt32) {
        self.repository = repository
        self.marker = marker
        self.manifest = Manifest(id: "\(marker.id)", started: started)
        self.pack = Pack(owner: marker.id, number: 0)
    }

    /// Leaves out packs that are missing or truncated, and those that are mostly unused, so that they can be deleted in time.
    ///
    /// Corruption would pass from each backup to the next. So a share of the packs is read back, in turns.
    private func build(on parent: Manifest, checksAll: Bool) throws {
        self.earlierSpaces = parent.spaces
        var inherited: [Pack: [Piece]] = [:]
        for index in try parent.spaces.flatMap({ try Piece.list(in: $0.index) }) {
            guard let pieces = try? Piece.list(in: self.repository.load(index)) else { continue }
            for piece in pieces + [index] { inherited[piece.pack, default: []].append(piece) }
        }
        let sizes = try self.repository.store.list(.packs)
        let turns = checksAll || parent.bytes <= Self.alwaysCheckedBytes ? 1 : Self.checkingTurns
        var due: [[Piece]] = []
        for (pack, pieces) in inherited.sorted(by: { $0.key.name < $1.key.name }) {
            guard let size = sizes[pack.name], pieces.allSatisfy({ $0.range.upperBound <= size }),
                parent.packs[pack.name] ?? 0 >= size / 2
            else { continue }
            let isDue = (pack.owner.sequence &+ pack.number &+ self.id.sequence).isMultiple(of: turns)
            // A stream may use one piece many times.
            var seen: Set<Int> = []
            if isDue {
                due.append(pieces.filter { seen.insert($0.range.lowerBound).inserted })
            } else {
                self.inherit(pieces)
            }
        }
        for wave in Wave.split(due, bytes: { Piece.span(of: $0).count }) {
            for (pieces, contents) in zip(wave, (try? self.repository.load(wave)) ?? [])
            where contents.allSatisfy({ (try? $0.get()) != nil }) {
                self.inherit(pieces)
            }
        }
    }

    private func inherit(_ pieces: [Piece]) {
        for piece in pieces { self.known[piece.tag] = (piece, false) }
    }

    /// If `body` throws, the space is not added, and the call may be repeated.
    ///
    /// - Parameter progress: is told the size of each piece, and 0 for each object that is left out.
    package func add(
        _ definition: SpaceDefinition, progress: @escaping (Int) throws -> Void, _ body: (SpaceWriter) throws -> Void
    ) throws {
        let space = SpaceWriter(definition, in: self, progress: progress)
        try body(space)
        let finished = try space.finish()
        self.manifest.spaces.append(finished)
    }

    package func add(_ users: UserExport) { self.manifest.users = users }

    package func add(_ bases: Manifest.Bases) { self.manifest.bases = bases }

    package func addMissing(_ name: String, reason: String) {
        self.manifest.missing = (self.manifest.missing ?? []) + [Manifest.Missing(name: name, reason: reason)]
    }

    package func addExcluded(_ name: String) { self.manifest.excluded = (self.manifest.excluded ?? []) + [name] }

    /// After the last space.
    ///
    /// - Parameters:
    ///   - names: the order in which the manifest is to have the spaces.
    ///   - pinned: those that were saved as of the backup's moment.
    package func arrange(as names: [String], pinned: Set<String>) {
        let ranks = Dictionary(zip(names, 0...)) { first, _ in first }
        self.manifest.spaces.sort { ranks[$0.definition.name, default: 0] < ranks[$1.definition.name, default: 0] }
        let saved = self.manifest.spaces.map(\.definition)
        let isSingle = saved.count == 1 && saved[0].settings.shards == nil
        self.manifest.apart = isSingle ? [] : saved.map(\.name).filter { !pinned.contains($0) }
    }

    func store(_ plain: [UInt8]) throws -> Piece {
        let tag = self.repository.seal.tag(of: plain)
        if self.known[tag] == nil { self.known[tag] = (try self.append(plain, tag: tag), false) }
        return self.use(tag)
    }

    /// Nil unless this backup may share all of them.
    func share(_ pieces: ArraySlice<Piece>) -> [Piece]? {
        guard pieces.allSatisfy({ self.known[$0.tag] != nil }) else { return nil }
        return pieces.map { self.use($0.tag) }
    }

    /// - Parameter tag: of a known piece.
    private func use(_ tag: [UInt8]) -> Piece {
        let (piece, isUsed) = self.known[tag]!
        if !isUsed { self.manifest.packs[piece.pack.name, default: 0] += piece.range.count }
        self.known[tag] = (piece, true)
        return piece
    }

    func earlierStream(of name: String) -> EarlierStream? {
        self.earlierSpaces.first { $0.definition.name == name }.flatMap { EarlierStream($0, in: self.repository) }
    }

    private func append(_ plain: [UInt8], tag: [UInt8]) throws -> Piece {
        if self.packed.count + plain.count > Pack.maxBytes { try self.endPack(isLast: false) }
        self.packed += self.repository.seal.crypt(plain, tag: tag)
        return Piece(tag: tag, pack: self.pack, range: self.packed.count - plain.count..<self.packed.count)
    }

    private func endPack(isLast: Bool) throws {
        if !self.packed.isEmpty {
            self.wave.append((self.pack.name, self.packed))
            self.manifest.newBytes += self.packed.count
            self.packed = []
            self.pack.number += 1
        }
        // The first goes alone, so that a target that fails is noticed early.
        guard isLast || self.pack.number == 1 || self.wave.count >= Wave.maxBytes / Pack.maxBytes else { return }
        do { try self.repository.store.put(self.wave, in: .packs) } catch {
            self.hasTargetFailed = true
            throw error
        }
        self.wave = []
    }

    private var removed: BackupError { BackupError("backup \(self.id) was removed while it was being written") }

    private func checkMarker() throws {
        guard try self.repository.listing().names.contains(self.marker) else { throw self.removed }
    }

    /// After an error the marker stays and protects the packs, because the manifest may still arrive.
    private func commit() throws -> Manifest {
        let (store, bytes) = (self.repository.store, self.manifest.sealed(by: self.repository.seal))
        guard bytes.count <= Manifest.maxBytes else { throw BackupError("the backup's manifest exceeds 256 MiB") }
        var name = self.marker
        name.kind = self.manifest.gaps.isEmpty && self.manifest.excluded == nil ? .whole : .partial
        try store.put(bytes, as: "\(name)", in: .backups)
        // 1. This writer pauses before it stores the manifest. 2. Its marker expires, and its packs are swept. 3. It continues.
        guard try self.repository.listing().names.contains(self.marker) else {
            try store.delete("\(name)", in: .backups)
            throw self.removed
        }
        try? store.delete("\(self.marker)", in: .backups)
        return self.manifest
    }
}
