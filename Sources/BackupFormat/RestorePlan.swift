package import AdminAPI

/// What a restore drops and creates. It is refused as a whole, before anything has changed.
package struct RestorePlan: Equatable {
    package static let defaultSpace = "default"

    /// With the settings that this cluster can give them.
    package private(set) var spaces: [SpaceDefinition] = []
    package private(set) var dropped: [String] = []
    /// Settings that differ from the backup's.
    package private(set) var warnings: [String] = []

    /// - Parameter occupied: the cluster's spaces, without `default` if that is empty.
    package init(_ wanted: [SpaceDefinition], occupied: [SpaceDefinition], nodes: Int, replaces: Bool)
        throws(BackupError)
    {
        let names = Set(wanted.map(\.name))
        let taken = occupied.map(\.name).filter { names.contains($0) }
        guard taken.isEmpty || replaces else {
            throw BackupError(
                "the cluster already has \(taken.joined(separator: ", ")): pass --replace to overwrite, or choose others with --space"
            )
        }
        for other in occupied where !names.contains(other.name) {
            guard let number = other.settings.number, let space = wanted.first(where: { $0.settings.number == number })
            else { continue }
            throw BackupError(
                "'\(space.name)' needs its number \(number), which '\(other.name)' has here: drop that space, or restore into a new cluster"
            )
        }
        self.dropped = taken.filter { $0 != Self.defaultSpace }
        for space in wanted { self.add(space, nodes: nodes) }
    }

    private mutating func add(_ original: SpaceDefinition, nodes: Int) {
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
        if nodes == 1, let strategy = space.settings.strategy, strategy != "consensus" {
            (space.settings.strategy, space.settings.maxLag) = ("consensus", nil)
            self.warnings.append("\(space.name) gets the strategy consensus, because \(strategy) needs two nodes")
        }
        self.spaces.append(space)
    }
}
