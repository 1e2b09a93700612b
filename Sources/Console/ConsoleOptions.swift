import ByteText
import Digests
import Listening
import NIOCore
import NIOHTTP1
package import TLS

package struct ConsoleOptions: Sendable {
    /// The default port's distance from the Redis port.
    package static let portOffset = 400

    package var host: String
    package var port: Int
    /// Stands in the console's URL if it listens on all addresses.
    package var advertisedHost: String
    package var version: String
    /// Only this machine reaches `host`, so no login is needed.
    package var isLoopback = false
    /// The clients' password.
    package var password: String?
    package var tls: ServerTLS?

    package init(host: String, port: Int, advertisedHost: String, version: String) {
        self.host = host
        self.port = port
        self.advertisedHost = advertisedHost
        self.version = version
    }

    static func url(host: String, port: Int, isEncrypted: Bool) -> String {
        "\(isEncrypted ? "https" : "http")://\(host.contains(":") ? "[\(host)]" : host):\(port)"
    }

    /// By its spelling alone: a name that resolves to this machine may belong to anybody.
    static func namesLoopback(_ host: String) -> Bool {
        host == "localhost" || (try? SocketAddress(ipAddress: host, port: 0))?.isLoopback == true
    }

    /// Nil if the request may read the console.
    func refusal(of headers: HTTPHeaders) -> Response? {
        guard !self.isLoopback else {
            // Otherwise a web site could point its own name at 127.0.0.1, and read the console through a browser.
            let isOwn = headers["host"].count == 1 && self.isOwn(authority: headers["host"][0].lowercased())
            return isOwn ? nil : .error(.forbidden, "The Host header must be localhost or a loopback address.")
        }
        if let password, let offered = headers.first(name: "authorization").flatMap(Self.password(inAuthorization:)),
            areEqualInConstantTime(SHA256.digest(of: offered), SHA256.digest(of: Array(password.utf8)))
        {
            return nil
        }
        var response = Response.error(.unauthorized, "Log in with any user name and the cluster's password.")
        response.headers.add(name: "www-authenticate", value: "Basic realm=\"Kintsugi\", charset=\"UTF-8\"")
        return response
    }

    /// Any port will do, for SSH tunnels.
    private func isOwn(authority: String) -> Bool {
        var host = authority
        if let (name, port) = authority.cut(atLast: ":"), port.utf8.allSatisfy(\.isDigit) { host = name }
        host = host.removing(prefix: "[")?.removing(suffix: "]") ?? host
        return Self.namesLoopback(host) || host == self.host.lowercased()
    }

    private static func password(inAuthorization value: String) -> [UInt8]? {
        guard let (scheme, text) = value.cut(at: " "), scheme.lowercased() == "basic", let pair = Base64.decode(text),
            let colon = pair.firstIndex(of: UInt8(ascii: ":"))
        else { return nil }
        return Array(pair[(colon + 1)...])
    }
}
