import AdminAPI
package import BackupFormat
import Client
import Glibc
import Platform

/// Is told what is being done, such as "saving photos", and how many more bytes are done. It throws to cancel.
package typealias BackupProgress = (_ activity: String, _ bytes: Int) throws -> Void

/// One backup of a whole cluster.
package struct BackupJob {
    package var series = BackupName.manualSeries
    package var isFull = false
    private let cluster: ClusterClient
    private let target: BackupTarget
    private let maxRate: Int

    /// - Parameter maxRate: bytes per second; 0 is unlimited.
    package init(of cluster: ClusterClient, to target: BackupTarget, maxRate: Int) throws {
        (self.cluster, self.target, self.maxRate) = (cluster, target, maxRate)
        let own = cluster.nodes.compactMap { $0.address(of: "s3") }
        guard !own.contains(where: { $0.host == target.s3?.host && $0.port == target.s3?.port }) else {
            throw BackupError("the target is a bucket of this cluster, and would be lost with it: set AWS_ENDPOINT_URL")
        }
    }

    /// Finds a wrong bucket, credentials or key, and writes nothing. A directory may be open to the nodes only.
    package func checkTarget() throws {
        guard !self.target.isDirectory || access(self.target.location, R_OK) == 0 else { return }
        let repository = try self.target.open()
        _ = try repository.backups().last(where: \.isComplete).flatMap(repository.intactManifest)
    }

    package func run(progress: @escaping BackupProgress) throws -> Manifest {
        let started = UInt32(clamping: time(nil))
        let spaces = try self.cluster.definitions()
        for space in spaces { _ = try self.cluster.contents(of: space) }
        return try BackupWriter.write(
            to: self.target.open(), series: self.series, started: started, nonce: .random(in: 0 ... .max),
            isFull: self.isFull
        ) { backup in
            backup.add(try self.cluster.ask(.user(.export), for: UserExport.self))
            for space in spaces {
                do { try self.cluster.retrying { try self.save(space, to: backup, progress) } } catch {
                    throw BackupError("saving '\(space.name)': \(error)")
                }
            }
        }
    }

    /// Leaves out a space that is dropped meanwhile.
    private func save(_ space: SpaceDefinition, to backup: BackupWriter, _ progress: @escaping BackupProgress) throws {
        var due = monotonicNow()
        func pace(_ bytes: Int) throws {
            try progress("saving \(space.name)", bytes)
            guard self.maxRate > 0 else { return }
            let now = monotonicNow()
            // A pause earns no more than a short burst.
            due = max(due, now - min(now, 100_000_000)) + UInt64(bytes * 1_000_000_000 / self.maxRate)
            if due > now + 10_000_000 { usleep(UInt32(clamping: (due - now) / 1000)) }
        }
        try pace(0)
        do {
            try backup.add(space, progress: pace) {
                try self.cluster.contents(of: space).save(to: $0, series: self.series)
            }
        } catch let error as ClientError {
            guard try !self.cluster.definitions().contains(where: { $0.name == space.name }) else { throw error }
        }
    }
}
