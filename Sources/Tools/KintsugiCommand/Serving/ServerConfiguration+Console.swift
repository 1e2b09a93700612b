import Console
import Formats
import Logging
import Node
import Telemetry
import Terminal

extension ServerConfiguration {
    /// - Parameter isRequired: the operator chose the address. Otherwise the node starts even if the port is taken, because
    ///   earlier releases did not use it.
    mutating func addConsole(at address: (host: String, port: Int), isRequired: Bool) throws(CommandFailure) {
        let monitor = NodeMonitor()
        var options = ConsoleOptions(
            host: address.host, port: address.port, advertisedHost: self.redisAdvertised.host, version: self.version)
        options.isLoopback = Server.isLoopback(address.host)
        options.password = self.password
        options.authenticator = self.authenticator
        options.tls = self.tls
        options.authorityFile = ClusterSeed.Authority.certificatePath(in: self.directory)
        // The default is on the Redis host, which the node checks.
        if isRequired, !options.isLoopback, self.password == nil {
            throw .configuration(
                "console.listen is \(address.host), which other machines can reach, and no password is set. Set one with --password-file, or listen on 127.0.0.1."
            )
        }
        let isOwnPort = address.port != 0 && (self.ports.map(\.port) + [self.peerPort]).contains(address.port)
        let listeners: [String] = FloatingAddress.listeners.map(\.rawValue)
        let hosts: [String] = self.ports.filter { listeners.contains("\($0.name).listen") }.map(\.host)
        let objection = self.floatingAddress.flatMap(FloatingAddress.init)?.objection(toListeningOn: hosts)
        self.monitor = monitor
        self.onOpen = { [options, floating = self.floatingAddress, before = self.onOpen] logger in
            try await before?(logger)
            if let objection {
                logger.warning("\(objection)")
            } else if let floating {
                ServingPulse.start(for: floating, by: monitor)
            }
            var reason = "another listener of this node has that port"
            if isRequired || !isOwnPort {
                do {
                    let url = try await ConsoleServer.start(options, monitor: monitor)
                    return logger.notice("console opened", metadata: ["url": "\(url)"])
                } catch {
                    reason = "\(error)"
                }
            }
            let problem =
                "The console port \(options.host):\(options.port) cannot be used: \(reason). Choose another with --console-listen."
            if isRequired { throw ServerError(code: 69, message: problem) }
            logger.warning("running without console, probes and metrics", metadata: ["reason": "\(problem)"])
        }
    }
}
