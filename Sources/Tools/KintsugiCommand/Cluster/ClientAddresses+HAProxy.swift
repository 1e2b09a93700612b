import AdminAPI
import ByteText
import Client

extension ClientAddresses {
    /// TLS passes through. All three protocols follow the probe on the S3 port, which needs no login.
    ///
    /// - Parameter authority: the file with the certificate authority; nil for plain text.
    func haproxyConfiguration(authority: String?) -> String {
        let tls = authority.map { " check-ssl verify required ca-file \($0.shellQuoted)" } ?? ""
        var text = """
            # For an HAProxy on each application's machine: clients connect to 127.0.0.1. If you bind another address, the
            # nodes' certificates must name it (tls-names). Print this again after adding or removing a node.
            \(authority == nil ? "" : "# The ca-file below needs the output of `kintsugi ca`.\n")defaults
                mode tcp
                timeout connect 1s
                timeout check 1s
                # Subscribers and pooled connections may be idle for long.
                timeout client 24d
                timeout server 24d
                option tcpka
                option redispatch 1
                option httpchk GET /minio/health/ready
                default-server inter 500ms fall 2 on-marked-down shutdown-sessions init-addr libc,none\(tls)
            """
        for (service, port) in [("redis", 7001), ("postgres", 7201), ("s3", 7301)] {
            text += "\n\nlisten \(service)\n    bind 127.0.0.1:\(port)"
            for node in self.staying {
                guard let address = self.address(of: node, for: service), let probe = self.address(of: node, for: "s3")
                else { continue }
                let host = probe.host == address.host ? "" : " addr \(probe.text)"
                text += "\n    server node\(node.id) \(address.text) check\(host) port \(probe.port)"
            }
        }
        return text
    }
}
