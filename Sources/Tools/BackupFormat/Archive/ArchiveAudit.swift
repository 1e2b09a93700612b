import Archiving
import Catalog
package import Replication

/// Finds the moments that an archive's index promises, and that missing or corrupt batches have cost.
package struct ArchiveAudit {
    package struct Hole: Equatable, Sendable, CustomStringConvertible {
        package var space: String
        /// Both ends can be restored.
        package var after: WallTime
        /// Nil if no base follows it.
        package var until: WallTime?
        var cause: String
        /// Tells the space from others that have had its name.
        var parent: GroupID
        /// `until`, or just after the end of a closed chain.
        var end: WallTime

        package var description: String {
            let subject = self.space == Source.systemName ? "no space can" : "'\(self.space)' cannot"
            let end = self.until.map { " and before \(timestamp($0))" } ?? ", until it has a new base"
            return "\(self.cause), so \(subject) be restored to moments after \(timestamp(self.after))\(end)"
        }
    }

    /// How much it looks at, besides the batches that earlier audits have noted.
    package enum Depth: Sendable {
        /// Finds no corrupt batch.
        case names(ofLast: UInt64)
        case contents
    }

    /// An archive has at most this many notes of damaged batches. Only `verify` names the other holes.
    private static let maxNotes = 1000

    private typealias Damage = (numbers: ClosedRange<UInt64>, cause: String)
    /// A batch's changes without their contents.
    private typealias Steps = [StreamID: [(from: UInt64, to: UInt64)]]

    private let archive: StoredArchive
    private let repository: Repository

    package init(_ archive: StoredArchive, in repository: Repository) {
        self.archive = archive
        self.repository = repository
    }

    /// - Parameter leavesNotes: in the target, if that allows it, so that later audits of any depth find the same.
    package func holes(by depth: Depth, leavesNotes: Bool = true, progress: (Int) throws -> Void = { _ in }) throws
        -> [Hole]
    {
        // One about a later batch comes from an audit that has seen more.
        let notes = try self.repository.damageNotes(of: self.archive.name).filter {
            $0.upperBound < self.archive.lastBatch
        }
        let found = try self.damage(by: depth, progress)
        let noted: [Damage] = notes.filter { !found.map(\.numbers).contains($0) }.map {
            ($0, "batch \($0.lowerBound) is missing or corrupt")
        }
        var holes: [Hole] = []
        var costly: [ClosedRange<UInt64>] = []
        for damage in found + noted {
            let own = try self.holes(of: damage)
            if !own.isEmpty { costly.append(damage.numbers) }
            for hole in own
            where !holes.contains(where: { $0.parent == hole.parent && $0.end == hole.end && $0.after <= hole.after }) {
                holes.append(hole)
            }
        }
        if leavesNotes {
            try? self.repository.replaceDamageNotes(
                notes, by: Array(costly.prefix(Self.maxNotes)), of: self.archive.name)
        }
        return holes
    }

    private func damage(by depth: Depth, _ progress: (Int) throws -> Void) throws -> [Damage] {
        guard var next = self.archive.backups.map(\.bases.firstBatch).min(), next <= self.archive.lastBatch else {
            return []
        }
        if case .names(let count) = depth {
            next = max(next, self.archive.lastBatch - min(self.archive.lastBatch, count))
        }
        let numbers = next...self.archive.lastBatch
        var found: [Damage] = []
        func note(_ name: BatchName) {
            if name.number > next { found.append((next...name.number - 1, "batch \(next) is missing")) }
            next = name.number + 1
        }
        if case .contents = depth {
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
            let until = bases.first { leadsOn(from: $0.position.index) }?.time
            let closed = self.archive.spaces.flatMap(\.chains).first { first.starts($0) && $0.state != .open }
            return Hole(
                space: chain.source.space, after: max(first.time, earlier?.until ?? first.time),
                until: until, cause: damage.cause, parent: chain.source.parent,
                end: until ?? WallTime(nanoseconds: closed.map { $0.until.nanoseconds &+ 1 } ?? .max))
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
