import Formats
import Glibc
import PageStore
import Platform
import Replication

/// Snapshots on their way to a peer, and from one: the file's bytes, and then the pages that it names. On the store's thread.
extension SnapshotStore {
    /// Bytes that go to a peer at once.
    private static let pieceBytes = 1 << 20

    /// - Returns: bytes nil where they are bad, or beyond the end.
    func piece(
        _ group: GroupID, _ index: LogIndex, at offset: UInt64, atMost limit: Int = .max, _ shelves: PageShelves
    ) throws(FileError) -> (bytes: [UInt8]?, size: Int) {
        let path = self.path(group, index)
        let fd = try Files.open(path, O_RDONLY)
        defer { Glibc.close(fd) }
        let (end, pages) = (Files.size(fd), shelves.pages(of: group, at: index))
        let bytes =
            offset < UInt64(end)
            ? try Files.read(fd, at: Int(offset), count: min(limit, Self.pieceBytes), path: path)
            : pages?.bytes(at: offset - UInt64(end), atMost: min(limit, Self.pieceBytes))
        return (bytes, end + (pages?.count ?? 0) * PageName.pageBytes)
    }

    func read(
        _ group: GroupID, _ index: LogIndex, _ offset: UInt64, atMost limit: Int, _ member: MemberID,
        _ shelves: PageShelves
    ) {
        var piece: (bytes: [UInt8]?, size: Int) = (nil, 0)
        do { piece = try self.piece(group, index, at: offset, atMost: limit, shelves) } catch {
            // Not now: nothing is said of the file. The core asks again in a while, or gives the transfer up.
            guard error.isOfFile else { return }
        }
        self.completion(.read(group, index, offset: offset, size: UInt64(piece.size), bytes: piece.bytes, for: member))
    }

    struct Staging {
        var group: GroupID
        var index: LogIndex
        var path: String
        var fd: Int32
        var end: SnapshotEnd
        /// Once all of the file is there.
        var pages: PageGathering?
    }

    static func dropStaging(_ group: GroupID, _ staging: inout [Staging]) {
        guard let at = staging.firstIndex(where: { $0.group == group }) else { return }
        let file = staging.remove(at: at)
        Glibc.close(file.fd)
        unlink(file.path)
    }

    func stage(_ piece: SnapshotPiece, _ staging: inout [Staging], _ shelves: PageShelves) {
        let index = piece.mark.index
        let path = self.path(piece.group, index) + ".part"
        func end() { Self.dropStaging(piece.group, &staging) }
        do {
            if piece.offset == 0 {
                end()
                let fd = try Files.create(path)
                staging.append(
                    Staging(group: piece.group, index: index, path: path, fd: fd, end: SnapshotEnd(piece.mark)))
            }
            guard let at = staging.firstIndex(where: { $0.group == piece.group && $0.index == index }) else {
                throw MalformedBytes("a piece of no known snapshot")
            }
            let next = try self.take(piece, into: &staging[at], shelves)
            if next == nil {
                try staging[at].pages?.finish()
                try Files.rename(path, self.path(piece.group, index), directory: self.directory)
                end()
            }
            self.completion(
                .staged(piece.group, index, nextOffset: next ?? piece.size, isWhole: next == nil, isDamaged: false))
        } catch {
            end()
            guard error is MalformedBytes else { return self.completion(.notStaged(piece.group, index, "\(error)")) }
            self.completion(.staged(piece.group, index, nextOffset: 0, isWhole: false, isDamaged: true))
        }
    }

    /// - Returns: where the next piece is to begin; nil: all is there.
    private func take(_ piece: SnapshotPiece, into file: inout Staging, _ shelves: PageShelves) throws -> UInt64? {
        if let pages = file.pages { return try pages.take(piece) }
        let (fd, path) = (file.fd, file.path)
        try Files.write(fd, piece.bytes, at: Int(piece.offset), path: path)
        let next = Int(piece.offset) + piece.bytes.count
        for offset in stride(from: Int(piece.offset), to: next, by: Self.stretch) {
            try Files.writeBack(fd, from: offset, count: Self.stretch, path: path)
        }
        guard try next >= piece.size || file.end.isAt(next, read: { try Files.read(fd, at: $0, count: $1, path: path) })
        else { return UInt64(next) }
        try Files.sync(fd, path: path)
        var list = PageList()
        let mark = try SnapshotFile.read(path) { try list.take($0) }
        file.pages = try PageGathering(of: piece, mark, list, on: shelves)
        return file.pages?.wanted
    }
}
