import AdminAPI
import ByteText
import Client
import Terminal

/// Why a command learnt nothing, and what to do about it.
extension ClusterView {
    private static let probeMilliseconds = 1000
    private static let redisPortAdvice =
        "--connect takes a node's Redis port, 7001 by default: not its peer, PostgreSQL, S3, console or Sentinel port."

    /// Looks at the address once more, if there is only one.
    var silence: CommandFailure {
        func failure(_ message: String) -> CommandFailure { CommandFailure(code: 69, message: message) }
        if let distrust, self.access.tls == nil || distrust.code == .badCertificate {
            let advice = "On a node, `kintsugi ca` prints the cluster's current authority."
            return failure("Cannot connect to the nodes: \(distrust.message). \(advice)")
        }
        if self.wantsPassword {
            return failure(
                "The password is missing or wrong: give it with --password-file FILE, and a user's with --user NAME.")
        }
        if self.addresses.count == 1, let cause = self.cause(at: self.addresses[0].address) { return failure(cause) }
        return self.distrust.map { failure("Cannot connect to the nodes: \($0.message).") } ?? nobodyAnswers
    }

    private func cause(at address: HostPort) -> String? {
        let head = "No node answers at \(address.text)"
        let client: RedisClient
        do {
            client = try RedisClient(
                host: address.host, port: address.port, timeoutMilliseconds: Self.probeMilliseconds)
        } catch {
            guard error.code == ClientError.refused else {
                return
                    "\(head) (\(error)). Check the address and the firewall, or ask another node with --connect HOST:PORT."
            }
            return """
                \(head): nothing listens there. Check that the node runs (`systemctl status kintsugi`), or ask another one. \
                \(Self.redisPortAdvice) A local cluster starts with: kintsugi cluster start --dir DIR
                """
        }
        let reply: RedisReply
        do { reply = try client.command("KINTSUGI", "STATUS") } catch {
            guard error.isTimeout else {
                return
                    "\(address.text) does not speak the Redis protocol, so it is the wrong port. \(Self.redisPortAdvice)"
            }
            return "\(head): it takes connections, but does not reply. Ask another node with --connect HOST:PORT."
        }
        if let error = reply.adminError {
            if let stranger = Self.stranger(at: address, saying: error) { return stranger.message }
            if error.code == .needsTLS { return nil }
        }
        return self.access.tls == nil ? nil : "The node at \(address.text) does not speak TLS: leave out --tls-ca."
    }

    /// If the error is that of another Redis server, or of a Sentinel port.
    static func stranger(at address: HostPort, saying error: AdminError) -> CommandFailure? {
        guard error.code == .notANode else { return nil }
        return CommandFailure(
            code: 1, message: "\(address.text) is another Redis server, or a Sentinel port. \(Self.redisPortAdvice)")
    }

    /// Nil unless it is a URL. It does not repeat a password in that.
    static func advice(aboutURL text: String) -> String? {
        guard let (scheme, rest) = text.cut(at: ":"), let path = rest.removing(prefix: "//") else { return nil }
        let place = (path.cut(atLast: "@")?.after ?? path).fields("/").first.flatMap { HostPort($0) }
        let example = scheme.hasPrefix("redis") ? place?.text : nil
        return """
            --connect takes HOST:PORT, not a URL: write --connect \(example ?? "HOST:7001"). Give the login with --user and \
            --password-file, and for TLS the authority with --tls-ca.
            """
    }
}

extension CommandFailure {
    init(_ error: AdminError) {
        let sentence = error.message.prefix(1).uppercased() + error.message.dropFirst() + "."
        self.init(code: error.kind == .timedOut ? 75 : 1, message: sentence)
        self.cause = error
    }
}

let nobodyAnswers = CommandFailure(
    code: 69,
    message:
        "No node answers. Check the address, or ask another node with --connect HOST:PORT. A local cluster starts with: kintsugi cluster start --dir DIR"
)
