import Glibc

/// An authority whose own key is forgotten with it: for trying out and for tests. The files that it gives are PEM.
package final class ThrowAwayAuthority {
    private let key: PrivateKey
    private let certificate: Certificate
    private let days: Int

    /// - Parameter days: for which its certificates are good; below 0: they have expired.
    package init(name: String, days: Int = 3650) throws(TLSFailure) {
        let key = try PrivateKey()
        self.certificate = try Certificate(
            of: name, key: key, as: .authority(forClients: true), validity: Self.validity(days: abs(days)), issuer: nil)
        self.key = key
        self.days = days
    }

    /// By which others know whom it has given certificates to.
    package var pem: [UInt8] { Array(self.certificate.pem.utf8) }

    /// - Parameter hosts: names and addresses under which a server is reached.
    package func issue(
        to name: String, hosts: [String] = []
    ) throws(TLSFailure) -> (certificate: [UInt8], key: [UInt8]) {
        let key = try PrivateKey()
        let certificate = try Certificate(
            of: name, key: key, as: .leaf(hosts: hosts, forClients: true), validity: Self.validity(days: self.days),
            issuer: (self.certificate, self.key))
        return (Array(certificate.pem.utf8), key.pem)
    }

    private static func validity(days: Int) -> Range<Int> {
        let (now, hour, day) = (time(nil), 3600, 86_400)
        return now + min(0, days - 1) * day - hour..<now + days * day
    }
}
