package import AdminAPI

extension AdminRequest {
    /// Longer if the node has to set up or restart PostgreSQL.
    package var timeoutMilliseconds: Int {
        switch self {
        case .space(.create(_, .postgres, _)): 150_000
        case .space(.alter(_, let settings)) where settings.hasPostgresOptions: 150_000
        default: 15_000
        }
    }
}
