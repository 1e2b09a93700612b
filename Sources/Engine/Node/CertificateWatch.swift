import Logging
import NIOCore
import TLS

/// Takes up new certificates while the node serves, and says what is the matter with them, and with clients that do not get in.
/// On one loop.
final class CertificateWatch {
    private let tls: ServerTLS
    private let logger: Logger
    private var warnedAt: Int?
    private var toldAt: Int?

    /// Between two warnings of the same certificate; and between two words of clients that do not get in.
    private static let warningSeconds = 86_400
    private static let wordSeconds = 60

    init(_ tls: ServerTLS, logger: Logger) {
        self.tls = tls
        self.logger = logger
    }

    /// Between two looks. An issued certificate may live for only seconds.
    static func pause(for tls: ServerTLS) -> TimeAmount { .seconds(tls.issuer == nil ? 5 : 1) }

    private var source: Logger.MetadataValue {
        "\(self.tls.files?.certificate ?? "none, from the cluster's authority")"
    }

    /// - Parameter now: seconds since 1970.
    func look(now: Int) {
        do throws(TLSFailure) {
            if try self.tls.refresh() {
                self.warnedAt = nil
                self.logger.notice(
                    self.tls.issuer == nil ? "certificate reloaded" : "certificate renewed",
                    metadata: [
                        "file": self.source, "until": "\(self.tls.expiry?.text ?? "unknown")",
                    ])
            }
        } catch {
            self.logger.error(
                self.tls.lack == nil
                    ? "cannot load the new certificate; keeping the previous one"
                    : "cannot load the new certificate either", metadata: ["reason": "\(error)"])
        }
        if let lack = self.tls.lack, now - (self.warnedAt ?? 0) >= Self.wordSeconds {
            self.warnedAt = now
            self.logger.error(
                "no usable certificate; refusing TLS clients",
                metadata: ["reason": "\(lack)"])
        }
        if let expiry = self.tls.expiry, expiry.isDue(at: now), now - (self.warnedAt ?? 0) >= Self.warningSeconds {
            self.warnedAt = now
            self.logger.log(
                level: expiry.seconds <= now ? .error : .warning,
                expiry.seconds <= now
                    ? "the certificate has expired: clients that verify it cannot connect"
                    : "the certificate expires soon",
                metadata: ["file": self.source, "until": "\(expiry.text)"])
        }
        guard now - (self.toldAt ?? 0) >= Self.wordSeconds else { return }
        let failures = self.tls.takeFailures()
        guard failures.count > 0 else { return }
        self.toldAt = now
        self.logger.warning(
            "TLS handshakes failed", metadata: ["clients": "\(failures.count)", "last": "\(failures.last)"])
    }
}
