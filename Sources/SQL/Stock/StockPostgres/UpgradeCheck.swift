import AdminAPI
import Glibc
import PostgresAccess
import PostgresFailover
import PostgresRelay
import Replication

/// Finds what stands in the way of an upgrade at this node, on a thread of its own, while the space serves.
struct UpgradeCheck: Sendable {
    /// Each node lists this many obstacles, and as many losses. The rest are only counted.
    private static let maxFindings = 20
    private static let maxFindingBytes = 400
    /// An empty database with its WAL.
    private static let emptyBytes = 64 << 20
    /// The SQLSTATEs for an unknown function or operator, table, and type or dictionary.
    private static let undefinedNames: [String?] = ["42883", "42P01", "42704"]

    let space: PostgresSpace
    let upgrade: PostgresUpgrade

    func run() {
        var (obstacles, losses): ([String], [String]) = ([], [])
        func attempt(_ find: () throws -> Void) { do { try find() } catch { obstacles.append("\(error)") } }
        let isPrimary = self.space.record.primary == self.space.node.me
        attempt(self.checkRoom)
        attempt {
            guard isPrimary else { return }
            let sql = try AdminSession(self.space.directory.connect(), in: self.space)
            obstacles += try sql.rows(of: UpgradeScript.obstacles).compactMap(\.first)
            losses = try sql.rows(of: UpgradeScript.losses).compactMap(\.first)
            obstacles += try self.functionsThatNeedAPath(in: sql)
        }
        attempt {
            let conversion = try Conversion(self.upgrade, of: self.space)
            try conversion.prepare()
            attempt(conversion.check)
            guard isPrimary else { return }
            obstacles += try conversion.rehearse()
            guard obstacles.isEmpty, !self.upgrade.dry_run else { return }
            // Both would otherwise lengthen the outage.
            try conversion.prepare()
            try AdminSession(self.space.directory.connect()).run("CHECKPOINT") { !self.space.isEnded }
        }
        let result = UpgradeCommand.checked(
            node: self.space.node.me, obstacles: Self.cut(obstacles), losses: Self.cut(losses))
        // An answer that is lost must not start another check, which would clear what the conversion needs.
        while self.space.propose(.upgrade(number: self.upgrade.number, command: result)) == nil, !self.space.isEnded {
            usleep(50_000)
        }
    }

    private func functionsThatNeedAPath(in sql: AdminSession) throws -> [String] {
        guard self.upgrade.to >= UpgradeScript.versionWithoutPath else { return [] }
        let path = self.space.record.specification?.settings["search_path"] ?? "public"
        var obstacles: [String] = []
        for row in try sql.rows(of: UpgradeScript.pathDependents(path: path)) where row.count == 3 {
            let (table, obstacle, isEvident) = (row[0], row[1], row[2] == "t")
            guard obstacle != obstacles.last, try isEvident || !table.isEmpty && self.lacksNames(table, in: sql) else {
                continue
            }
            obstacles.append(obstacle)
        }
        return obstacles
    }

    /// Whether a function of the table's indexes fails to find something under the session's empty path.
    private func lacksNames(_ table: String, in sql: AdminSession) throws -> Bool {
        let keepWaiting = { self.space.record.upgradeUnderWay?.number == self.upgrade.number && !self.space.isEnded }
        var code: String?
        do {
            try sql.run(UpgradeScript.trial(ofTable: table), keepWaiting)
        } catch let failure as Failure where failure.code != nil {
            code = failure.code
        }
        try sql.run("ROLLBACK")
        return Self.undefinedNames.contains(code)
    }

    private func checkRoom() throws {
        let budget = self.space.directory.budget
        let missing = self.space.directory.bytes(in: "data/base") + Self.emptyBytes + budget.reserve - budget.free
        guard missing <= 0 else { throw Failure("the new copy needs \((missing >> 20) + 1) MiB more free disk") }
    }

    private static func cut(_ findings: [String]) -> [String] {
        let shown = findings.prefix(Self.maxFindings).map {
            String(decoding: $0.utf8.prefix(Self.maxFindingBytes), as: UTF8.self)
        }
        return shown + (findings.count > shown.count ? ["and \(findings.count - shown.count) more"] : [])
    }
}
