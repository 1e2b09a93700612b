/// What the seed chooses outright, without a draw. Each choice counts only in runs that have what it varies.
struct Variation {
    let seed: UInt64

    var hasPassingSpaces: Bool { self.seed % 3 == 0 }
    var changesStrategies: Bool { self.seed % 3 == 1 }
    var hasLongLeases: Bool { self.seed % 3 == 0 }
    var hasStartGrace: Bool { self.seed % 4 == 3 }
    var upgradesEvictionAndFiles: Bool { self.seed % 5 == 0 }
    var evictsByQuota: Bool { self.seed % 2 == 0 }
    var damagesPlacedSpaces: Bool { self.seed % 2 == 1 }
    var placesDefaultSpace: Bool { self.seed % 4 >= 2 }
    var placesDatabaseAtBirth: Bool { self.seed % 3 == 0 }
    var cachedPages: Int { [1, 5, 100][Int(self.seed % 3)] }
    var copiesChunksAtOnce: Bool { self.seed % 2 == 0 }
    var spreadsChunks: Bool { self.seed % 3 == 2 }
    var hasMixedClient: Bool { self.seed % 8 == 3 }
    var hasSmallChunkDisks: Bool { self.seed % 8 == 5 }

    func hasOldProgram(at node: SimulatedNode) -> Bool { (self.seed &+ UInt64(node.index)) % 3 == 0 }
    func bankClients(at node: SimulatedNode) -> Int { self.seed % 2 == 0 || node.index > 0 ? 2 : 5 }
}
