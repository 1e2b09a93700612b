import Accounts
import Authentication
import Chunks
import Files
import NIOCore
import NIOHTTP1
import Platform
import Synchronization

/// Who signs with it may do this.
struct AccessKey: Sendable {
    var secret: String
    var mayWrite: Bool
    /// The only bucket that it opens; nil for all.
    var bucket: String?
    /// Of a user's key, whose rights decide which buckets it opens.
    var login: Login?

    init(secret: String, mayWrite: Bool, bucket: String?) {
        self.secret = secret
        self.mayWrite = mayWrite
        self.bucket = bucket
    }

    /// Where a space keeps its keys, among its settings.
    static let settingPrefix: [UInt8] = Array("key/".utf8)
    static func setting(_ id: String) -> [UInt8] { Self.settingPrefix + Array(id.utf8) }
    /// As that setting has it.
    var settingValue: [UInt8] { Array("\(self.mayWrite ? "write" : "read") \(self.secret)".utf8) }

    init?(setting: [UInt8], bucket: String) {
        let words = String(decoding: setting, as: UTF8.self).split(separator: " ")
        guard words.count == 2 else { return nil }
        self.init(secret: String(words[1]), mayWrite: words[0] == "write", bucket: bucket)
    }
}

/// Keys by their ids: the master key, the users' keys, and those of each space, which are looked up and then known for a while. So one
/// that was dropped is refused `lifetime` later at most.
final class AccessKeys: Sendable {
    private let firstMasterKey: S3Key
    let authenticator: Authenticator
    private let masterKeyLease = MasterKeyLease()
    private let known = Mutex<[String: (key: AccessKey, until: NIODeadline)]>([:])

    static let lifetime = TimeAmount.seconds(5)
    private static let maxKnown = 1000

    init(_ firstMasterKey: S3Key, _ authenticator: Authenticator) {
        self.firstMasterKey = firstMasterKey
        self.authenticator = authenticator
    }

    static let undecided = S3Error(
        .serviceUnavailable, "ServiceUnavailable",
        "This node cannot check keys just now: try again, or use another one."
    ).remedied(by: .anotherNode)
    private static let unknown = S3Error(
        .forbidden, "InvalidAccessKeyId", "The AWS Access Key Id you provided does not exist in our records.")

    func key(_ id: String, for bucket: Bucket?, of buckets: [Bucket], _ node: FilesClient) async throws -> AccessKey {
        // A node that is starting may not know yet that a key was revoked.
        let deadline = NIODeadline.now() + Self.lifetime
        while !self.authenticator.isLoaded {
            guard .now() < deadline else { throw Self.undecided }
            try await Task.sleep(for: .milliseconds(20))
        }
        if id == (self.authenticator.table.masterKey ?? self.firstMasterKey).id {
            guard await self.masterKeyLease.hold(through: node) else { throw Self.undecided }
        }
        let table = self.authenticator.table
        // A node that is stopping has an empty table, in which the first master key would be valid again.
        guard self.authenticator.isLoaded else { throw Self.undecided }
        let master = table.masterKey ?? self.firstMasterKey
        if id == master.id { return AccessKey(secret: master.secret, mayWrite: true, bucket: nil) }
        if let login = table.login(accessKey: id) {
            let mayWrite = login.account.has(.write, in: bucket?.name ?? Grant.allSpaces)
            var key = AccessKey(secret: login.credential.s3.secret, mayWrite: mayWrite, bucket: nil)
            key.login = login
            return key
        }
        if let known = self.known.withLock({ $0[id] }), known.until > .now(),
            bucket == nil || known.key.bucket == bucket?.name
        {
            return known.key
        }
        for bucket in bucket.map({ [$0] }) ?? buckets {
            var reply: FilesReply?
            // So that the core knows it for a client's request.
            try await RequestWatch(in: bucket.name, user: nil).runInTask("KEY", Array(id.utf8)) {
                reply = try await bucket.unlessDeleted(.settings(prefix: AccessKey.setting(id)), through: node)
            }
            guard case .settings(let settings)? = reply,
                let setting = settings.first(where: { $0.name == AccessKey.setting(id) }),
                let key = AccessKey(setting: setting.value, bucket: bucket.name)
            else { continue }
            self.known.withLock { known in
                if known.count >= Self.maxKnown { known.removeAll() }
                // Counted from before the question, because its answer may be of any age.
                known[id] = (key, deadline)
            }
            return key
        }
        throw Self.unknown
    }
}
