import AdminAPI
import ArgumentParser
import ByteText
import Client
import Formats
import LocalCluster
import TLS
import Terminal

struct AuthorityCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ca",
        abstract: "Print or replace the cluster's certificate authority.",
        discussion: """
            Clients verify the nodes with its certificate, which is no secret:
              kintsugi ca --dir /var/lib/kintsugi > ca.pem
              kintsugi ca rotate --overlap 7d --dir /var/lib/kintsugi
            """,
        subcommands: [Show.self, Create.self, Rotate.self], defaultSubcommand: Show.self)

    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Print the authority's certificate, in PEM form. This is what `kintsugi ca` does.")
        @Option(
            help: ArgumentHelp(
                "Take it from a seed or a join file, which does not know of later rotations.", valueName: "file"))
        var seed: String?
        @OptionGroup var target: Target

        func run() throws {
            let authority = try self.seed.map { try Self.authority(inSeed: $0) } ?? self.current()
            print(self.target.json ? encoded(authority) + "\n" : authority.certificate ?? "", terminator: "")
        }

        private static func authority(inSeed path: String) throws -> AuthorityInfo {
            let seed = try ClusterSeed.read(path)
            let authority = try? ClusterAuthority(encoded: seed.authority.secret)
            guard let info = authority.flatMap({ AuthorityInfo([$0.certificate]) }) else {
                throw CommandFailure(
                    code: 1, message: "\(path) has no certificate authority: `kintsugi init --tls` makes one.")
            }
            return info
        }

        /// A node's directory also tells the authority of a node that is stopped, or whose certificate is the
        /// operator's.
        private func current() throws -> AuthorityInfo {
            var view = try self.target.view()
            do { return try decoded(AuthorityInfo.self, view.askOne(.authority(.show)).text) } catch {
                guard self.target.connect == nil,
                    let text = view.access.tls.flatMap({ LocalCluster.read($0.authority) }),
                    let info = AuthorityInfo(Certificate.all(inPEM: text))
                else { throw error }
                return info
            }
        }
    }

    struct Create: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "create",
            abstract: "Give an authority to a cluster that was made without `init --tls`.",
            discussion: "It changes nothing for clients until you restart the nodes with the setting `tls`.")
        @OptionGroup var target: Target

        func run() throws {
            try self.target.show(.authority(.create)) { (authority: AuthorityInfo) in
                """
                The cluster has a certificate authority, \(authority.fingerprint).
                Restart each node with `tls: optional` in its settings, and give the clients the output of `kintsugi ca`.
                When they all use TLS, restart each node with `tls: required`.
                """
            }
        }
    }

    struct Rotate: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rotate",
            abstract: "Replace the authority while the cluster serves.",
            discussion: """
                Every node gets a new certificate at once, and open connections stay. Until the overlap ends, clients may \
                trust either authority. A client is safe from a leaked key only when it no longer trusts the old one.
                """)
        @Option(
            help: ArgumentHelp(
                "For how long clients that trust only the old authority still connect; 0 for not at all.",
                valueName: "duration"))
        var overlap = "30d"
        @OptionGroup var target: Target

        func run() throws {
            guard Int(self.overlap.trimmed) ?? 0 == 0, let milliseconds = Quantity.milliseconds(self.overlap),
                milliseconds / 1000 <= AuthorityRequest.maxOverlapSeconds
            else { throw CommandFailure.usage("--overlap is a duration with a unit, up to 366d, or 0.") }
            try self.target.show(.authority(.rotate(overlapSeconds: milliseconds / 1000)), Self.receipt)
        }

        private static func receipt(_ authority: AuthorityInfo) -> String {
            var lines = ["The new authority is \(authority.fingerprint)."]
            if let behind = authority.behind, !behind.isEmpty {
                let nodes = behind.map { "\($0)" }.joined(separator: ", ")
                lines.append("Node \(nodes) has not confirmed it yet, and takes it up when it reaches the others.")
            }
            let deadline =
                authority.overlap_until.map { "before \($0), when the old one stops working" }
                ?? "now: the old one has stopped working"
            lines.append("Give every client the output of `kintsugi ca` \(deadline).")
            return lines.joined(separator: "\n")
        }
    }
}

extension AuthorityInfo {
    /// Nil if there is no certificate.
    fileprivate init?(_ certificates: [Certificate]) {
        guard let first = certificates.first else { return nil }
        self.init(
            fingerprint: first.fingerprint, expires: first.validity.map { ServerTLS.Expiry.text(of: $0.upperBound) })
        self.certificate = certificates.map(\.pem).joined()
    }
}
