import ArgumentParser
import Client
import LocalCluster
import TLS
import Terminal

/// How a command knows nodes that want TLS. Those of a local cluster it knows by themselves.
struct TrustOptions: ParsableArguments {
    @Option(
        name: .customLong("tls-ca"),
        help: ArgumentHelp("Use TLS, and trust this certificate authority (PEM).", valueName: "file"))
    var authority: String?
    @Option(
        name: .customLong("tls-certificate"),
        help: ArgumentHelp("A client certificate, if the nodes require one (PEM).", valueName: "file"))
    var certificate: String?
    @Option(name: .customLong("tls-key"), help: ArgumentHelp("Its key (PEM).", valueName: "file")) var key: String?

    /// Nil where nothing was said.
    func chosen() throws(CommandFailure) -> ClientTLS? {
        guard let authority = self.authority else {
            guard self.certificate == nil, self.key == nil else {
                throw .usage("Specify the certificate authority of the nodes: --tls-ca FILE.")
            }
            return nil
        }
        var identity: (certificate: String, key: String)?
        switch (self.certificate, self.key) {
        case (let certificate?, let key?): identity = (certificate, key)
        case (nil, nil): break
        default: throw .usage("--tls-certificate and --tls-key go together.")
        }
        do {
            let file = LocalCluster.absolute(authority)
            return try ClientTLS(trusting: [file], identity: identity, checksHost: true, authority: file)
        } catch { throw .configuration("TLS cannot be set up: \(error).") }
    }
}
