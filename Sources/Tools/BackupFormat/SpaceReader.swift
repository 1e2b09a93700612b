/// Returns a space's stream, and no byte that it has not checked. It holds at most one `Wave`.
///
/// At a corrupt or missing piece it throws an error that `isDamage`, and stays there until it is told to `skip`.
package final class SpaceReader {
    let space: Manifest.Space
    private let repository: Repository
    private let progress: (Int) throws -> Void
    private var indexes: ArraySlice<Piece> = []
    /// The current piece comes first.
    private var pieces: ArraySlice<Piece> = []
    /// The contents of the first few `pieces`.
    private var loaded: ArraySlice<Result<[UInt8], BackupError>> = []
    /// Within the current piece.
    private var offset = 0
    /// The requests of the next wave. They double while the caller reads on, so one that wants little loads little.
    private var width = 1
    /// The pieces that it has read since it last skipped one.
    private var streak = 0
    /// The caller skips most of the stream. So it loads no further ahead than the caller has just read.
    package var isSelective = false
    /// How many bytes were returned or skipped.
    package private(set) var position = 0

    /// - Parameter progress: is told the size of each piece.
    package init(_ space: Manifest.Space, in repository: Repository, progress: @escaping (Int) throws -> Void) throws {
        self.space = space
        self.repository = repository
        self.progress = progress
        try self.rewind()
    }

    package var isAtEnd: Bool { self.position >= self.space.bytes }

    /// Starts the stream again.
    package func rewind() throws {
        self.indexes = try Piece.list(in: self.space.index)[...]
        self.pieces = []
        self.loaded = []
        self.offset = 0
        self.position = 0
        self.width = 1
        self.streak = 0
    }

    /// A second reader, at the start of the stream.
    func reopened() throws -> SpaceReader {
        try SpaceReader(self.space, in: self.repository, progress: self.progress)
    }

    /// Some bytes, or nil at the end.
    package func next() throws -> [UInt8]? { try self.take(atMost: .max).map(Array.init) }

    package func read(_ count: Int) throws -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(min(count, Pack.maxBytes))
        while bytes.count < count {
            guard let part = try self.take(atMost: count - bytes.count) else { throw Self.earlyEnd }
            bytes += part
        }
        return bytes
    }

    package func record() throws -> [UInt8] {
        let count = try self.read(SpaceWriter.recordHeaderBytes).reversed().reduce(0) { $0 << 8 | Int($1) }
        guard count <= SpaceWriter.maxRecordBytes else { throw BackupError("the space's stream is malformed") }
        return try self.read(count)
    }

    /// Goes forward without loading the pieces on the way.
    package func skip(to position: Int) throws {
        while self.position < position {
            guard let piece = try self.currentPiece() else { throw Self.earlyEnd }
            if self.loaded.isEmpty { self.width = 1 }
            try self.advance(by: min(position - self.position, piece.range.count - self.offset))
        }
    }

    private static let earlyEnd = BackupError("the space's stream ends early")

    private func take(atMost count: Int) throws -> ArraySlice<UInt8>? {
        guard try self.currentPiece() != nil else { return nil }
        if self.loaded.isEmpty { self.loaded = try self.load()[...] }
        let part = try self.loaded[self.loaded.startIndex].get().dropFirst(self.offset).prefix(count)
        try self.advance(by: part.count)
        return part
    }

    /// - Parameter count: at most the rest of the current piece.
    private func advance(by count: Int) throws {
        self.position += count
        self.offset += count
        guard self.offset == self.pieces.first?.range.count else { return }
        self.offset = 0
        self.streak = self.loaded.isEmpty ? 0 : self.streak + 1
        self.loaded = self.loaded.dropFirst()
        try self.progress(self.pieces.removeFirst().range.count)
    }

    private func currentPiece() throws -> Piece? {
        while self.pieces.isEmpty, let index = self.indexes.first {
            self.pieces = try Piece.list(in: self.repository.load(index))[...]
            self.indexes.removeFirst()
        }
        return self.pieces.first
    }

    /// The current piece, and some that follow it. Neighbors in a pack share a request.
    private func load() throws -> [Result<[UInt8], BackupError>] {
        var runs: [[Piece]] = []
        for piece in self.pieces.prefix(self.isSelective ? self.streak + 1 : .max) {
            if let last = runs.last?.last, last.pack == piece.pack, last.range.upperBound == piece.range.lowerBound {
                runs[runs.count - 1].append(piece)
            } else {
                guard runs.count < self.width else { break }
                runs.append([piece])
            }
        }
        self.width = min(2 * self.width, Wave.maxObjects)
        return Array(try self.repository.load(Wave.split(runs) { Piece.span(of: $0).count }[0]).joined())
    }
}
