package import Archiving
import Formats
import Glibc
import PageStore
import Platform
package import Replication

/// The snapshots that the archive's uploader is reading. Each stays on the disk although a newer one replaces it. Only on the
/// store's thread.
struct SnapshotLoans {
    /// One for the schedule, and one for a space that needs a base at once.
    private static let maxLoans = 2
    /// A snapshot is kept for this long after its last read, and only while the disk has room. Its base is then tried
    /// again.
    private static let idleLimit = Nanoseconds.seconds(120)

    private struct Loan {
        var number: UInt64
        var fd: Int32
        var file: SnapshotFile.Reading
        var pages: StoredPages?
        /// Nil until all blocks are read.
        var pagesOffset: UInt64?
        var usedAt = monotonicNow()
    }

    /// The one that was used last is at the end.
    private var loans: [Loan] = []

    var isEmpty: Bool { self.loans.isEmpty }

    /// Ends the loan that has been idle longest, if there are too many.
    mutating func lend(_ path: String, pages: StoredPages?) throws -> SnapshotLoan {
        if self.loans.count == Self.maxLoans { self.end(0) }
        let number = UInt64.random(in: 0 ... .max)
        // With a second name, the file is not written over.
        let link = "\(path).\(number).part"
        guard Glibc.link(path, link) == 0 else { throw FileError(call: "link", path: path, code: errno) }
        var fd: Int32 = -1
        do {
            fd = try Files.open(link, O_RDONLY)
            let file = try SnapshotFile.Reading(link) { [fd] in try Files.read(fd, at: $0, count: $1, path: link) }
            self.loans.append(Loan(number: number, fd: fd, file: file, pages: pages))
            let size = Files.size(fd) + (pages?.count ?? 0) * PageName.pageBytes
            return SnapshotLoan(number: number, head: SnapshotHead(file.mark, size: UInt64(size)))
        } catch {
            if fd >= 0 { close(fd) }
            unlink(link)
            throw error
        }
    }

    /// The loan ends with an error, and with the empty piece.
    ///
    /// - Parameter needsRoom: the disk is nearly full, so a snapshot that only the loan keeps has to go.
    mutating func read(_ number: UInt64, needsRoom: Bool) throws -> LoanPiece {
        guard let at = self.loans.firstIndex(where: { $0.number == number }) else {
            throw MalformedBytes("the node no longer keeps that snapshot")
        }
        self.loans.append(self.loans.remove(at: at))
        let last = self.loans.count - 1
        do {
            guard !needsRoom || Self.isNamed(self.loans[last].fd) else {
                throw MalformedBytes("the node's disk is full")
            }
            let piece = try Self.next(of: &self.loans[last])
            if piece.bytes.isEmpty { self.end(last) }
            return piece
        } catch {
            self.end(last)
            throw error
        }
    }

    private static func isNamed(_ fd: Int32) -> Bool {
        var status = stat()
        return fstat(fd, &status) == 0 && status.st_nlink > 1
    }

    private static func next(of loan: inout Loan) throws -> LoanPiece {
        loan.usedAt = monotonicNow()
        guard let offset = loan.pagesOffset else { return LoanPiece(try Self.blocks(of: &loan), isPages: false) }
        guard let pages = loan.pages, offset < pages.count * PageName.pageBytes else {
            return LoanPiece([], isPages: true)
        }
        guard let bytes = pages.bytes(at: offset, atMost: ArchiveRequest.replyBytes) else {
            throw MalformedBytes("page \(Int(offset) / PageName.pageBytes + 1) is corrupt")
        }
        loan.pagesOffset = offset + UInt64(bytes.count)
        return LoanPiece(bytes, isPages: true)
    }

    private static func blocks(of loan: inout Loan) throws -> [UInt8] {
        let fd = loan.fd
        let path = loan.file.path
        var bytes: [UInt8] = []
        while bytes.count < ArchiveRequest.replyBytes, loan.pagesOffset == nil {
            let block = try loan.file.next(
                size: { Files.size(fd) }, bytes: { try Files.read(fd, at: $0, count: $1, path: path) })
            bytes.append(littleEndian: block.map { UInt32($0.count) } ?? SnapshotFormat.endMark)
            bytes += block ?? []
            if block == nil { loan.pagesOffset = 0 }
        }
        return bytes
    }

    mutating func endIdle() {
        while let oldest = self.loans.first, monotonicNow() - oldest.usedAt > Self.idleLimit { self.end(0) }
    }

    mutating func endAll() {
        while !self.loans.isEmpty { self.end(0) }
    }

    private mutating func end(_ at: Int) {
        let loan = self.loans.remove(at: at)
        close(loan.fd)
        unlink(loan.file.path)
    }
}

/// Both complete on the store's thread.
extension SnapshotStore {
    package func lend(
        _ group: GroupID, index: LogIndex, _ completion: @escaping @Sendable (Result<SnapshotLoan, any Error>) -> Void
    ) {
        let path = self.path(group, index)
        self.withLoans { loans, shelves in
            completion(Result { try loans.lend(path, pages: shelves.pages(of: group, at: index)) })
        }
    }

    package func read(
        loan number: UInt64, needsRoom: Bool, _ completion: @escaping @Sendable (Result<LoanPiece, any Error>) -> Void
    ) {
        self.withLoans { loans, _ in completion(Result { try loans.read(number, needsRoom: needsRoom) }) }
    }
}
