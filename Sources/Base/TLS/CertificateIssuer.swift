import Synchronization

/// Issues a node's certificate from its cluster's authority, and decides when it needs another. Times are seconds since
/// 1970.
package final class CertificateIssuer: Sendable {
    /// The certificate in service.
    package struct Issue: Sendable {
        package var hosts: [String]
        package var issued: Int
        package var renewal: Int
        /// Of the authority.
        package var fingerprint: String
        package var authorityExpiry: Int?
        package var overlapEnd: Int?
        fileprivate var chainLength: Int
    }

    private struct State {
        var authority: ClusterAuthority
        var issue: Issue?
    }

    private let lifetime: Int
    private let hosts: @Sendable () -> [String]
    private let state: Mutex<State>

    /// - Parameter hosts: the node's names and addresses, which may change while it runs.
    package init(_ authority: ClusterAuthority, lifetime: Int, hosts: @escaping @Sendable () -> [String]) {
        self.lifetime = lifetime
        self.hosts = hosts
        self.state = Mutex(State(authority: authority))
    }

    package var issue: Issue? { self.state.withLock { $0.issue } }

    /// The next certificate comes from this one.
    package func adopt(_ authority: ClusterAuthority) { self.state.withLock { $0.authority = authority } }

    /// Nil while the certificate in service is good: half of its life is left, the clock has not gone back before it,
    /// and its hosts, authority and overlap are unchanged. Called by one thread at a time.
    package func renewed(now: Int) throws(TLSFailure) -> TLSContext? {
        let state = self.state.withLock { $0 }
        let authority = state.authority
        let next = Issue(
            hosts: self.hosts().filter(Certificate.canName), issued: now, renewal: now + self.lifetime / 2,
            fingerprint: authority.certificate.fingerprint, authorityExpiry: authority.certificate.validity?.upperBound,
            overlapEnd: authority.overlapEnd(at: now), chainLength: authority.chain(at: now).count)
        if let last = state.issue, (last.issued..<last.renewal).contains(now), last.hosts == next.hosts,
            last.fingerprint == next.fingerprint, last.chainLength == next.chainLength
        {
            return nil
        }
        let start = now - min(self.lifetime, ClusterAuthority.backdating)
        // It ends with its authority, so that the warnings about certificates cover that too.
        let end = max(start, min(now + self.lifetime, next.authorityExpiry ?? .max))
        let context = try authority.serverContext(for: next.hosts, validity: start..<end, now: now)
        self.state.withLock { $0.issue = next }
        return context
    }
}
