import Glibc
import Synchronization
import TLS

/// A client's context, made again when a file of its authorities has changed. An uploader or a mount outlives an
/// authority.
final class TrustedFiles: Sendable {
    private let authorities: [String]
    private let identity: (certificate: String, key: String)?
    private let state: Mutex<(context: TLSContext, stamps: [[Int]])>

    init(_ authorities: [String], identity: (certificate: String, key: String)?) throws(TLSFailure) {
        let stamps = authorities.map(Self.stamp)
        let context = try TLSContext.client(trusting: authorities, identity: identity)
        self.authorities = authorities
        self.identity = identity
        self.state = Mutex((context, stamps))
    }

    /// The previous one stays while a file is missing or half written.
    var context: TLSContext {
        let stamps = self.authorities.map(Self.stamp)
        let known = self.state.withLock { $0 }
        guard stamps != known.stamps else { return known.context }
        let context = (try? TLSContext.client(trusting: self.authorities, identity: self.identity)) ?? known.context
        self.state.withLock { $0 = (context, stamps) }
        return context
    }

    /// Empty for anything but a regular file: a pipe can be read only once.
    private static func stamp(_ path: String) -> [Int] {
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return [] }
        return [Int(truncatingIfNeeded: status.st_ino), status.st_size, status.st_mtim.tv_sec, status.st_mtim.tv_nsec]
    }
}
