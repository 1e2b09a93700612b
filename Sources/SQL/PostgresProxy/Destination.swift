import PostgresMessages

/// The database that a client asks for, and the rest of its startup packet.
///
/// Drivers that are given no database ask for `postgres`, or for the user's name. If no such space is open to the user, they
/// get the default database. Any other name is meant, so a mistake in it is an error.
struct Destination: Sendable {
    /// The database does not exist, or the user has no right to it.
    private static let codesOfAbsence = ["3D000", "42501"]

    private(set) var database: String
    private var fallback: String?
    private let parameters: [String: String]

    init(parameters: [String: String], defaultDatabase: String?) {
        let user = parameters["user"] ?? ""
        let given = parameters["database"].flatMap { $0.isEmpty ? nil : $0 }
        self.parameters = parameters
        self.database = given ?? defaultDatabase ?? user
        if [user, "postgres"].contains(self.database), self.database != defaultDatabase {
            self.fallback = defaultDatabase
        }
    }

    /// It is a replication connection, which is one endless request.
    var isStream: Bool { PostgresMessage.isReplication(self.parameters) }

    /// - Parameter user: nil leaves the client's name, under which a node takes the shared password.
    func startupPacket(user: String?) -> [UInt8] {
        var parameters = self.parameters
        parameters["user"] = user ?? parameters["user"]
        parameters["database"] = self.database
        parameters[ProxyMessage.parameter] = "1"
        return PostgresMessage.startup(parameters)
    }

    /// Returns whether the default database is to be tried instead.
    mutating func fallsBack(afterRefusal code: String) -> Bool { Self.codesOfAbsence.contains(code) && self.fallBack() }

    /// The same after a login that has succeeded. The database is settled then.
    mutating func fallsBack(from server: ProxyMessage.Server) -> Bool {
        defer { self.fallback = nil }
        return server == .lobby && self.fallBack()
    }

    private mutating func fallBack() -> Bool {
        guard let fallback = self.fallback.take() else { return false }
        self.database = fallback
        return true
    }
}
