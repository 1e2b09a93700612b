import AdminAPI
import Chunks
import Digests
import Files
import Foundation
import Glibc
import Logging
import NIOCore
import NIOPosix
import Replication
import S3Server

/// Spaces without a cluster: commands take effect on one machine each, at once.
final class LocalSpaces: SpaceGateway, SpaceDirectory {
    private var machines: [GroupID: FilesMachine] = [:]
    private var groups: [String: GroupID] = [:]
    private var index: UInt64 = 0
    /// From a write to its answer.
    private let delay: TimeAmount
    private let loop: any EventLoop
    private let version: UInt16
    /// Stands for another client.
    var afterRead: (FilesMachine) -> Void = { _ in }

    init(_ loop: any EventLoop, delay: TimeAmount, version: UInt16) {
        self.version = version
        self.loop = loop
        self.delay = delay
    }

    private func call() -> Call {
        self.index += 1
        let now = UInt64(Date().timeIntervalSince1970 * 1000)
        var call = Call(index: self.index, time: WallTime(nanoseconds: now * 1_000_000), random: 0)
        call.version = self.version
        return call
    }

    func read(_ query: [UInt8], in group: GroupID, _ answer: @escaping (SpaceAnswer) -> Void) {
        var call = self.call()
        guard let machine = self.machines[group] else { return answer(.refused(.unknownGroup)) }
        _ = query.withUnsafeBytes { machine.read($0, &call) }
        self.afterRead(machine)
        answer(.reply(call.reply))
    }

    func noteRefusal(in group: GroupID) {}

    func write(_ command: [UInt8], to group: GroupID, _ answer: @escaping (SpaceAnswer) -> Void) {
        var call = self.call()
        guard let machine = self.machines[group] else { return answer(.refused(.unknownGroup)) }
        _ = command.withUnsafeBytes { machine.apply($0, &call) }
        machine.advance(&call)
        guard self.delay > .zero else { return answer(.reply(call.reply)) }
        self.loop.assumeIsolated().scheduleTask(in: self.delay) { answer(.reply(call.reply)) }
    }

    func group(of name: String, _ kind: SpaceKind) -> GroupID? { self.groups[name] }
    func names(of kind: SpaceKind) -> [String] { self.groups.keys.sorted() }

    func create(_ name: String, _ kind: SpaceKind, _ answer: @escaping (Result<GroupID, SpaceRefusal>) -> Void) {
        let group = GroupID(space: UInt32(self.machines.count + 2), shard: 0)
        self.machines[group] = FilesMachine(hashKey: HashKey(ClusterID(high: 1, low: 1)))
        self.groups[name] = group
        answer(.success(group))
    }

    /// As one that is deleted just after each listing.
    func listDeletedBucket(_ name: String) { self.groups[name] = GroupID(space: 1000, shard: 0) }

    var contentsView: ContentsView {
        ContentsView(
            round: 0, voters: [Self.member], votersVersion: 1, reachable: [Self.member], expected: [Self.member.node],
            agreedVersion: self.version)
    }
    static let member = MemberID(node: NodeID(1), incarnation: Incarnation(high: 1, low: 1))
    func isUp(_ node: NodeID) -> Bool { true }
    func isDropped(_ group: GroupID) -> Bool { false }
    func catchUp(_ answer: @escaping (Bool) -> Void) { answer(true) }

    func drop(_ name: String, _ kind: SpaceKind, _ answer: @escaping (SpaceRefusal?) -> Void) {
        self.groups[name] = nil
        answer(nil)
    }
}

/// A server for one test, with the bucket "photos".
func withServer(
    idleTimeout: TimeAmount = .seconds(60), delay: TimeAmount = .zero, memory: Int = 64 << 20, domain: String? = nil,
    version: UInt16 = Feature.bucketSettings.version, hasEncryptedVolume: Bool = false,
    prepare: @escaping @Sendable (LocalSpaces) -> Void = { _ in },
    _ body: (S3Client) async throws -> Void
) async throws {
    let group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
    let serverLoop = group.next()
    let loop = group.next()
    let opened = loop.makePromise(of: Int.self)
    let directory = FileManager.default.temporaryDirectory.path + "/s3-\(UUID().uuidString)"
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let cluster = ClusterID(high: 1, low: 1)
    let disk = try ChunkDisk(directory: directory, key: HashKey(cluster), segmentBytes: 8 << 20) { 0 }
    var storage = ChunkStoreOptions(
        cluster: cluster, member: LocalSpaces.member, run: 1, key: [1], host: "127.0.0.1", memory: memory)
    storage.hasEncryptedVolume = hasEncryptedVolume
    let chunks = ChunkStore(
        storage, disk: disk, loop: loop, chunkLoop: serverLoop, logger: Logger(label: "chunks"))
    defer { chunks.close() }
    let server = try await loop.submit {
        let spaces = LocalSpaces(loop, delay: delay, version: version)
        spaces.create("photos", .files) { _ in }
        prepare(spaces)
        var options = S3ServerOptions(node: 1, run: 1, accessKey: S3Client.accessKey, secretKey: S3Client.secret)
        options.idleTimeout = idleTimeout
        options.domain = domain
        var logger = Logger(label: "s3")
        // Each 501 is a warning.
        logger.logLevel = .error
        let server = S3Server(loop: loop, serverLoop: serverLoop, chunks: chunks, options: options, logger: logger)
        chunks.start(spaces, spaces, host: "127.0.0.1", port: 0) { _ in
            server.start(spaces, spaces, host: "127.0.0.1", port: 0) { opened.completeWith($0) }
        }
        return NIOLoopBound(server, eventLoop: loop)
    }.get()
    do {
        try await body(S3Client(port: try await opened.futureResult.get(), server: server))
    } catch {
        try await loop.submit { server.value.stop() }.get()
        chunks.stop()
        throw error
    }
    try await loop.submit { server.value.stop() }.get()
    chunks.stop()
}

struct S3Answer {
    var status: Int
    var headers: [String: String]
    var body: [UInt8]
    /// The client was told to send its body.
    var wasAwaited = false
    var text: String { String(decoding: self.body, as: UTF8.self) }
    /// The code of S3's error document.
    var code: String { self.text.components(separatedBy: "<Code>").last!.components(separatedBy: "</Code>")[0] }
}

/// Signs and sends as AWS describes it, byte by byte, so that tests can do it wrong.
struct S3Client {
    static let accessKey = "TESTKEY"
    static let secret = "secret"
    let port: Int
    let server: NIOLoopBound<S3Server>

    /// `KINTSUGI FILES …`: the reply, or why there is none.
    func administer(_ words: String...) async throws -> String {
        guard case .files(let request) = try AdminRequest(words: ["FILES"] + words) else { return "" }
        let reply = self.server.eventLoop.makePromise(of: String.self)
        self.server.eventLoop.execute {
            self.server.value.administer(request) { outcome in
                switch outcome {
                case .success(let response): reply.succeed(String(decoding: response.body, as: UTF8.self))
                case .failure(let refusal): reply.succeed("\(refusal)")
                }
            }
        }
        return try await reply.futureResult.get()
    }

    /// - Parameters:
    ///   - target: path and query as they are sent, with the query's items in order.
    ///   - payload: as `x-amz-content-sha256` has it; the body's SHA-256 where nothing is given.
    ///   - sent: the body as it is sent, where it differs from `body`.
    func send(
        _ method: String, _ target: String, headers: [String: String] = [:], body: [UInt8] = [], payload: String? = nil,
        sent: [UInt8]? = nil, secret: String = S3Client.secret, clockOffset: TimeInterval = 0
    ) async throws -> S3Answer {
        let request = self.request(
            method, target, headers: headers, body: body, payload: payload, sent: sent, secret: secret,
            clockOffset: clockOffset)
        return try Self.parse(try await self.exchange(request))
    }

    /// As `send` sends it.
    func request(
        _ method: String, _ target: String, headers: [String: String] = [:], body: [UInt8] = [], payload: String? = nil,
        sent: [UInt8]? = nil, secret: String = S3Client.secret, clockOffset: TimeInterval = 0
    ) -> [UInt8] {
        let now = Date().addingTimeInterval(clockOffset)
        let format = DateFormatter()
        format.locale = Locale(identifier: "en_US_POSIX")
        format.timeZone = TimeZone(identifier: "UTC")
        format.dateFormat = "yyyyMMdd'T'HHmmss'Z'"
        let timestamp = format.string(from: now)
        let sha256 = payload ?? Hexadecimal.encode(StreamingDigest.of(body, .sha256))
        var fields = headers.reduce(into: [String: String]()) { $0[$1.key.lowercased()] = $1.value }
        fields["host"] = fields["host"] ?? "127.0.0.1:\(self.port)"
        fields["x-amz-date"] = timestamp
        fields["x-amz-content-sha256"] = sha256
        let names = fields.keys.sorted()
        let parts = target.split(separator: "?", maxSplits: 1)
        let canonical =
            "\(method)\n\(parts[0])\n\(parts.count == 2 ? String(parts[1]) : "")\n"
            + names.map { "\($0):\(fields[$0]!)\n" }.joined() + "\n\(names.joined(separator: ";"))\n\(sha256)"
        let scope = "\(timestamp.prefix(8))/us-east-1/s3/aws4_request"
        let text =
            "AWS4-HMAC-SHA256\n\(timestamp)\n\(scope)\n"
            + Hexadecimal.encode(StreamingDigest.of(canonical.utf8, .sha256))
        var key = Array("AWS4\(secret)".utf8)
        for part in scope.split(separator: "/") { key = HMACSHA256.code(of: Array(part.utf8), key: key) }
        let signature = Hexadecimal.encode(HMACSHA256.code(of: Array(text.utf8), key: key))
        fields["authorization"] =
            "AWS4-HMAC-SHA256 Credential=\(Self.accessKey)/\(scope), SignedHeaders=\(names.joined(separator: ";")), Signature=\(signature)"
        let out = sent ?? body
        if fields["content-length"] == nil { fields["content-length"] = "\(out.count)" }
        fields["connection"] = "close"
        let head = "\(method) \(target) HTTP/1.1\r\n" + fields.map { "\($0.key): \($0.value)\r\n" }.joined() + "\r\n"
        return Array(head.utf8) + out
    }

    /// All that comes back until the server closes.
    func exchange(_ bytes: [UInt8]) async throws -> [UInt8] {
        try await withCheckedThrowingContinuation { continuation in
            Thread.detachNewThread {
                guard let descriptor = self.connect(sending: bytes) else {
                    return continuation.resume(throwing: CocoaError(.fileReadUnknown))
                }
                defer { close(descriptor) }
                var answer: [UInt8] = []
                var buffer = [UInt8](repeating: 0, count: 65_536)
                while case let count = recv(descriptor, &buffer, buffer.count, 0), count > 0 {
                    answer += buffer[..<count]
                }
                continuation.resume(returning: answer)
            }
        }
    }

    /// A connection on which nothing has been read. Blocks until the server has taken what is sent.
    func connect(sending bytes: [UInt8]) -> Int32? {
        let descriptor = Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = in_port_t(self.port).bigEndian
        address.sin_addr.s_addr = inet_addr("127.0.0.1")
        let connected = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                Glibc.connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        guard connected == 0 else {
            close(descriptor)
            return nil
        }
        var sent = 0
        while sent < bytes.count {
            let count = bytes[sent...].withUnsafeBytes {
                Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
            }
            if count <= 0 { break }
            sent += count
        }
        return descriptor
    }

    static func parse(_ bytes: [UInt8]) throws -> S3Answer {
        var rest = bytes[...]
        var wasAwaited = false
        while true {
            guard let end = rest.firstRange(of: Array("\r\n\r\n".utf8)) else { throw CocoaError(.fileReadCorruptFile) }
            let lines = String(decoding: rest[..<end.lowerBound], as: UTF8.self).components(separatedBy: "\r\n")
            rest = rest[end.upperBound...]
            let status = Int(lines[0].split(separator: " ")[1])!
            if status == 100 {
                wasAwaited = true
                continue
            }
            var headers: [String: String] = [:]
            for line in lines.dropFirst() {
                let pair = line.split(separator: ":", maxSplits: 1)
                headers[pair[0].lowercased()] = pair.count == 2 ? pair[1].trimmingCharacters(in: .whitespaces) : ""
            }
            return S3Answer(status: status, headers: headers, body: Array(rest), wasAwaited: wasAwaited)
        }
    }
}
