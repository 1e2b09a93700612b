import Replication

/// Decides which of a Cluster connection's requests with keys may be sent to another node. Pure.
///
/// It is asked before a request is submitted or queued, and never afterwards. So `MOVED` means that nothing was written.
struct Redirection {
    struct Request {
        var isRead = false
        /// The client will not see the reply (`CLIENT REPLY`).
        var isSilent = false
        /// Earlier requests are unanswered or queued in `MULTI`, or keys are watched.
        var continuesWork = false
    }

    /// Set by `READONLY`.
    var readsAnywhere = false
    /// Tools use the keys that a master has listed on the same connection, and follow no redirect there.
    var hasAskedForKeys = false
    var listedShards: Set<GroupID> = []
    private var hasServedLast = false

    /// - Parameter refusal: why the client should go elsewhere, if it should.
    /// - Returns: nil if this node is to serve the request.
    mutating func decide<Refusal>(_ request: Request, refusal: () -> Refusal?) -> Refusal? {
        if request.isSilent || request.isRead && self.readsAnywhere { return nil }
        // What began here ends here: some clients answer one MOVED by repeating their whole pipeline.
        if self.hasServedLast, request.continuesWork { return nil }
        let refusal = refusal()
        self.hasServedLast = refusal == nil
        return refusal
    }
}
