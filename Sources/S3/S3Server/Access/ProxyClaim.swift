import Accounts
import Chunks
import NIOHTTP1
import Replication
import S3Proxy

/// What a request says of the proxy that has passed it on. Nothing but an error follows from it until `key` is set.
struct ProxyClaim {
    let signed: SignedNote
    let digest: RequestDigest
    /// The proxy's own, once the note's signature has been verified.
    var key: AccessKey?
    var change: TicketedChange?

    /// Nil unless the request has a well-formed note.
    init?(_ request: S3Request) {
        guard let signed = request.header(ProxyNote.header).flatMap({ SignedNote($0) }) else { return nil }
        self.signed = signed
        self.digest = RequestDigest(method: request.method.rawValue, target: request.uri) { request.sentHeaders[$0] }
        if case .change(let ticket) = signed.note { self.change = TicketedChange(ticket) }
    }

    /// Stands for the proxy's user in a bucket's lanes. It stays the same when the user gets a new key.
    var owner: UInt64 {
        let name = self.key?.login?.account.name ?? Account.defaultName
        return Hash128(ofLines: [name]).low
    }

    func has(_ right: Right, in bucket: Bucket?) -> Bool {
        guard let key else { return false }
        return key.login?.account.has(right, in: bucket?.name ?? Grant.allSpaces) ?? true
    }
}
