import Database
import Pages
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

    /// In one transaction, into a database without tables.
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
            throw PostgresError("53300", "another database is coming in through this node: try again when it is there")
        }
        defer { self.server.isTakingPages.withLock { $0 = false } }
        self.announcePages("G")
        try self.flush()
        var pages: [Page] = []
        // Of the last page, as far as it is there.
        var filled = Page.size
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
                    if filled == Page.size {
                        guard pages.count < DatabaseSession.maxReplacedPages else { throw Self.tooLarge }
                        pages.append(Page())
                        filled = 0
                    }
                    let part = rest.prefix(Page.size - filled)
                    part.withUnsafeBytes {
                        (pages.last!.bytes + filled).copyMemory(from: $0.baseAddress!, byteCount: $0.count)
                    }
                    filled += part.count
                    rest = rest.dropFirst(part.count)
                }
            case UInt8(ascii: "c"):
                guard filled == Page.size else { throw DatabaseSession.NotAFile() }
                self.beginUnit()
                try self.sql.replaceAll(with: pages)
                self.block = .idle
                return self.complete("COPY \(pages.count)")
            case UInt8(ascii: "f"): throw PostgresError("57014", "COPY from stdin failed")
            case UInt8(ascii: "H"), UInt8(ascii: "S"): continue
            default: throw ProtocolViolation(message: "unexpected message type during COPY from stdin")
            }
        }
    }

    private static var tooLarge: PostgresError {
        PostgresError(
            "54000",
            "a file of more than \(DatabaseSession.maxReplacedPages * Page.size >> 20) MiB cannot be taken as a whole",
            hint: "Send it as SQL: sqlite3 FILE .dump, or pg_dump.")
    }

    /// Binary, without columns: psql writes and sends the bytes as they are.
    private func announcePages(_ kind: Unicode.Scalar) {
        self.out.message(kind) { buffer in
            buffer.byte(1)
            buffer.int16(0)
        }
    }
}
