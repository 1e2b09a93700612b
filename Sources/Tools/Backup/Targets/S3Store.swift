import BackupFormat
import ByteText
import Client
import Digests
import Glibc
import Platform
import Synchronization
import TLS

/// Backups in a bucket, addressed by path.
///
/// A proxy may answer in the server's place, with any status. So an answer that is not plainly S3's counts only if a listing agrees.
final class S3Store: ObjectStore, Sendable {
    /// A failed request is retried for this long. The command or the scheduled backup then fails.
    private static let retrySeconds = 180
    private static let maxPauseMilliseconds = 20_000
    /// For a server that has never answered, since its address is probably wrong.
    private static let firstAttempts = 5
    /// An attempt ends after this much silence.
    private static let timeoutMilliseconds = 20_000
    private static let maxResponseBytes = 256 << 20

    private let settings: S3Settings
    private let signer: S3Signer
    private let tls: ClientTLS?
    private let isCancelled: @Sendable () -> Bool
    /// At most one for each object of a `Wave`.
    private let idle = Mutex<[Idle]>([])
    private let hasAnswered = Atomic(false)
    /// After one request has used up its time, those that tidy up are tried only once.
    private let hasGivenUp = Atomic(false)
    /// How many seconds the server's clock is ahead, once it has complained.
    private let skew = Atomic(0)

    private struct Idle: @unchecked Sendable {
        // @unchecked: only the thread that takes it from the list uses it.
        let socket: ClientSocket
    }

    private final class Outcome<Value: Sendable>: Sendable {
        let result = Mutex<Result<Value, any Error>?>(nil)
    }

    init(_ settings: S3Settings, isCancelled: @escaping @Sendable () -> Bool) throws {
        self.settings = settings
        self.isCancelled = isCancelled
        self.signer = S3Signer(
            accessKey: settings.accessKey, secretKey: settings.secretKey, region: settings.region, token: settings.token
        )
        self.tls = try settings.trustFile.map {
            ClientTLS(context: try TLSContext.client(trusting: [$0]), checksHost: true, authority: $0)
        }
    }

    private func key(_ folder: Folder, _ name: String = "") -> String {
        "\(self.settings.prefix)\(folder.rawValue)/\(name)"
    }

    func put(_ bytes: [UInt8], as name: String, in folder: Folder) throws {
        // A bucket with Object Lock takes nothing without it.
        let field = "content-md5: \(Base64.encode(StreamingDigest.of(bytes, .md5)))\r\n"
        let response = try self.request("PUT", self.key(folder, name), fields: field, body: bytes, accepting: [200])
        let isPlain = response.body.isEmpty && response.fields["etag"] != nil
        guard try isPlain || self.size(of: name, in: folder) == bytes.count else {
            throw self.contradiction(response, to: "PUT", self.key(folder, name))
        }
    }

    func get(_ name: String, in folder: Folder, range: Range<Int>) throws -> [UInt8]? {
        let field = "range: bytes=\(range.lowerBound)-\(range.upperBound - 1)\r\n"
        // Some policies answer 403 for a missing key.
        let response = try self.request(
            "GET", self.key(folder, name), fields: field, accepting: [200, 206, 403, 404, 416])
        if response.status == 206, response.fields["content-type"]?.hasPrefix("text/html") != true {
            return response.body
        }
        if response.status == 404, Self.texts(of: "Code", in: response.body) == ["NoSuchKey"] { return nil }
        guard let size = try self.size(of: name, in: folder) else { return nil }
        switch response.status {
        case 200 where response.body.count == size:
            return Array(response.body.dropFirst(range.lowerBound).prefix(range.count))
        case 206 where response.fields["content-range"]?.hasSuffix("/\(size)") == true: return response.body
        case 416 where range.lowerBound >= size: return []
        default: throw self.contradiction(response, to: "GET", self.key(folder, name))
        }
    }

    func put(_ objects: [(name: String, bytes: [UInt8])], in folder: Folder) throws {
        _ = try Self.atOnce(objects) { try self.put($0.bytes, as: $0.name, in: folder) }
    }

    func get(_ parts: [(name: String, range: Range<Int>)], in folder: Folder) throws -> [[UInt8]?] {
        try Self.atOnce(parts) { try self.get($0.name, in: folder, range: $0.range) }
    }

    private static func atOnce<Item: Sendable, Value: Sendable>(
        _ wave: [Item], _ body: @escaping @Sendable (Item) throws -> Value
    ) throws -> [Value] {
        let calls = wave.map { item in
            let (thread, outcome) = (JoinableThread(), Outcome<Value>())
            thread.start(name: "backup target") {
                let result = Result { try body(item) }
                outcome.result.withLock { $0 = result }
            }
            return (thread: thread, outcome: outcome)
        }
        for call in calls { call.thread.join() }
        return try calls.map { call in try call.outcome.result.withLock { $0! }.get() }
    }

    private func size(of name: String, in folder: Folder) throws -> Int? {
        try self.list(folder, NameRange(prefix: name))[name]
    }

    private func contradiction(_ response: HTTPResponse, to method: String, _ key: String) -> BackupError {
        let answer = S3Failure(response, signedFor: self.settings.region)
        return BackupError(
            "the target failed: \(method) \(self.settings.authority)/\(self.settings.bucket)/\(key): \(answer), which does not agree with its listing"
        )
    }

    func delete(_ name: String, in folder: Folder) throws {
        _ = try self.request("DELETE", self.key(folder, name), accepting: [200, 204, 404])
    }

    func list(_ folder: Folder) throws -> [String: Int] { try self.list(folder, NameRange()) }

    /// A listing that is not understood is an error: taken as empty, it would make all packs look unused.
    func list(_ folder: Folder, _ range: NameRange) throws -> [String: Int] {
        let start = range.after.isEmpty ? "" : "&start-after=\(Self.escaped(self.key(folder, range.after)))"
        let prefix = Self.escaped(self.key(folder, range.prefix))
        let malformed = BackupError("\(self.settings.authority) sent a listing that is not S3's")
        var (sizes, continuation) = ([String: Int](), "")
        while true {
            let query = "\(continuation)delimiter=%2F&list-type=2&prefix=\(prefix)\(start)"
            let body = try self.request("GET", "", query: query, accepting: [200]).body
            let (keys, lengths) = (
                Self.texts(of: "Key", in: body), Self.texts(of: "Size", in: body).compactMap { Int($0) }
            )
            guard keys.count == lengths.count, Self.texts(of: "/ListBucketResult", in: body).count == 1 else {
                throw malformed
            }
            for (key, length) in zip(keys, lengths) {
                if case let name = key.cut(atLast: "/")?.after ?? key, range.contains(name) { sizes[name] = length }
            }
            if sizes.count >= range.limit || Self.texts(of: "IsTruncated", in: body) == ["false"] {
                return range.part(of: sizes)
            }
            let next = Self.texts(of: "NextContinuationToken", in: body).map {
                "continuation-token=\(Self.escaped($0))&"
            }
            guard next.count == 1, next[0] != continuation else { throw malformed }
            continuation = next[0]
        }
    }

    /// Every request may be repeated, because objects never change.
    private func request(
        _ method: String, _ key: String, query: String = "", fields: String = "", body: [UInt8] = [], accepting: [Int]
    ) throws -> HTTPResponse {
        let path = ([self.settings.bucket] + key.fields("/")).map { "/" + Self.escaped($0) }.joined()
        let deadline = monotonicNow() + UInt64(Self.retrySeconds) * 1_000_000_000
        var attempts = 0
        while true {
            attempts += 1
            let skew = self.skew.load(ordering: .relaxed)
            let head = self.signer.head(
                method, path: path, query: query, body: body, host: self.settings.authority, at: time(nil) + skew)
            let ceiling = min(100 << min(attempts, 10), Self.maxPauseMilliseconds)
            var pause = Int.random(in: ceiling / 2...ceiling)
            var failure = "the target failed: \(method) \(self.settings.authority)\(path): "
            switch Result(catching: { () throws(ClientError) in
                try self.exchange("\(head)\(body.count)\r\n\(fields)\r\n", body)
            }) {
            case .success(let response):
                self.hasAnswered.store(true, ordering: .relaxed)
                if accepting.contains(response.status), response.status < 300 { return response }
                let refusal = S3Failure(response, signedFor: self.settings.region)
                if accepting.contains(response.status), !refusal.mayPass { return response }
                failure += refusal.description
                if method == "DELETE", refusal.isProhibition { throw DeletionRefused(failure) }
                guard refusal.mayPass, !refusal.isSkewed || self.adoptClock(of: response, insteadOf: skew) else {
                    throw BackupError(failure)
                }
                pause = max(pause, min(response.retryAfter(now: time(nil)) ?? 0, Self.retrySeconds) * 1000)
            case .failure(let error):
                failure += error.description
                guard self.hasAnswered.load(ordering: .relaxed) || attempts < Self.firstAttempts else {
                    throw BackupError(failure)
                }
            }
            guard self.pause(milliseconds: pause, before: deadline) else { throw BackupError(failure) }
        }
    }

    /// Returns false if there is to be no other attempt.
    private func pause(milliseconds: Int, before deadline: UInt64) -> Bool {
        let end = monotonicNow() + UInt64(milliseconds) * 1_000_000
        if end > deadline { self.hasGivenUp.store(true, ordering: .relaxed) }
        while !self.hasGivenUp.load(ordering: .relaxed), !self.isCancelled() {
            guard monotonicNow() < end else { return true }
            usleep(20_000)
        }
        return false
    }

    /// Returns false if that would change nothing.
    private func adoptClock(of response: HTTPResponse, insteadOf used: Int) -> Bool {
        // Days of far-off years do not fit a signature.
        guard let skew = response.serverTime.map({ $0 - time(nil) }), skew.magnitude < 1 << 32,
            abs(skew - used) > 60
        else { return false }
        self.skew.store(skew, ordering: .relaxed)
        return true
    }

    private func exchange(_ head: String, _ body: [UInt8]) throws(ClientError) -> HTTPResponse {
        let socket = try self.connection()
        try socket.send(Array(head.utf8))
        // A server that refuses a body may close early, and its answer says why.
        let isSent = body.isEmpty || (try? socket.send(body)) != nil
        guard let response = try HTTPResponse.read(from: socket, maxBytes: Self.maxResponseBytes) else {
            throw ClientError(description: "the response is not HTTP")
        }
        // A body that ends with the connection looks whole when the connection breaks.
        if response.status == 206, let length = response.fields["content-range"].flatMap(Self.length),
            response.body.count < length
        {
            throw ClientError(description: "the response ends early")
        }
        if isSent, response.isKeptAlive { self.idle.withLock { [idle = Idle(socket: socket)] in $0.append(idle) } }
        return response
    }

    /// Of a range such as `bytes 0-99/500`.
    private static func length(of range: String) -> Int? {
        guard let bounds = range.removing(prefix: "bytes ")?.cut(at: "/")?.before.cut(at: "-"),
            let first = UInt32(bounds.before), let last = UInt32(bounds.after)
        else { return nil }
        return Int(last) - Int(first) + 1
    }

    private func connection() throws(ClientError) -> ClientSocket {
        if let socket = self.idle.withLock({ $0.popLast() })?.socket, socket.isOpen { return socket }
        let socket = try ClientSocket(
            host: self.settings.host, port: self.settings.port, timeoutMilliseconds: Self.timeoutMilliseconds)
        if let tls { try socket.encrypt(tls, host: self.settings.host) }
        return socket
    }

    private static func escaped(_ text: String) -> String {
        text.utf8.map { byte -> String in
            let isPlain = byte.isLetter || byte.isDigit || "-._~".utf8.contains(byte)
            return isPlain ? String(UnicodeScalar(byte)) : "%" + Hexadecimal.encode([byte]).uppercased()
        }.joined()
    }

    /// The text behind each XML tag of this name.
    static func texts(of tag: String, in document: [UInt8]) -> [String] {
        let opening = Array("\(tag)>".utf8)
        let entities = [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&apos;", "'"), ("&amp;", "&")]
        return document.split(separator: UInt8(ascii: "<")).filter { $0.starts(with: opening) }.map { part in
            entities.reduce(String(decoding: part.dropFirst(opening.count), as: UTF8.self)) {
                $0.replacing($1.0, with: $1.1)
            }
        }
    }
}
