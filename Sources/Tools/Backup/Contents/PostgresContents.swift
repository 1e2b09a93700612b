import BackupFormat
import ByteText
import Client
import PostgresAccess

/// Some objects of a dump have failed, and the others are restored.
struct PartlyRestored: Error, CustomStringConvertible {
    let cause: String

    var description: String { "\(self.cause). The rest of the space is restored" }
}

/// A space of stock PostgreSQL: an archive in `pg_dump`'s custom format, which the primary's node writes and reads.
struct PostgresContents: SpaceContents {
    private static let messageBytes = 60 << 10
    /// A dump may wait for locks, and a restore ends by building all indexes.
    static let timeoutMilliseconds = (dump: 600_000, restore: 86_400_000)

    let cluster: ClusterClient
    let name: String

    func save(to writer: SpaceWriter, series: String) throws {
        try self.connect(Self.timeoutMilliseconds.dump).copyOut("DUMP") { try writer.write($0) }
    }

    /// The primary ends this dump if it keeps clients waiting. That needs nodes of version 10.
    func saveYielding(to writer: SpaceWriter) throws {
        try self.connect(Self.timeoutMilliseconds.dump).copyOut("DUMP YIELDING") { try writer.write($0) }
    }

    /// Those that keep readers from a table. Empty if the space does not answer.
    func transactionsWithExclusiveLocks() -> Set<String> {
        let query = """
            SET search_path = pg_catalog, pg_temp; SELECT DISTINCT virtualtransaction FROM pg_locks JOIN pg_class c ON c.oid = relation
            WHERE mode = 'AccessExclusiveLock' AND relpersistence <> 't'
            """
        let names = try? Impatience.after(seconds: 3) { try self.connect(3000, forSQL: true).column(query) }
        return Set(names ?? [])
    }

    func restore(from reader: SpaceReader, warn: (String) -> Void) throws {
        var errors: String?
        do {
            try self.send("RESTORE") { try reader.next() }
        } catch let error as ClientError where error.code == DumpHeader.partialCode {
            errors = error.description
        }
        try reader.rewind()
        let difference = try self.difference(from: reader, warn: warn)
        if let errors { throw PartlyRestored(cause: [errors, difference].compactMap { $0 }.joined(separator: "; ")) }
        if let difference { throw BackupError(difference) }
    }

    /// - Parameter next: the stream's next bytes, or nil at its end.
    func send(_ query: String, _ next: () throws -> [UInt8]?) throws {
        var rest: ArraySlice<UInt8> = []
        try self.connect(Self.timeoutMilliseconds.restore).copyIn(query) {
            if rest.isEmpty {
                guard let bytes = try next() else { return nil }
                rest = bytes[...]
            }
            defer { rest = rest.dropFirst(Self.messageBytes) }
            return Array(rest.prefix(Self.messageBytes))
        }
    }

    /// Dumps the space again. The check has warned of a format that cannot be compared.
    private func difference(from reader: SpaceReader, warn: (String) -> Void) throws -> String? {
        guard let saved = try PostgresArchive(reading: { try reader.next()?[...] }) else { return nil }
        let client = try self.connect(Self.timeoutMilliseconds.dump)
        try client.beginCopyOut("DUMP")
        guard let restored = try PostgresArchive(reading: { try client.nextCopied() }) else {
            throw BackupError("it cannot be compared with the backup, because the format of this pg_dump is unknown")
        }
        for constraint in restored.unvalidatedConstraints.subtracting(saved.unvalidatedConstraints).sorted() {
            warn(
                "old rows fail the \(constraint.escapedForTerminal()), so it is NOT VALID, and holds for new rows only")
        }
        return saved.difference(from: restored).map { "after the restore, \($0)" }
    }

    func connect(
        at node: ClusterClient.Node? = nil, _ timeout: Int, forSQL: Bool = false, asAdministrator: Bool = false
    )
        throws -> PostgresClient
    {
        guard let address = try (node ?? self.cluster.preferred()).address(of: "postgres") else {
            throw ClientError(description: "the node has no PostgreSQL port")
        }
        var access = self.cluster.access
        if asAdministrator, access.user == nil { access.user = Role.operators }
        let client = try PostgresClient(
            host: address.host, port: address.port, database: self.name, access: access,
            timeoutMilliseconds: 60_000, parameters: forSQL ? [:] : ["kintsugi.archive": "on"])
        client.limit(timeout)
        return client
    }
}

extension ClientError {
    var isOfYieldedDump: Bool { self.code == DumpHeader.yieldCode }
}

extension ClusterClient {
    /// A phrase for a space that has any. No WAL has their rows.
    ///
    /// - Parameter name: by which the operator knows the space.
    package func caveatOfUnloggedTables(in space: String, named name: String) -> String? {
        let tables = (try? self.unloggedTables(in: space)) ?? ["any that it has"]
        guard !tables.isEmpty else { return nil }
        return "the unlogged tables of '\(name)' come back empty: \(tables.joined(separator: ", "))"
            .escapedForTerminal()
    }

    /// Returns the first 20 by name, which keeps the restore's warning short. The other unlogged tables are empty too.
    private func unloggedTables(in space: String) throws -> [String] {
        try self.retrying {
            var names: [String] = []
            try PostgresContents(cluster: self, name: space).connect(60_000, forSQL: true).copyOut(
                "COPY (SELECT oid::regclass FROM pg_catalog.pg_class WHERE relkind = 'r' AND relpersistence = 'u' ORDER BY relname LIMIT 20) TO STDOUT"
            ) { names.append(String(decoding: $0.dropLast(), as: UTF8.self)) }
            return names
        }
    }
}
