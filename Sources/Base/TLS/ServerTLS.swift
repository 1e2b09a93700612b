// Either module may turn out to define `tm`, depending on which the compiler loads first.
import COpenSSL
import Glibc
import Synchronization

/// A server's certificate, which is replaced while the server runs: when its files change, or when its issuer renews
/// it.
package final class ServerTLS: Sendable {
    package struct Files: Sendable, Equatable {
        package var certificate: String
        package var key: String
        /// Of whose authorities clients need a certificate; nil: they need none.
        package var clientAuthority: String?
        /// The authority that has issued the certificates of all nodes, if the operator has named it.
        package var authority: String?

        package init(certificate: String, key: String, clientAuthority: String? = nil) {
            self.certificate = certificate
            self.key = key
            self.clientAuthority = clientAuthority
        }
    }

    /// Of each handshake record, and of no client's plain text here: so both may use one port.
    package static let firstByte: UInt8 = 0x16

    /// Exactly one of the two is set.
    package let files: Files?
    package let issuer: CertificateIssuer?
    /// Clients that speak plain text are refused.
    package let isRequired: Bool
    private let state: Mutex<State>

    private struct State {
        var context: TLSContext
        var stamps: [Stamp]
        /// What is wrong with the files; nil: a certificate is in service.
        var lack: TLSFailure?
        var failures = 0
        var lastFailure = ""
    }

    /// By which a file is known to have changed: also one that another has taken the place of.
    private struct Stamp: Equatable {
        var inode: ino_t
        var size: off_t
        var seconds: Int
        var nanoseconds: Int

        init(_ path: String) {
            var status = stat()
            let isThere = stat(path, &status) == 0
            self.inode = isThere ? status.st_ino : 0
            self.size = isThere ? status.st_size : 0
            self.seconds = isThere ? status.st_mtim.tv_sec : 0
            self.nanoseconds = isThere ? status.st_mtim.tv_nsec : 0
        }
    }

    /// - Parameter mayLack: no client gets in by TLS until the files can be served, and all else goes on.
    /// - Throws: a sentence that says what is wrong with which file.
    package init(_ files: Files, isRequired: Bool, mayLack: Bool = false) throws(TLSFailure) {
        self.files = files
        self.issuer = nil
        self.isRequired = isRequired
        let stamps = Self.stamps(files)
        do {
            self.state = Mutex(State(context: try Self.context(files), stamps: stamps))
        } catch {
            guard mayLack else { throw error }
            self.state = Mutex(State(context: .serverWithoutCertificate(), stamps: stamps, lack: error))
        }
    }

    package init(_ issuer: CertificateIssuer, isRequired: Bool) throws(TLSFailure) {
        let context = try issuer.renewed(now: time(nil)) ?? .serverWithoutCertificate()
        self.files = nil
        self.issuer = issuer
        self.isRequired = isRequired
        self.state = Mutex(State(context: context, stamps: []))
    }

    private static func context(_ files: Files) throws(TLSFailure) -> TLSContext {
        try .server(certificate: files.certificate, key: files.key, clientAuthority: files.clientAuthority)
    }

    private static func stamps(_ files: Files) -> [Stamp] {
        [files.certificate, files.key, files.clientAuthority].compactMap { $0.map(Stamp.init) }
    }

    /// For new connections; those that are there keep theirs.
    package var context: TLSContext { self.state.withLock { $0.context } }

    /// Why there is no certificate in service; nil: there is one.
    package var lack: TLSFailure? { self.state.withLock { $0.lack } }

    /// Of the chain in service.
    package var expiry: Expiry? { self.context.validity.map(Expiry.init) }

    /// To be called every few seconds, by one thread at a time: takes up new files, or renews the certificate.
    /// - Returns: whether another certificate is in service now.
    /// - Throws: what is wrong with the files, once; the old certificate stays in service.
    package func refresh() throws(TLSFailure) -> Bool {
        guard let context = try self.nextContext() else { return false }
        self.state.withLock { state in
            state.context = context
            state.lack = nil
        }
        return true
    }

    private func nextContext() throws(TLSFailure) -> TLSContext? {
        guard let files = self.files else { return try self.issuer?.renewed(now: time(nil)) }
        let stamps = Self.stamps(files)
        let isNew = self.state.withLock { state in
            defer { state.stamps = stamps }
            return state.stamps != stamps
        }
        return isNew ? try Self.context(files) : nil
    }

    /// When a certificate is good no more.
    package struct Expiry: Sendable {
        /// Since 1970.
        package var seconds: Int
        /// Short-lived ones are renewed late.
        private var notice: Int

        /// - Parameter validity: in seconds since 1970.
        package init(_ validity: Range<Int>) {
            self.seconds = validity.upperBound
            self.notice = min(14 * 86_400, validity.count / 10)
        }

        /// Somebody has to see to it.
        package func isDue(at now: Int) -> Bool { now >= self.seconds - self.notice }

        /// ISO 8601.
        package var text: String { Self.text(of: self.seconds) }

        package static func text(of seconds: Int) -> String {
            var (time, parts) = (time_t(seconds), tm())
            gmtime_r(&time, &parts)
            return withUnsafeTemporaryAllocation(of: CChar.self, capacity: 32) { text in
                strftime(text.baseAddress!, text.count, "%Y-%m-%dT%H:%M:%SZ", &parts)
                return String(cString: text.baseAddress!)
            }
        }
    }

    // MARK: Clients that do not get in

    package func failed(_ reason: String, client: String) {
        self.state.withLock { state in
            state.failures += 1
            state.lastFailure = "\(client): \(reason)"
        }
    }

    /// Since this was last asked: how many, and why the last one.
    package func takeFailures() -> (count: Int, last: String) {
        self.state.withLock { state in
            defer { state.failures = 0 }
            return (state.failures, state.lastFailure)
        }
    }
}
