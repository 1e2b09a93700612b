/// Returns a space's stream, and no byte that it has not checked. It holds at most one pack.
package final class SpaceReader {
    private let repository: Repository
    private let progress: (Int) throws -> Void
    private let index: [Piece]
    private var indexes: ArraySlice<Piece>
    private var pieces: ArraySlice<Piece> = []
    private var loaded: ArraySlice<[UInt8]> = []
    private var rest: ArraySlice<UInt8> = []

    /// - Parameter progress: is told the size of each piece.
    package init(_ space: Manifest.Space, in repository: Repository, progress: @escaping (Int) throws -> Void) throws {
        self.repository = repository
        self.progress = progress
        self.index = try Piece.list(in: space.index)
        self.indexes = self.index[...]
    }

    /// Starts the stream again.
    package func rewind() throws {
        self.indexes = self.index[...]
        self.pieces = []
        self.loaded = []
        self.rest = []
    }

    /// Some bytes, or nil at the end.
    package func next() throws -> [UInt8]? {
        guard try self.fill() else { return nil }
        defer { self.rest = [] }
        return Array(self.rest)
    }

    package func read(_ count: Int) throws -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(min(count, Pack.maxBytes))
        while bytes.count < count {
            guard try self.fill() else { throw BackupError("the space's stream ends early") }
            let part = self.rest.prefix(count - bytes.count)
            bytes += part
            self.rest = self.rest.dropFirst(part.count)
        }
        return bytes
    }

    package func record() throws -> [UInt8] {
        let count = try self.read(4).reversed().reduce(0) { $0 << 8 | Int($1) }
        guard count <= SpaceWriter.maxRecordBytes else { throw BackupError("the space's stream is malformed") }
        return try self.read(count)
    }

    /// False at the end.
    private func fill() throws -> Bool {
        while self.rest.isEmpty {
            if let bytes = self.loaded.popFirst() {
                self.rest = bytes[...]
                try self.progress(bytes.count)
            } else if !self.pieces.isEmpty {
                let adjacent = zip(self.pieces, self.pieces.dropFirst()).prefix { one, next in
                    one.pack == next.pack && one.range.upperBound == next.range.lowerBound
                }
                self.loaded = try self.repository.load(Array(self.pieces.prefix(adjacent.count + 1)))[...]
                self.pieces.removeFirst(adjacent.count + 1)
            } else if let index = self.indexes.popFirst() {
                self.pieces = try Piece.list(in: self.repository.load([index])[0])[...]
            } else {
                return false
            }
        }
        return true
    }
}
