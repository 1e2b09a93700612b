import Backup
import BackupFormat
import Client
import Logging
import Node
import PointInTime
import TLS
import Telemetry

extension ServerConfiguration {
    /// After `addConsole`, which makes the monitor.
    ///
    /// - Parameter redis: where this node listens. Until it serves, its directory has the address of an earlier run, which in
    ///   a recovered copy is that of the original.
    mutating func addBackupScheduler(redis: HostPort, archive: OwnArchive, postgresPrograms: String?) {
        guard let monitor = self.monitor else { return }
        archive.follow { monitor.snapshot?.backups.secrets ?? [] }
        let (openConsole, directory, password, hasTLS) = (self.onOpen, self.directory, self.password, self.tls != nil)
        self.onOpen = { logger in
            try await openConsole?(logger)
            BackupScheduler(monitor: monitor, logger: logger) { authority in
                var view = ClusterView(ofNodeIn: directory, listeningAt: redis)
                let tls = hasTLS ? try Self.trust(directory, authority, usually: view.access.tls) : nil
                view.access = Access(password: password, tls: tls, local: view.access.local)
                return view
            } verify: {
                ArchiveTest.runInChild(secrets: $0, cluster: $1, postgresPrograms: postgresPrograms, isCancelled: $2)
            }.start()
        }
    }

    /// A node trusts the authority that it knows; or else its own certificate file, and the one that the schedule
    /// names.
    private static func trust(_ directory: String, _ authority: String?, usually usual: ClientTLS?) throws -> ClientTLS
    {
        let settings = KeptSettings.read(directory)
        // With the cluster's authority, the schedule's file is only where its operator had a copy.
        if let usual, settings[.tlsCertificate] == nil { return usual }
        if let usual, authority == nil, settings[.tlsAuthority] != nil { return usual }
        guard let certificate = settings[.tlsCertificate], let key = settings[.tlsKey] else {
            throw BackupError("the node has not saved the paths of its certificate yet")
        }
        let files = [certificate] + (authority.map { [$0] } ?? [])
        let context = try TLSContext.client(trusting: files, identity: (certificate, key))
        return ClientTLS(context: context, checksHost: false, authority: certificate)
    }
}
