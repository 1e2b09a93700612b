package import BackupFormat
import ByteText

/// Where backups go, with the secrets that it takes to get there and to read them.
package struct BackupTarget: Codable, Sendable {
    /// An absolute path, or `s3://bucket/prefix`.
    package var location: String
    package var key: String?
    var s3: S3Settings?

    /// - Parameter environment: has the AWS variables, for S3.
    package init(_ location: String, key: String?, environment: [String: String]) throws(BackupError) {
        self.location = location
        self.key = key
        if let path = location.removing(prefix: "s3://") { self.s3 = try S3Settings(path, environment: environment) }
    }

    package var isDirectory: Bool { self.s3 == nil }

    package func open() throws -> Repository {
        let store: any ObjectStore = if let s3 { try S3Store(s3) } else { DirectoryStore(self.location) }
        return Repository(store, seal: Seal(key: self.key))
    }
}
