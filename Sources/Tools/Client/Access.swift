import ByteText
package import Platform
package import TLS

/// What clients need to get in: a password, and how they know the nodes.
package struct Access: Sendable {
    /// Nil for the user `default`.
    package var user: String?
    package var password: String?
    /// Nil: plain text.
    package var tls: ClientTLS?
    /// Of the node on this machine.
    package var local: LocalSockets?

    package init(password: String? = nil, tls: ClientTLS? = nil, local: LocalSockets? = nil) {
        self.password = password
        self.tls = tls
        self.local = local
    }

    /// The Redis command that logs in; nil without a password.
    package var login: [String]? { self.password.map { ["AUTH"] + (self.user.map { [$0] } ?? []) + [$0] } }

    /// The first line that has anything, without blanks at its end.
    package static func password(inFile text: String) -> String? {
        text.lines.map { String(decoding: Array($0.utf8).trimmedEnd, as: UTF8.self) }.first { !$0.isEmpty }
    }
}

/// How clients know the nodes that they talk to, and prove themselves.
package struct ClientTLS: Sendable {
    private let makeContext: @Sendable () -> TLSContext
    /// A certificate has to be for the host that is dialled. Not where the nodes' own certificates are known.
    package var checksHost: Bool
    /// For programs of others: a PEM file.
    package var authority: String
    /// The host at which a node is reached on its own machine. No certificate has to name it: it may be 127.0.0.1.
    package var localHost: String?

    /// For the next connection.
    package var context: TLSContext { self.makeContext() }

    package func checks(_ host: String) -> Bool { self.checksHost && host != self.localHost }

    package init(context: TLSContext, checksHost: Bool, authority: String) {
        self.makeContext = { context }
        self.checksHost = checksHost
        self.authority = authority
    }

    /// It follows changes of the `authorities`, which are PEM files.
    package init(
        trusting authorities: [String], identity: (certificate: String, key: String)? = nil, checksHost: Bool,
        authority: String
    ) throws(TLSFailure) {
        let files = try TrustedFiles(authorities, identity: identity)
        self.makeContext = { files.context }
        self.checksHost = checksHost
        self.authority = authority
    }
}
