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
        var arrival: SnapshotArrival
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
                    Staging(group: piece.group, index: index, path: path, fd: fd, arrival: SnapshotArrival(of: piece)))
            }
            guard let at = staging.firstIndex(where: { $0.group == piece.group && $0.index == index }) else {
                throw MalformedBytes("a piece of no known snapshot")
            }
            if staging[at].arrival.isInFile { try Self.write(piece, to: staging[at]) }
            if case .more(let next) = try staging[at].arrival.take(piece, on: shelves) {
                return self.completion(.staged(piece.group, index, nextOffset: next, isWhole: false, isDamaged: false))
            }
            try Files.sync(staging[at].fd, path: path)
            try Files.rename(path, self.path(piece.group, index), directory: self.directory)
            end()
            self.completion(.staged(piece.group, index, nextOffset: piece.size, isWhole: true, isDamaged: false))
        } catch {
            end()
            guard error is MalformedBytes else { return self.completion(.notStaged(piece.group, index, "\(error)")) }
            self.completion(.staged(piece.group, index, nextOffset: 0, isWhole: false, isDamaged: true))
        }
    }

    private static func write(_ piece: SnapshotPiece, to file: Staging) throws(FileError) {
        let start = Int(piece.offset)
        try Files.write(file.fd, piece.bytes, at: start, path: file.path)
        for offset in stride(from: start, to: start + piece.bytes.count, by: Self.stretch) {
            try Files.writeBack(file.fd, from: offset, count: Self.stretch, path: file.path)
        }
    }
}
