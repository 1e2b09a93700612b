/// A protocol that the proxy serves. The raw value is the NAME of `--NAME-listen`, for a node as for the proxy.
package enum ProxyService: String, CaseIterable, Sendable {
    case redis, postgres, s3

    /// As people call it.
    package var title: String {
        switch self {
        case .redis: "Redis"
        case .postgres: "PostgreSQL"
        case .s3: "S3"
        }
    }

    package var standardPort: Int {
        switch self {
        case .redis: 6379
        case .postgres: 5432
        case .s3: 9000
        }
    }

    /// What its spaces are called. The proxy's file names the default one with this word.
    package var spaceNoun: String {
        switch self {
        case .redis: "cache"
        case .postgres: "database"
        case .s3: "bucket"
        }
    }
}
