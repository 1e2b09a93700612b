import AdminAPI
import BackupFormat
import Client

/// A session that keeps a database, of either kind, as it was at a backup's moment.
struct SessionPin {
    /// Whose space's leader or primary it is meant to be.
    let node: Int
    private let client: PostgresClient
    private let isStock: Bool

    /// Does all that can be done before the moment.
    init(of space: SpaceDefinition, at node: ClusterClient.Node, in cluster: ClusterClient) throws {
        self.node = node.id
        self.isStock = space.kind == .postgres
        if self.isStock {
            self.client = try PostgresContents(cluster: cluster, name: space.name).connect(at: node, 60_000)
            try self.client.run("PIN")
        } else {
            self.client = try DatabaseContents(cluster: cluster, name: space.name).connect(at: node)
            try self.client.run("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
        }
    }

    /// Does not wait, so that all sessions take their snapshots side by side.
    func begin() throws { try self.client.beginCopyOut(self.isStock ? "DUMP" : "SELECT 1") }

    func awaitSnapshot(milliseconds: Int) throws {
        self.client.limit(milliseconds)
        _ = try self.client.nextCopied()
    }

    func save(to writer: SpaceWriter) throws {
        guard self.isStock else { return try DatabaseContents.save(through: self.client, to: writer) }
        self.client.limit(PostgresContents.timeoutMilliseconds.dump)
        while let data = try self.client.nextCopied() { try writer.write(data) }
    }
}
