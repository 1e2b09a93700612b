import Archiving
import Catalog
package import Replication

/// Finds the moments that an archive's index promises, and that missing or corrupt batches have cost.
package struct ArchiveAudit {
    package struct Hole: Equatable, CustomStringConvertible {
        package var space: String
        /// Both ends can be restored.
        package var after: WallTime
        /// Nil if no base follows it.
        package var until: WallTime?
        var cause: String

        package var description: String {
            let subject = self.space == Source.systemName ? "no space can" : "'\(self.space)' cannot"
            let end = self.until.map { " and before \(timestamp($0))" } ?? ", until it has a new base"
            return "\(self.cause), so \(subject) be restored to moments after \(timestamp(self.after))\(end)"
        }
    }

    private typealias Damage = (numbers: ClosedRange<UInt64>, cause: String)
    /// A batch's changes without their contents.
    private typealias Steps = [StreamID: [(from: UInt64, to: UInt64)]]

    private let archive: StoredArchive
    private let repository: Repository

    package init(_ archive: StoredArchive, in repository: Repository) {
        self.archive = archive
        self.repository = repository
    }

    /// - Parameter readsAll: otherwise it only lists the batches, and finds no corrupt one.
    package func holes(readsAll: Bool, progress: (Int) throws -> Void = { _ in }) throws -> [Hole] {
        var holes: [Hole] = []
        for damage in try self.damage(readsAll: readsAll, progress) {
            for hole in try self.holes(of: damage)
            where !holes.contains(where: { $0.space == hole.space && $0.until == hole.until && $0.after <= hole.after })
            {
                holes.append(hole)
            }
        }
        return holes
    }

    /// How many chunks are stored, but have no sound copy.
    package func corruptChunks(progress: (Int) throws -> Void) throws -> Int {
        let largestChunk = 4 << 20
        let stored = try self.repository.chunks(of: self.archive.name)
        var corrupt: Set<ChunkKey> = []
        for wave in Wave.split(Array(stored.keys), bytes: { _ in largestChunk }) {
            let sound = try self.repository.load(chunks: wave, among: stored, in: self.archive.name)
            corrupt.formUnion(wave.filter { sound[$0] == nil })
            try progress(sound.values.reduce(0) { $0 + $1.count })
        }
        // The schedule may have deleted some meanwhile.
        return try corrupt.isEmpty ? 0 : corrupt.intersection(self.repository.chunks(of: self.archive.name).keys).count
    }

    private func damage(readsAll: Bool, _ progress: (Int) throws -> Void) throws -> [Damage] {
        guard var next = self.archive.backups.map(\.bases.firstBatch).min(), next <= self.archive.lastBatch else {
            return []
        }
        let numbers = next...self.archive.lastBatch
        var found: [Damage] = []
        func note(_ name: BatchName) {
            if name.number > next { found.append((next...name.number - 1, "batch \(next) is missing")) }
            next = name.number + 1
        }
        if readsAll {
            try self.repository.forEachBatch(of: self.archive.name, in: numbers) { name, read in
                note(name)
                if case .failure(let error) = read { found.append((name.number...name.number, error.description)) }
                try progress(name.bytes)
                return true
            }
        } else {
            try self.repository.forEachPage(of: self.archive.name, in: numbers) { names in
                names.forEach(note)
                try progress(0)
                return true
            }
        }
        return found
    }

    /// A chain has a hole if the sound batches do not lead from its end before the damage to its end after it.
    private func holes(of damage: Damage) throws -> [Hole] {
        let (before, steps, after) = try self.surroundings(of: damage.numbers)
        // The schedule deletes bases before their batches, and may have done so meanwhile.
        let remaining = Set(try self.repository.backups())
        return after.compactMap { chain in
            func leadsOn(from start: UInt64) -> Bool {
                (steps[chain.source.stream] ?? []).reduce(start) { $1.from <= $0 ? max($0, $1.to) : $0 }
                    >= chain.tip.index
            }
            let earlier = before.first { $0.source.stream == chain.source.stream && $0.since == chain.since }
            let bases = self.archive.bases(of: chain).filter { remaining.contains($0.backup.name) }.map(\.part.base)
            guard let first = bases.first, !leadsOn(from: max(first.position.index, earlier?.tip.index ?? 0)) else {
                return nil
            }
            return Hole(
                space: chain.source.space, after: max(first.time, earlier?.until ?? first.time),
                until: bases.first { leadsOn(from: $0.position.index) }?.time, cause: damage.cause)
        }
    }

    private func surroundings(of numbers: ClosedRange<UInt64>) throws -> (before: [Chain], steps: Steps, after: [Chain])
    {
        var (before, steps, after) = ([Chain](), Steps(), [Chain]())
        let first = numbers.lowerBound - min(numbers.lowerBound, 2 * Uploader.indexDistance)
        try self.repository.forEachBatch(of: self.archive.name, in: first...self.archive.lastBatch) { _, read in
            guard case .success(let batch) = read else { return true }
            for stretch in batch.stretches {
                steps[stretch.stream, default: []].append((stretch.from.index, stretch.to.index))
            }
            guard let chains = batch.index?.chains else { return true }
            if batch.number < numbers.lowerBound { before = chains }
            if batch.number > numbers.upperBound { after = chains }
            return batch.number <= numbers.upperBound
        }
        return (before, steps, after)
    }
}
