import Formats
import Journal
import Logging
import Synchronization
import TLS

/// Keeps the cluster's certificate authority in the data directory: for the next start, which needs a certificate
/// before it can read the catalog, and for commands on this machine.
final class AuthorityFiles: Sendable {
    private struct State {
        var saved: (version: UInt64, pem: String)?
        var isFailing = false
    }

    private let directory: DataDirectory
    private let logger: Logger
    private let state = Mutex(State())
    /// Behind a hung disk the jobs would pile up.
    private let isQueued = Atomic(false)

    init(in directory: DataDirectory, logger: Logger) {
        self.directory = directory
        self.logger = logger
    }

    /// Writes what is new or missing, on the snapshots' thread. Called again and again, so a failure is only a delay.
    func keep(_ nodes: ClusterSeed, on snapshots: SnapshotStore) {
        guard !self.isQueued.exchange(true, ordering: .relaxed) else { return }
        snapshots.perform {
            defer { self.isQueued.store(false, ordering: .relaxed) }
            var state = self.state.withLock { $0 }
            do {
                state.saved = try self.write(nodes, after: state.saved)
                state.isFailing = false
            } catch {
                if !state.isFailing {
                    self.logger.error("cannot save the certificate authority", metadata: ["reason": "\(error)"])
                }
                state.isFailing = true
            }
            self.state.withLock { [state] in $0 = state }
        }
    }

    private func write(
        _ nodes: ClusterSeed, after saved: (version: UInt64, pem: String)?
    ) throws -> (version: UInt64, pem: String) {
        if let saved, saved.version == nodes.authority.version {
            try DataDirectory.keepAuthority(saved.pem, in: self.directory.path)
            return saved
        }
        let pem = try ClusterAuthority(encoded: nodes.authority.secret).certificate.pem
        try DataDirectory.keepAuthority(pem, in: self.directory.path)
        try self.directory.keep(nodes)
        return (nodes.authority.version, pem)
    }
}
