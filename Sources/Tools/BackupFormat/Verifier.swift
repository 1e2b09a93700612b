/// Checks several backups, and reads only once the stretches that they share.
package struct Verifier {
    private let repository: Repository
    /// Index pieces whose pieces are all intact, with their places.
    private var checked: Set<[UInt8]> = []

    package init(_ repository: Repository) { self.repository = repository }

    package mutating func check(_ manifest: Manifest, progress: @escaping (Int) throws -> Void) throws {
        for var space in manifest.spaces {
            let fresh = try Piece.list(in: space.index).map(\.encoded).filter { !self.checked.contains($0) }
            space.index = Array(fresh.joined())
            try self.repository.verify(space, progress: progress)
            self.checked.formUnion(fresh)
        }
    }
}
