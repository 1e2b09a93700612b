import BackupFormat
import Client

/// A database: its SQLite file.
struct DatabaseContents: SpaceContents {
    /// Eight pages.
    private static let pieceBytes = 32 << 10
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

    func restore(from reader: SpaceReader) throws {
        var first = try reader.next()
        // A database that was never written has no page.
        guard first != nil else { return }
        let client = try self.connect()
        // The node checks the whole database before it answers.
        client.limit(1_800_000)
        try client.copyIn("COPY kintsugi.pages FROM STDIN") { try first.take() ?? reader.next() }
        try reader.rewind()
        try self.compare(with: reader)
    }

    private func compare(with reader: SpaceReader) throws {
        let differs = BackupError("the database differs from the backup after it was restored")
        // Each message is one page.
        try self.connect().copyOut("COPY kintsugi.pages TO STDOUT") { page in
            let isFirst = reader.position == 0
            var saved = try reader.read(page.count)
            let restored = Array(page)
            for counter in Self.counters where isFirst && counter.upperBound <= restored.count {
                saved[counter] = restored[counter]
            }
            guard saved == restored else { throw differs }
        }
        guard try reader.next() == nil else { throw differs }
    }
}
