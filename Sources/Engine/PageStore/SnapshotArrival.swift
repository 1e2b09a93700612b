package import Formats

/// Follows one snapshot that a peer sends: first its file, which is checked as it comes, and then the pages that it names.
package struct SnapshotArrival {
    package enum Step {
        /// The next piece is to begin at this offset.
        case more(UInt64)
        /// The file and its pages are there, and the pages are durable.
        case whole
    }

    private var intake: SnapshotIntake
    private var list = PageList()
    private var pages: PageGathering?

    package init(of piece: SnapshotPiece) { self.intake = SnapshotIntake(piece.mark) }

    /// Whether the next piece is a part of the file, which the caller writes.
    package var isInFile: Bool { !self.intake.isWhole }

    /// - Throws: `MalformedBytes` if the piece is wrong, and any other error if the disk refuses a page.
    package mutating func take(_ piece: SnapshotPiece, on shelves: PageShelves) throws -> Step {
        if self.isInFile {
            for block in try self.intake.take(piece.bytes) { try self.list.take(block) }
            let next = piece.offset + UInt64(piece.bytes.count)
            guard self.intake.isWhole else {
                guard next < piece.size else { throw MalformedBytes("it ends early") }
                return .more(next)
            }
            self.pages = try PageGathering(of: piece, self.list, on: shelves)
        } else {
            _ = try self.pages?.take(piece)
        }
        if let next = self.pages?.wanted { return .more(next) }
        try self.pages?.finish()
        return .whole
    }
}
