import Accounts
import Authentication
import ByteText
import Chunks
import Files
import Logging
import NIOCore
import NIOHTTP1
import Platform
import Replication
import S3Proxy

/// One request and its answer.
final class Exchange {
    let server: S3Service
    var request: S3Request
    let parts: RequestParts
    private let outbound: AnswerParts
    private let version: HTTPVersion
    var isKeptAlive: Bool
    private(set) var hasAnswered = false
    private(set) var hasSucceeded = false
    /// It failed because too few nodes took or gave its contents, or its key could not be checked. The core sees neither.
    private(set) var lackedService = false
    /// The name of the request's bucket, if it exists.
    private(set) var space = ""
    /// The client sends its body only once it is told to.
    private var isAwaited: Bool
    var payload: Payload?
    private var key: AccessKey?
    private(set) var accessKeyID = ""
    var proxy: ProxyClaim?
    /// A change has been sent that has not been refused.
    var mayHaveChanged = false
    /// Of a request without a signature.
    var publicRead: PublicRead?
    /// About the request's object, for the headers of a successful answer.
    var notes = ObjectNotes()
    /// More headers of such an answer.
    var successHeaders: [(String, String)] = []
    /// Set during `withStableObject`, once the object has proved to change.
    var pinned: PinnedObject?
    var client: SocketAddress?
    /// Called when a signature has been verified, with nil if its key is no user's.
    var onLogin: (Login?) -> Void = { _ in }
    /// Of any answer, whatever comes of the request.
    private var commonHeaders: [(String, String)] = []
    var node: FilesClient { self.server.node }

    init(_ server: S3Service, _ head: HTTPRequestHead, _ parts: RequestParts, _ outbound: AnswerParts) {
        self.server = server
        self.request = S3Request(head, id: server.nextRequestID())
        self.proxy = ProxyClaim(self.request)
        self.parts = parts
        self.outbound = outbound
        self.version = head.version
        self.isKeptAlive = head.isKeepAlive
        // Also where there is no body: botocore takes a final answer in its place for the one to the connection's next request,
        // and that one's headers for none.
        self.isAwaited = head.headers.first(name: "expect")?.lowercased() == "100-continue"
    }

    /// - Returns: whether the connection takes another request.
    func run() async throws -> Bool {
        do {
            try await self.carryOut()
            self.hasSucceeded = true
        } catch {
            guard let answer = S3Error(answering: error) else { throw error }
            if error is ChunkFailure { self.lackedService = true }
            // Half an answer cannot be taken back: the client sees that it is short.
            guard !self.hasAnswered else { return false }
            try await self.refuse(answer)
        }
        guard self.isKeptAlive, !self.isAwaited else { return false }
        return try await self.parts.skipBody(limit: 0)
    }

    /// Nothing is sent to the bucket for such a request, so a node that has not yet heard of a drop would say yes.
    private var asksWhetherBucketExists: Bool {
        guard self.request.key.isEmpty, let operation = try? Route.operation(of: self.request) else { return false }
        return operation == .createBucket || operation == .headBucket
    }

    private func carryOut() async throws {
        var buckets = try await self.server.buckets.known()
        self.request.locate(under: self.server.domain) { buckets.named($0) != nil }
        var found = try await self.bucket(self.request.bucket, of: buckets)
        if found == nil || self.asksWhetherBucketExists {
            buckets = try await self.server.buckets.current()
            self.request.locate(under: self.server.domain) { buckets.named($0) != nil }
            found = try await self.bucket(self.request.bucket, of: buckets)
        }
        let bucket = found
        self.space = bucket?.name ?? ""
        try await self.admitProxy()
        if self.proxy?.signed.note == .open { return try await self.openLane(in: bucket) }
        if self.request.method == .OPTIONS { return try await self.answerPreflight(of: bucket) }
        if let bucket, let origin = self.request.header("origin") {
            self.commonHeaders =
                try await self.corsHeaders(of: bucket, origin: origin, method: self.request.method.rawValue) ?? []
        }
        if self.isForm { return try await self.serveForm(in: bucket, of: buckets) }
        try self.request.adoptQueryHeaders()
        let now = self.timeOfArrival(in: bucket)
        let signature: (any RequestSignature)? =
            if self.request.isLegacyLink { try LegacySignature(self.request, now: now) } else {
                try Signature(self.request, now: now)
            }
        let operation: Operation
        if let signature {
            let signatures = try await self.admit(signature, to: bucket, of: buckets)
            operation = try Route.operation(of: self.request)
            self.payload = try Payload(
                self.request, self.parts, payload: signature.payload, signatures: signatures,
                // It is this exchange's own, and goes with it: each would keep the other else.
                proceed: { [unowned self] in try await self.proceed() })
        } else {
            operation = try await self.admitPublic(to: bucket)
        }
        try self.request.checkTarget()
        if self.isMount {
            try self.beginMountRequest()
            return try await self.serve(operation, in: bucket, of: buckets)
        }
        try await self.watch(self.request.method.rawValue, self.request.identity) {
            guard try await self.beginChange(operation, in: bucket) else { return }
            try await self.serve(operation, in: bucket, of: buckets)
        }
    }

    /// Blames a crash on the request with this identity, and refuses it once that has happened twice.
    func watch(_ name: String, _ identity: [UInt8], _ body: () async throws -> Void) async throws {
        try await RequestWatch(in: self.space, user: self.key?.login?.account.name).runInTask(name, identity, body)
    }

    /// Verifies the signature, and that its key may use this method on the bucket.
    func admit(_ signature: any RequestSignature, to bucket: Bucket?, of buckets: [Bucket]) async throws
        -> ChunkSignatures?
    {
        let (key, signatures) = try await self.noteDenial(of: signature.accessKey) {
            let key = try await self.server.keys.key(signature.accessKey, for: bucket, of: buckets, self.node)
            return (key, try signature.verify(self.request, secret: key.secret))
        }
        self.key = key
        self.accessKeyID = signature.accessKey
        self.parts.logIn()
        // In this order, so that a revocation either finds this request or has come before the check.
        self.onLogin(key.login)
        if let login = key.login {
            guard self.server.keys.authenticator.renewed(login) != nil else { throw AccessKeys.undecided }
            guard bucket.map(self.mayRead) ?? true else { throw S3Error.accessDenied }
        }
        guard key.mayWrite || self.request.method == .GET || self.request.method == .HEAD || self.isMount else {
            throw S3Error.accessDenied
        }
        if let bucket, bucket.snapshot != 0, self.request.method != .GET, self.request.method != .HEAD,
            !self.isMount
        {
            throw S3Error(
                .forbidden, "AccessDenied",
                "\(self.request.bucket) is a snapshot of \(bucket.name), and stays as it is. Write to \(bucket.name): objects can be copied back there."
            )
        }
        return signatures
    }

    /// Runs the check of a key, and records why it has failed.
    func noteDenial<Outcome>(of accessKey: String, _ check: () async throws -> Outcome) async throws -> Outcome {
        do {
            return try await check()
        } catch let error as S3Error where error.status == .forbidden {
            let authenticator = self.server.keys.authenticator
            let user = authenticator.table.login(accessKey: accessKey)?.account.name ?? ""
            authenticator.noteDenial(of: "s3 login", user: user, from: self.client?.ipAddress ?? "")
            throw error
        } catch let error as S3Error where error.status == .serviceUnavailable {
            self.lackedService = true
            throw error
        }
    }

    private func serve(_ operation: Operation, in found: Bucket?, of buckets: [Bucket]) async throws {
        var bucket: Bucket {
            get throws {
                guard let found else { throw S3Error.noSuchBucket }
                return found
            }
        }
        if operation.reportsEncryption, found != nil { try await self.settleEncryption() }
        switch operation {
        case .listBuckets: try await self.listBuckets(buckets)
        case .createBucket: try await self.createBucket(found)
        case .headBucket: try await self.headBucket(bucket)
        case .deleteBucket: try await self.deleteBucket(bucket)
        case .listObjects: try await self.listObjects(in: bucket)
        case .listVersions: try await self.listVersions(in: bucket)
        case .listUploads: try await self.listUploads(in: bucket)
        case .deleteObjects: try await self.deleteObjects(in: bucket)
        case .mount: try await self.serveMount(in: bucket)
        case .getBucketACL: try await self.getACL(of: bucket)
        case .putBucketACL: try await self.putACL(of: bucket)
        case .getPolicy: try await self.getPolicy(of: bucket)
        case .putPolicy: try await self.putPolicy(of: bucket)
        case .deletePolicy: try await self.delete(.policy, of: bucket)
        case .getLifecycle: try await self.getLifecycle(of: bucket)
        case .putLifecycle: try await self.putLifecycle(of: bucket)
        case .deleteLifecycle: try await self.delete(.lifecycle, of: bucket)
        case .getVersioning: try await self.getVersioning(of: bucket)
        case .putVersioning: try await self.putVersioning(of: bucket)
        case .getEncryption: try await self.getEncryption(of: bucket)
        case .putEncryption: try await self.putEncryption(of: bucket)
        case .getCORS: try await self.getCORS(of: bucket)
        case .putCORS: try await self.putCORS(of: bucket)
        case .deleteCORS: try await self.change(setting: CORSRules.setting, to: nil, of: bucket)
        case .getBucketTags: try await self.getTags(of: bucket)
        case .putBucketTags: try await self.putTags(of: bucket)
        case .deleteBucketTags: try await self.change(setting: Tags.setting, to: nil, of: bucket)
        case .getAbsentSetting(let code, let message):
            throw found == nil ? S3Error.noSuchBucket : S3Error(.notFound, code, message)
        case .deleteAbsentSetting:
            _ = try bucket
            try await self.answer(.noContent)
        case .getDefaultSetting(let name):
            _ = try bucket
            try await self.answer(Self.defaultSetting(name))
        case .getObject: try await self.getObject(in: bucket)
        case .putObject: try await self.putObject(in: bucket)
        case .copyObject: try await self.copyObject(in: bucket)
        case .deleteObject: try await self.deleteObject(in: bucket)
        case .describeObject: try await self.describeObject(in: bucket)
        case .getObjectACL: try await self.getObjectACL(in: bucket)
        case .putObjectACL: try await self.putObjectACL(in: bucket)
        case .getObjectTags: try await self.getObjectTags(in: bucket)
        case .putObjectTags: try await self.tag(Tags(try await self.document()).query, in: bucket)
        case .deleteObjectTags: try await self.tag(nil, in: bucket)
        case .beginUpload: try await self.beginUpload(in: bucket)
        case .putPart: try await self.putPart(in: bucket)
        case .copyPart: try await self.copyPart(in: bucket)
        case .listParts: try await self.listParts(in: bucket)
        case .completeUpload: try await self.completeUpload(in: bucket)
        case .abortUpload: try await self.abortUpload(in: bucket)
        }
    }

    /// No space of files has a "_" in its name, so `photos_monday` is the snapshot `monday` of `photos`.
    func bucket(_ name: String, of buckets: [Bucket]) async throws -> Bucket? {
        if let bucket = buckets.named(name) { return bucket }
        guard let (space, label) = name.cut(at: "_"), !label.isEmpty,
            var bucket = buckets.named(space),
            case .snapshots(let snapshots) = try await self.node.ask(.snapshots(label: label), in: bucket.group),
            let snapshot = snapshots.first
        else { return nil }
        bucket.snapshot = snapshot.number
        return bucket
    }

    func mayRead(_ bucket: Bucket) -> Bool {
        guard let key = self.key else { return false }
        return key.login?.account.has(.read, in: bucket.name) ?? (key.bucket == nil || key.bucket == bucket.name)
    }

    var mayWrite: Bool { self.key?.mayWrite ?? false }
    /// A key of one space neither makes others nor drops its own.
    var mayManageBuckets: Bool {
        self.key.map { $0.login?.account.isAdministrator ?? ($0.bucket == nil && $0.mayWrite) } ?? false
    }

    func mayAdminister(_ bucket: Bucket) -> Bool {
        self.mayManageBuckets || self.key?.login?.account.has(.admin, in: bucket.name) == true
    }

    func audit(_ action: String) {
        self.server.keys.authenticator.note(action, .done, by: self.key?.login, from: self.client?.ipAddress ?? "")
    }

    /// `Expect: 100-continue` is answered once nothing speaks against the request: clients wait for it for a second.
    func proceed() async throws {
        guard self.isAwaited else { return }
        self.isAwaited = false
        try await self.outbound.write([.head(HTTPResponseHead(version: self.version, status: .continue))])
    }

    /// Answers without looking at the request, and ends the connection.
    func turnAway(isFenced: Bool) async throws {
        self.isKeptAlive = false
        try await self.refuse(
            S3Error(
                .serviceUnavailable, "ServiceUnavailable",
                isFenced
                    ? "This node does not serve: \(Outage.fenceReason)."
                    : "This node is cut off from the other nodes: use another one."
            ).remedied(by: .anotherNode))
    }

    /// Without asking which buckets there are.
    var bucketAsked: String {
        var request = self.request
        request.locate(under: self.server.domain) { _ in false }
        return request.bucket
    }

    private func refuse(_ error: S3Error) async throws {
        let error = self.forProxy(error)
        if error.status.code >= 500, error.remedy == nil || error.remedy == .anotherNode {
            self.server.logger.warning(
                "s3 request failed",
                metadata: [
                    "request": "\(self.request.id)", "code": "\(error.code)", "method": "\(self.request.method)",
                    "uri": "\(self.request.uri.prefix(200))", "message": "\(error.message)",
                ])
        }
        let body = error.document(
            resource: String(decoding: self.request.path, as: UTF8.self), request: self.request.id)
        // A client that waits for its word need not send the body any more. From another one a short rest is read first,
        // and the connection goes on.
        let isRead = self.isAwaited ? false : try await self.parts.skipBody(limit: 1 << 20)
        if !isRead { self.isKeptAlive = false }
        try await self.answer(error.status, [("content-type", "application/xml")] + error.headers, body)
        if !isRead, !self.isAwaited { try await self.parts.linger() }
    }

    // MARK: Answers

    func answer(_ document: XMLText, _ status: HTTPResponseStatus = .ok) async throws {
        try await self.answer(status, [("content-type", "application/xml")], document.bytes)
    }

    func answer(_ status: HTTPResponseStatus, _ headers: [(String, String)] = [], _ body: [UInt8] = []) async throws {
        guard self.isKeptAlive, !self.isAwaited else {
            try await self.begin(status, headers, length: UInt64(body.count), body)
            return try await self.end()
        }
        // In one write: each takes a turn of the sockets' thread.
        try await self.outbound.write(self.opening(status, headers, length: UInt64(body.count), body) + [.end(nil)])
    }

    /// The head of an answer of `length` bytes, and its first ones. HEAD gets the head alone.
    func begin(
        _ status: HTTPResponseStatus, _ headers: [(String, String)], length: UInt64, _ first: [UInt8] = []
    ) async throws {
        try await self.outbound.write(self.opening(status, headers, length: length, first))
    }

    private func opening(_ status: HTTPResponseStatus, _ headers: [(String, String)], length: UInt64, _ first: [UInt8])
        -> [HTTPServerResponsePart]
    {
        self.hasAnswered = true
        if self.isAwaited { self.isKeptAlive = false }
        var fields = HTTPHeaders(headers + self.commonHeaders)
        if status.code < 400 { fields.add(contentsOf: self.notes.headers + self.successHeaders) }
        fields.add(name: "content-length", value: "\(length)")
        fields.add(name: "x-amz-request-id", value: self.request.id)
        fields.add(name: "date", value: Timestamp.now.http)
        fields.add(name: "server", value: "Kintsugi")
        if !self.isKeptAlive {
            fields.add(name: "connection", value: "close")
        } else if self.version.minor == 0 {
            fields.add(name: "connection", value: "keep-alive")
        }
        let head = HTTPServerResponsePart.head(HTTPResponseHead(version: self.version, status: status, headers: fields))
        guard !first.isEmpty, self.request.method != .HEAD else { return [head] }
        return [head, .body(.byteBuffer(ByteBuffer(bytes: first)))]
    }

    func write(contents: [UInt8]) async throws { try await self.outbound.write(contents: contents) }

    func end() async throws {
        guard !self.isKeptAlive else { return try await self.outbound.write([.end(nil)]) }
        // The connection is closed next. What a slow client has yet to read would go with it, and the object end early.
        try await self.outbound.writeLast()
    }

    /// The document that a request brings.
    func document(limit: Int = 2 << 20) async throws -> XMLElement {
        let bytes = try await self.payload!.all(limit: limit)
        do { return try XMLElement(parsing: bytes) } catch { throw S3Error.malformedXML }
    }
}
