import ByteText
import Glibc
import Platform
import PostgresRelay
import Replication

extension CopyDirectory {
    /// The old version's data, from when the new version's replaces it until that serves.
    static let kept = "data.kept"
    static let stagingName = "upgrade"

    /// Of the data in that directory.
    func version(of name: String) -> Int? { (try? self.read(name + "/PG_VERSION")).flatMap { Int($0.trimmed) } }

    /// In the command lines of `pg_upgrade` and of its servers. Nil if there is no staging directory.
    var stagingTag: String? {
        var status = stat()
        return stat(self.staging.path, &status) == 0 ? "kintsugi-\(status.st_dev)-\(status.st_ino)-upgrade" : nil
    }

    /// First ends the servers that `pg_upgrade` has started. They are not the node's children, and outlive it.
    /// Returns whether they have ended.
    @discardableResult
    func clearStaging() -> Bool {
        guard let tag = self.stagingTag else { return true }
        func isTagged(_ process: pid_t) -> Bool {
            ChildProcess.text(of: process, "cmdline").map {
                $0.contains("cluster_name=\(tag)") || $0.hasPrefix("postgres: \(tag)")
            } ?? false
        }
        let (isPatient, keepWaiting) = (within(.seconds(2)), within(.seconds(10)))
        while case let strays = Files.list("/proc").compactMap({ pid_t($0) }).filter(isTagged), !strays.isEmpty {
            guard keepWaiting() else { return false }
            for process in strays { kill(process, isPatient() ? SIGQUIT : SIGKILL) }
            usleep(20_000)
        }
        self.remove(Self.stagingName)
        return true
    }
}
