import Database
import Glibc
import Pages
import Platform
import Synchronization

/// `COPY kintsugi.pages`: a whole database out of and into the cluster, as the file that SQLite would have of it.
extension PostgresSession {
    /// One message a page, all of one moment. Writers go on.
    func copyPagesOut() throws {
        self.beginUnit()
        self.announcePages("H")
        let count = try self.sql.readPages { page in
            self.out.message("d") { $0.raw(page.buffer) }
            try self.flushIfLong()
        }
        self.out.message("c")
        self.complete("COPY \(count)")
    }

    /// Into a database without tables. Other sessions see nothing of it, and then all.
    func copyPagesIn() throws {
        try self.requireWriter()
        guard self.block == .idle else {
            throw PostgresError("25001", "COPY kintsugi.pages cannot run inside a transaction block")
        }
        let isFirst = self.server.isTakingPages.withLock { isTaking in
            defer { isTaking = true }
            return !isTaking
        }
        guard isFirst else {
            throw PostgresError("53300", "this node is importing another database: try again when it has finished")
        }
        defer { self.server.isTakingPages.withLock { $0 = false } }
        self.announcePages("G")
        try self.flush()
        var pages = PageImport(into: self.sql)
        do {
            try self.receivePages { page in
                if pages.isBatchFull { try self.repeatWhileRefused { try pages.commitBatch() } }
                try pages.append(page)
            }
            try self.repeatWhileRefused { try pages.finish() }
        } catch {
            pages.abandon()
            throw error
        }
        self.complete("COPY \(pages.count)")
    }

    /// An import outlasts a failover, and waits for the checkpoint that frees the memory of its earlier pages.
    private func repeatWhileRefused(_ commit: () throws -> Void) throws {
        let deadline = monotonicNow() + 30_000_000_000
        while true {
            do { return try commit() } catch let error as DatabaseError {
                guard [.undone, .unreachable, .memoryFull].contains(error), monotonicNow() < deadline else {
                    throw error
                }
                usleep(100_000)
            }
        }
    }

    private func receivePages(_ take: (Page) throws -> Void) throws {
        var (page, filled) = (Page(), 0)
        while true {
            // Others wait for their turn.
            guard self.stream.awaitBytes(milliseconds: 30_000) else {
                throw PostgresError("57014", "COPY from stdin failed: nothing came for 30 seconds")
            }
            let message = try self.read()
            switch message.kind {
            case UInt8(ascii: "d"):
                var rest = message.body[...]
                while !rest.isEmpty {
                    let part = rest.prefix(Page.size - filled)
                    part.withUnsafeBytes {
                        (page.bytes + filled).copyMemory(from: $0.baseAddress!, byteCount: $0.count)
                    }
                    filled += part.count
                    rest = rest.dropFirst(part.count)
                    guard filled == Page.size else { continue }
                    try take(page)
                    page = Page()
                    filled = 0
                }
            case UInt8(ascii: "c"):
                guard filled == 0 else { throw DatabaseSession.NotAFile() }
                return
            case UInt8(ascii: "f"): throw PostgresError("57014", "COPY from stdin failed")
            case UInt8(ascii: "H"), UInt8(ascii: "S"): continue
            default: throw ProtocolViolation(message: "unexpected message type during COPY from stdin")
            }
        }
    }

    /// Binary, without columns: psql writes and sends the bytes as they are.
    private func announcePages(_ kind: Unicode.Scalar) {
        self.out.message(kind) { buffer in
            buffer.byte(1)
            buffer.int16(0)
        }
    }
}
