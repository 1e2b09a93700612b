import Locking
import PostgresFailover
import PostgresRelay
import Replication
import SQLText

/// Finds damage that keeps clients out of the space's database, on a thread of its own. The `HealthProbe` cannot log in there,
/// because it would take a client's lock on a catalog for a hang.
struct DatabaseProbe {
    private static let interval = Nanoseconds.seconds(3)

    let space: PostgresSpace

    func run() {
        var suspect: HealthProbe.Subject?
        while self.space.shared.wait(atMost: Self.interval, for: { $0.isEnded ? true : nil }) == nil {
            guard let subject = self.space.shared.quietly({ $0.probed }), self.findsDamage(in: subject) else {
                suspect = nil
                continue
            }
            if suspect == subject { self.space.shared.change { if $0.probed == subject { $0.verdict = .damaged } } }
            suspect = subject
        }
    }

    /// - Parameter error: of the superuser's login to that database, or of its query of the catalog.
    func showsDamage(_ error: any Error) -> Bool {
        guard let code = (error as? Failure)?.code else { return false }
        // A login that has no room for its cache of the catalog fails with an internal error.
        if code == "XX000", self.space.directory.budget.isCritical { return false }
        // Internal errors, failed system calls, and forbidden files.
        if code.hasPrefix("XX") || code.hasPrefix("58") || code == "42501" { return true }
        // If the database exists, these mean that its directory or its `PG_VERSION` is bad.
        guard ["3D000", "22023"].contains(code) else { return false }
        let query = "SELECT count(*) FROM pg_database WHERE datname = \(literal(self.space.name))"
        return (try? AdminSession(self.space.directory.connect()).run(query)) == ["1"]
    }

    private func findsDamage(in subject: HealthProbe.Subject) -> Bool {
        let keepWaiting = { self.space.shared.quietly { $0.probed == subject && !$0.isEnded } }
        do {
            _ = try AdminSession(self.space.directory.connect(), database: self.space.name, keepWaiting)
            return false
        } catch { return self.showsDamage(error) }
    }
}
