import BackupFormat
import Client

/// A database: its SQLite file.
struct DatabaseContents: SpaceContents {
    static let pageBytes = 4096
    private static let pieceBytes = 8 * Self.pageBytes
    private static let timeoutMilliseconds = 60_000
    /// The bytes of the first page that an import changes: the change counter, the schema cookie, and the counter's
    /// copy.
    private static let counters = [24..<28, 40..<44, 92..<96]

    let cluster: ClusterClient
    let name: String

    func connect(at node: ClusterClient.Node? = nil) throws -> PostgresClient {
        guard let address = try (node ?? self.cluster.preferred()).address(of: "postgres") else {
            throw ClientError(description: "the node has no PostgreSQL port")
        }
        return try PostgresClient(
            host: address.host, port: address.port, database: self.name, access: self.cluster.access,
            timeoutMilliseconds: Self.timeoutMilliseconds)
    }

    func save(to writer: SpaceWriter, series: String) throws { try Self.save(through: self.connect(), to: writer) }

    /// Writes what the session sees.
    static func save(through client: PostgresClient, to writer: SpaceWriter) throws {
        client.limit(Self.timeoutMilliseconds)
        try client.copyOut("COPY kintsugi.pages TO STDOUT") {
            try writer.write($0, inPiecesOf: Self.pieceBytes)
        }
    }

    func restore(from reader: SpaceReader) throws { try self.restore(from: StreamedPages(reader: reader)) }

    /// Into an empty database.
    func restore(from pages: any DatabasePages) throws {
        var first = try pages.next()
        // A database that was never written has no page.
        guard first != nil else { return }
        let client = try self.connect()
        // The node checks the whole database before it answers.
        client.limit(1_800_000)
        try client.copyIn("COPY kintsugi.pages FROM STDIN") { try first.take() ?? pages.next() }
        try pages.rewind()
        try self.compare(with: pages)
    }

    private func compare(with pages: any DatabasePages) throws {
        let differs = BackupError("the database differs from the backup after it was restored")
        var isFirst = true
        // Each message is one page.
        try self.connect().copyOut("COPY kintsugi.pages TO STDOUT") { page in
            guard var saved = try pages.next(), saved.count == page.count else { throw differs }
            let restored = Array(page)
            for counter in Self.counters where isFirst && counter.upperBound <= restored.count {
                saved[counter] = restored[counter]
            }
            guard saved == restored else { throw differs }
            isFirst = false
        }
        guard try pages.next() == nil else { throw differs }
    }
}

/// The pages of a database, in order.
protocol DatabasePages {
    /// Nil after the last.
    func next() throws -> [UInt8]?
    func rewind() throws
}

private struct StreamedPages: DatabasePages {
    let reader: SpaceReader

    func next() throws -> [UInt8]? {
        self.reader.isAtEnd ? nil : try self.reader.read(DatabaseContents.pageBytes)
    }

    func rewind() throws { try self.reader.rewind() }
}
