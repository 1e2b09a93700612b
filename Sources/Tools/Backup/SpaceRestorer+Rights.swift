import AdminAPI
import ByteText
import Client

/// Grants and memberships that were made in SQL are a part of a database, so a restore brings them back. That may be its
/// purpose, or may undo a revocation, which only the operator can tell.
extension SpaceRestorer {
    private static let secondsForRights: UInt64 = 15
    private static let maxNamedRights = 20

    /// A row for each role, schema, relation and function, and one for each right in it. A tab precedes the right.
    private static let rightsQuery = """
        SET search_path = pg_catalog, pg_temp;
        WITH objects (name, owner, acl) AS (
          SELECT 'schema ' || oid::regnamespace, nspowner, nspacl FROM pg_namespace WHERE nspname !~ '^pg_'
          UNION ALL SELECT oid::regclass::text, relowner, relacl FROM pg_class WHERE oid >= 16384 AND relkind NOT IN ('i', 'I', 't')
          UNION ALL SELECT oid::regprocedure::text, proowner, coalesce(proacl, acldefault('f', proowner))
            FROM pg_proc WHERE oid >= 16384)
        SELECT name FROM objects
        UNION ALL SELECT format(E'%1$s\\t%2$s on %1$s to %3$s', name, privilege_type,
            CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END)
          FROM objects, aclexplode(acl) WHERE grantee <> owner AND pg_get_userbyid(grantee) !~ '^kintsugi_(owner|admin)$'
        UNION ALL SELECT 'role ' || oid::regrole FROM pg_roles
        UNION ALL SELECT format(E'role %1$s\\t%1$s to %2$s', roleid::regrole, member::regrole) FROM pg_auth_members
          WHERE pg_get_userbyid(roleid) !~ '^kintsugi_' AND pg_get_userbyid(member) !~ '^(kintsugi|pg)_'
        """

    /// Names the rights that the staged space has, and the live one lacks although it has their objects.
    func warnOfRevivedRights(in staged: String, replacing name: String) throws {
        guard try self.space(named: name)?.kind == .postgres, try self.space(named: staged)?.kind == .postgres else {
            return
        }
        guard let live = self.rights(in: name), let restored = self.rights(in: staged) else {
            return self.warn(
                "\(name) gets the SQL grants of that time, which could not be compared with the present ones")
        }
        let revived = restored.subtracting(live).compactMap { row -> String? in
            guard let (object, right) = row.cut(at: "\t"), live.contains(object) else { return nil }
            return right
        }
        guard !revived.isEmpty else { return }
        let named = revived.sorted().prefix(Self.maxNamedRights).joined(separator: "; ")
        let rest = revived.count > Self.maxNamedRights ? "; and \(revived.count - Self.maxNamedRights) more" : ""
        self.warn("\(name) gets back grants that were revoked in SQL since: \(named)\(rest)".escapedForTerminal())
    }

    /// Nil if the space does not answer, which may be the reason for the restore.
    private func rights(in name: String) -> Set<String>? {
        try? Impatience.after(seconds: Self.secondsForRights) {
            let session = try PostgresContents(cluster: self.cluster, name: name).connect(60_000, forSQL: true)
            return Set(try session.column(Self.rightsQuery))
        }
    }
}
