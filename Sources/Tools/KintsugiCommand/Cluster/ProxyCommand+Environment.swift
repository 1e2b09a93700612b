import Accounts
import ByteText
import Client
import Proxy
import RedisProxy

extension ProxyCommand {
    /// The environment of the command: the proxy's own, with the variables of `kintsugi connect` for each service.
    static func environment(inheriting own: [String], _ file: ProxyFile, at addresses: [Listener]) -> [String] {
        let variables = addresses.flatMap { Self.variables(for: $0.service, at: $0.address, file) }
        let replaced = Set(variables.map(\.name))
        let inherited = own.filter { !replaced.contains($0.cut(at: "=")?.before ?? $0) }
        return inherited + variables.compactMap { name, value in value.map { "\(name)=\($0)" } }
    }

    /// A variable without a value is removed.
    private static func variables(
        for service: ProxyService, at address: HostPort, _ file: ProxyFile
    ) -> [(name: String, value: String?)] {
        let password = file.login.password.map { ":" + ConnectionStrings.urlEncoded($0) }
        switch service {
        case .redis:
            let login = password.map { $0 + "@" } ?? ""
            return [("REDIS_URL", "redis://\(login)\(address.text)")]
        case .postgres:
            let login = ConnectionStrings.urlEncoded(file.login.user ?? Account.defaultName) + (password ?? "")
            let database = ConnectionStrings.urlEncoded(file.spaces[.postgres] ?? "")
            return [("DATABASE_URL", "postgresql://\(login)@\(address.text)/\(database)?sslmode=disable")]
        case .s3:
            return [
                ("AWS_ENDPOINT_URL", "http://\(address.text)"),
                ("S3_BUCKET", file.spaces[.s3]),
                ("AWS_ACCESS_KEY_ID", file.accessKey),
                ("AWS_SECRET_ACCESS_KEY", file.secretKey),
                ("AWS_DEFAULT_REGION", file.region),
                // These would override the endpoint, or belong to another key.
                ("AWS_ENDPOINT_URL_S3", nil),
                ("AWS_SESSION_TOKEN", nil),
            ]
        }
    }
}
