import Accounts
package import Authentication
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
    package var authenticator = Authenticator()
    package var tls: ServerTLS?
    /// Has the cluster's own certificate authority, if there is one.
    package var authorityFile = ""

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

    /// Whether a request may read the console, and how long its answer waits. Every user may: it shows no data.
    func admission(of headers: HTTPHeaders, from address: String) -> (refusal: Response?, login: Login?, delay: Int) {
        guard !self.isLoopback else {
            // Otherwise a web site could point its own name at 127.0.0.1, and read the console through a browser.
            let isOwn = headers["host"].count == 1 && self.isOwn(authority: headers["host"][0].lowercased())
            return (
                isOwn ? nil : .error(.forbidden, "The Host header must be localhost or a loopback address."), nil, 0
            )
        }
        var refusal = Response.error(.unauthorized, "Log in as a user, or with any name and the cluster's password.")
        refusal.headers.add(name: "www-authenticate", value: "Basic realm=\"Kintsugi\", charset=\"UTF-8\"")
        guard let (user, offered) = headers.first(name: "authorization").flatMap(Self.credentials(inAuthorization:))
        else { return (refusal, nil, 0) }
        let login = self.authenticator.table.login(user, password: offered).flatMap(self.authenticator.renewed)
        let isShared = self.password.map {
            areEqualInConstantTime(SHA256.digest(of: offered), SHA256.digest(of: Array($0.utf8)))
        }
        let hasFailed = login == nil && isShared != true
        let delay = self.authenticator.delay(ofLogin: user, from: address, over: "console", hasFailed: hasFailed)
        return (hasFailed ? refusal : nil, login, delay)
    }

    /// Any port will do, for SSH tunnels.
    private func isOwn(authority: String) -> Bool {
        var host = authority
        if let (name, port) = authority.cut(atLast: ":"), port.utf8.allSatisfy(\.isDigit) { host = name }
        host = host.removing(prefix: "[")?.removing(suffix: "]") ?? host
        return Self.namesLoopback(host) || host == self.host.lowercased()
    }

    private static func credentials(inAuthorization value: String) -> (user: String, password: [UInt8])? {
        guard let (scheme, text) = value.cut(at: " "), scheme.lowercased() == "basic", let pair = Base64.decode(text),
            let colon = pair.firstIndex(of: UInt8(ascii: ":"))
        else { return nil }
        return (String(decoding: pair[..<colon], as: UTF8.self), Array(pair[(colon + 1)...]))
    }
}
