/// A space's stream in the backup that a new one builds on.
package struct EarlierStream {
    private let space: Manifest.Space
    private let repository: Repository
    private let pieces: [Piece]
    /// By the position in the stream at which each piece begins.
    private let places: [Int: Int]

    /// Nil if its list of pieces cannot be read.
    init?(_ space: Manifest.Space, in repository: Repository) {
        guard let lists = try? Piece.list(in: space.index).map({ try Piece.list(in: repository.load($0)) }) else {
            return nil
        }
        var places: [Int: Int] = [:]
        var position = 0
        for (place, piece) in lists.joined().enumerated() {
            places[position] = place
            position += piece.range.count
        }
        self.space = space
        self.repository = repository
        self.pieces = Array(lists.joined())
        self.places = places
    }

    package func reader(progress: @escaping () throws -> Void) throws -> SpaceReader {
        try SpaceReader(self.space, in: self.repository) { _ in try progress() }
    }

    /// Nil unless whole pieces make up exactly these bytes.
    func pieces(in range: Range<Int>) -> ArraySlice<Piece>? {
        guard let first = self.places[range.lowerBound], let end = self.places[range.upperBound] else { return nil }
        return self.pieces[first..<end]
    }
}
