import AdminAPI
package import BackupFormat
import ByteText

/// Where backups go, with the secrets that it takes to get there and to read them.
package struct BackupTarget: Codable, Sendable {
    /// The time to read, write or delete one object, after which the backup or the command fails. Without a limit, a
    /// hanging share would stop the schedule. S3 gets longer, because a request includes its retries.
    private static let callSeconds: (directory: UInt64, s3: UInt64) = (60, 600)

    /// An absolute path, or `s3://bucket/prefix`.
    package var location: String
    package var key: String?
    var s3: S3Settings?
    /// Of a schedule's target. Without it, whatever is at the location is taken for the target.
    var identity: String?

    /// - Parameter environment: has the AWS variables, for S3.
    package init(_ location: String, key: String?, environment: [String: String]) throws(BackupError) {
        self.location = location
        self.key = key
        if let path = location.removing(prefix: "s3://") { self.s3 = try S3Settings(path, environment: environment) }
    }

    /// From the catalog's record of a schedule.
    package init(secrets: [UInt8]) throws(BackupError) {
        guard let target = AdminJSON.decode(Self.self, from: String(decoding: secrets, as: UTF8.self)) else {
            throw BackupError("the schedule is malformed: set it again")
        }
        self = target
    }

    package var isDirectory: Bool { self.s3 == nil }

    /// Such credentials expire.
    package var hasSessionToken: Bool { self.s3?.token != nil }

    /// - Parameter isCancelled: shortens the waits for the target to a moment.
    package func open(isCancelled: @escaping @Sendable () -> Bool = { false }) throws -> Repository {
        let store: any ObjectStore =
            if let s3 { try S3Store(s3, isCancelled: isCancelled) } else { DirectoryStore(self.location) }
        let seconds = self.isDirectory ? Self.callSeconds.directory : Self.callSeconds.s3
        let watched = WatchedStore(store, at: self.location, seconds: seconds, isCancelled: isCancelled)
        let repository = Repository(watched, seal: Seal(key: self.key))
        return self.identity.map { repository.requiring(identity: $0, isMounted: self.isDirectory) } ?? repository
    }
}
