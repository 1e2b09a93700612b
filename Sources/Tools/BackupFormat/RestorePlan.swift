package import AdminAPI
import Catalog

/// What a restore creates and replaces. It is refused as a whole, before anything has changed.
package struct RestorePlan: Equatable {
    /// Each has the settings that this cluster can give it.
    package enum Step: Equatable {
        case create(SpaceDefinition)
        /// Several if they pass cache numbers among each other, and so have to change at once.
        case replace([SpaceDefinition])
        /// `default` cannot be dropped, so its contents are replaced.
        case fillDefault(SpaceDefinition)
        /// Adds objects to a live bucket.
        case merge(SpaceDefinition)

        package var spaces: [SpaceDefinition] {
            switch self {
            case .create(let space), .fillDefault(let space), .merge(let space): [space]
            case .replace(let spaces): spaces
            }
        }
    }

    package static let defaultSpace = "default"

    package private(set) var steps: [Step] = []
    /// What interrupted restores of the same spaces have left.
    package let leftovers: [String]
    /// Settings that differ from the backup's.
    package private(set) var warnings: [String] = []

    /// - Parameters:
    ///   - existing: the cluster's spaces, without `default` if that is empty.
    ///   - merges: only some objects of a bucket are wanted.
    ///   - incomplete: for each space whose copy may not replace a live one, the reason.
    package init(
        _ wanted: [SpaceDefinition], existing: [SpaceInfo], nodes: Int, replaces: Bool, merges: Bool = false,
        incomplete: [String: String] = [:]
    ) throws(BackupError) {
        let names = Set(wanted.map(\.name))
        let live = existing.filter { $0.replaces == nil }
        let taken = live.filter { names.contains($0.name) }
        self.leftovers = existing.filter { $0.replaces.map(names.contains) == true }.map(\.name)
        guard taken.isEmpty || replaces || merges else {
            throw BackupError(Self.refusal(ofExisting: taken.map(\.name)))
        }
        for space in taken {
            if replaces, space.protected == true { throw BackupError(SpaceTable.refusal(ofProtected: space.name)) }
            if merges, space.kind != .files { throw BackupError("'\(space.name)' is not a bucket") }
            if !merges, let reason = incomplete[space.name] { throw BackupError(reason) }
        }
        let entangled = try Self.entangled(wanted, with: live)
        var together: [SpaceDefinition] = []
        for original in wanted {
            let predecessor = taken.first { $0.name == original.name }
            if merges, predecessor != nil {
                self.steps.append(.merge(original))
                continue
            }
            var space = self.fitted(original, nodes: nodes)
            if space.kind == .cache { space.settings.number = space.settings.number ?? predecessor?.number }
            if space.name == Self.defaultSpace {
                self.steps.append(.fillDefault(space))
            } else if entangled.contains(space.name) {
                together.append(space)
            } else {
                self.steps.append(predecessor == nil ? .create(space) : .replace([space]))
            }
        }
        if !together.isEmpty { self.steps.append(.replace(together)) }
    }

    package static func refusal(ofExisting names: [String]) -> String {
        "the cluster already has \(names.joined(separator: ", ")): pass --replace to overwrite, "
            + "--as to restore one beside it, or choose others with --space"
    }

    /// The names of the caches that need another one's number, and of those others.
    private static func entangled(_ wanted: [SpaceDefinition], with live: [SpaceInfo]) throws(BackupError)
        -> Set<String>
    {
        var names: Set<String> = []
        for space in wanted {
            guard let number = space.settings.number else { continue }
            if let other = wanted.first(where: { $0.settings.number == number && $0.name != space.name }) {
                throw BackupError("'\(space.name)' and '\(other.name)' had the same number: restore one with --as")
            }
            guard let owner = live.first(where: { $0.number == number && $0.name != space.name }) else { continue }
            guard wanted.contains(where: { $0.name == owner.name }) else {
                throw BackupError(
                    "'\(space.name)' needs its number \(number), which '\(owner.name)' has here: drop that space, "
                        + "use --as, or restore into a new cluster")
            }
            names.formUnion([space.name, owner.name])
        }
        return names
    }

    private mutating func fitted(_ original: SpaceDefinition, nodes: Int) -> SpaceDefinition {
        var space = original
        // Three copies is the default, which a smaller cluster reaches as it grows.
        if let copies = space.settings.copies, copies > nodes {
            space.settings.copies = nodes <= 3 ? nil : nodes
            if copies > 3 { self.warnings.append("\(space.name) gets \(nodes) of its \(copies) copies") }
        }
        if let least = space.settings.minCopies, least > nodes {
            space.settings.minCopies = nil
            self.warnings.append("\(space.name) loses min-copies \(least), which needs as many nodes")
        }
        if nodes == 1, let strategy = space.settings.strategy, strategy != .consensus {
            space.settings.strategy = .consensus
            space.settings.maxLag = nil
            self.warnings.append("\(space.name) gets the strategy consensus, because \(strategy) needs two nodes")
        }
        return space
    }
}
