import ByteText
import Client
import Formats
import Glibc
import Journal
import Node
import Replication
import TLS
import Terminal

extension ServerConfiguration {
    /// Takes the operator's certificate, or else one from the cluster's authority. Before anything else sets `onOpen`.
    ///
    /// - Parameter founding: the seed that the directory was formatted from, or will be.
    mutating func addTLS(_ settings: Settings, founding: ClusterSeed?) throws(CommandFailure) {
        let present = founding.map { DataDirectory.present($0, given: self.seed, path: self.directory) }
        var authority: ClusterAuthority?
        if let recorded = present?.authority, recorded.version > 0 {
            do { authority = try ClusterAuthority(encoded: recorded.secret) } catch { throw Self.failure(error) }
        }
        if let pem = authority?.certificate.pem {
            // The node tries again, and reports a failure.
            self.onOpen = { [directory = self.directory] _ in try? DataDirectory.keepAuthority(pem, in: directory) }
        }
        // An authority that `ca create` has added later changes nothing for the clients, until a setting says so.
        let mode = settings.text(.tls) ?? (founding?.authority.version ?? 0 > 0 ? "required" : nil)
        guard mode != "off" else { return }
        let clientAuthority = settings.file(.tlsClientAuthority)
        switch (settings.text(.tlsCertificate), settings.text(.tlsKey), authority) {
        case (let certificate?, let key?, _):
            var files = ServerTLS.Files(certificate: certificate, key: key, clientAuthority: clientAuthority)
            files.authority = settings.file(.tlsAuthority)
            self.tls = try self.server(from: files, isRequired: mode != "optional")
        case (nil, nil, _) where mode == nil && settings.text(.tlsClientAuthority) == nil: break
        case (nil, nil, let authority?):
            guard clientAuthority == nil else {
                throw .configuration(
                    "tls-client-ca needs a certificate of your own (--tls-certificate, --tls-key): nodes log in to each other with it, and the cluster's authority vouches for no client."
                )
            }
            let names = self.names(settings, listedAs: present?.nodes.first { $0.node.rawValue == self.node }?.host)
            let issuer = CertificateIssuer(authority, lifetime: settings.milliseconds(.tlsLifetime) / 1000) {
                Set(names + MachineAddresses.all()).sorted()
            }
            do { self.tls = try ServerTLS(issuer, isRequired: mode != "optional") } catch { throw Self.failure(error) }
        default:
            throw .configuration(
                "TLS needs a certificate and its key: --tls-certificate FILE --tls-key FILE, or --tls off. To let the nodes issue their own, first run `kintsugi ca create`."
            )
        }
    }

    private static func failure(_ error: TLSFailure) -> CommandFailure {
        .configuration("TLS cannot be set up: \(error).")
    }

    /// Who types a wrong name is told at once. A node that has served with these files is wanted for its copies: a
    /// certificate that is gone keeps its clients away, and nobody else.
    private func server(from files: ServerTLS.Files, isRequired: Bool) throws(CommandFailure) -> ServerTLS {
        let kept = KeptSettings.read(self.directory)
        do {
            if let authority = files.authority, kept[.tlsAuthority] != KeptSettings.anchored(authority) {
                _ = try TLSContext.client(trusting: [authority])
            }
            let hasServed = kept[.tlsCertificate] == KeptSettings.anchored(files.certificate)
            return try ServerTLS(files, isRequired: isRequired, mayLack: hasServed)
        } catch { throw Self.failure(error) }
    }

    /// All that the settings and the seed call this node.
    private func names(_ settings: Settings, listedAs listed: String?) -> [String] {
        let addresses = [self.peerAdvertised, settings.text(.consoleListen), listed.map { $0 + ":0" }]
        var names = addresses.compactMap { $0.flatMap { HostPort($0) }?.host }
        names += self.ports.map(\.host) + [self.redisAdvertised.host, "localhost", "127.0.0.1", "::1"]
        names += [self.tlsNames, self.floatingAddress].flatMap { $0?.fields(",") ?? [] }
        if let domain = settings.text(.s3Domain), domain != "none" { names += [domain, "*." + domain] }
        return names.filter { !["0.0.0.0", "::"].contains($0) }.map { $0.lowercased() }
    }
}

extension Settings {
    /// Nil also if it is `none`.
    fileprivate func file(_ setting: Setting) -> String? { self.text(setting).flatMap { $0 == "none" ? nil : $0 } }
}

enum MachineAddresses {
    /// The machine's name, and the addresses of its interfaces but for those that need a scope.
    static func all(atMost count: Int = 64) -> [String] {
        var found = Self.text { gethostname($0, Int(NI_MAXHOST) - 1) }.map { [$0.lowercased()] } ?? []
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0, let first = list else { return found }
        defer { freeifaddrs(first) }
        let lengths = [AF_INET: MemoryLayout<sockaddr_in>.size, AF_INET6: MemoryLayout<sockaddr_in6>.size]
        for interface in sequence(first: first.pointee, next: { $0.ifa_next?.pointee }) {
            guard let address = interface.ifa_addr, let length = lengths[Int32(address.pointee.sa_family)],
                let host = Self.text({
                    getnameinfo(address, socklen_t(length), $0, socklen_t(NI_MAXHOST), nil, 0, NI_NUMERICHOST)
                }),
                Certificate.canName(host)
            else { continue }
            found.append(host)
        }
        return Array(found.prefix(count))
    }

    /// - Parameter fill: returns 0 if it has.
    private static func text(_ fill: (UnsafeMutablePointer<CChar>) -> Int32) -> String? {
        var room = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        return room.withUnsafeMutableBufferPointer {
            fill($0.baseAddress!) == 0 ? String(cString: $0.baseAddress!) : nil
        }
    }
}
