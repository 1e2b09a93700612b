import Cache
import Client
import Formats
import Foundation
import Node
import PostgresServer
import RedisServer
import Replication
import S3Server
import Testing

/// A node in this process, with all services and a log that is soon full.
@Suite(.timeLimit(.minutes(3))) struct SharedAdmissionTests {
    /// Longer than the default, so that a caller with a limit of its own gives up too early.
    private static let timeout = 7000
    private static let value = String(repeating: "x", count: 16 << 10)
    private let directory = FileManager.default.temporaryDirectory.appending(path: "kintsugi-\(UUID())").path
    private let host = "127." + (0..<3).map { _ in "\(Int.random(in: 2...250))" }.joined(separator: ".")
    private let seed: ClusterSeed

    init() { self.seed = ClusterSeed(nodes: [(NodeID(1), self.host, 9200)]) { .random(in: .min ... .max) } }

    @Test func allFourCallersWaitForTheRequestTimeout() async throws {
        defer { try? FileManager.default.removeItem(atPath: self.directory) }
        let server = Server(self.configuration)
        let (ready, signal) = AsyncStream.makeStream(of: Void.self)
        let run = Task {
            defer { signal.finish() }
            try await server.run { _ in signal.finish() }
        }
        for await _ in ready {}
        await #expect(throws: Never.self) { try await self.fillLogs(of: server) }
        server.stop()
        try await run.value
    }

    private func fillLogs(of server: Server) async throws {
        try self.sql("CREATE DATABASE shop", in: "postgres")
        try self.sql("CREATE TABLE notes (body text)")
        try self.put("/photos", "")
        // With a file in the place of their folder, no snapshot can be written.
        try FileManager.default.moveItem(atPath: self.directory + "/snapshots", toPath: self.directory + "/moved")
        try Data().write(to: URL(filePath: self.directory + "/snapshots"))

        async let redis = Self.firstFailure { try self.set() }
        async let sql = Self.firstFailure { try self.sql("INSERT INTO notes VALUES ('\(Self.value)')") }
        async let s3 = Self.firstFailure { try self.put("/photos/note", String(Self.value.prefix(3000))) }
        for (failure, text) in await [(redis, "BUSY"), (sql, "SQLSTATE"), (s3, "SlowDown")] {
            #expect(failure.text.contains(text))
            #expect(failure.wait >= .milliseconds(Self.timeout - 500), "\(failure.text)")
        }
        let began = ContinuousClock.now
        let answer = await server.ask(.write(CommandCoding.encode(.set, [[1], [1]])))
        #expect("\(answer)" == "\(SpaceAnswer.refused(.logFull))")
        #expect(.now - began >= .milliseconds(Self.timeout - 500))
    }

    /// Repeats a blocking write on a thread of its own.
    private static func firstFailure(of write: @escaping @Sendable () throws -> Void) async -> (
        text: String, wait: Duration
    ) {
        await withCheckedContinuation { result in
            Thread.detachNewThread {
                for _ in 0..<5000 {
                    let began = ContinuousClock.now
                    do { try write() } catch { return result.resume(returning: ("\(error)", .now - began)) }
                }
                result.resume(returning: ("the log never filled", .zero))
            }
        }
    }

    private func set() throws {
        let reply = try RedisClient(host: self.host, port: 9201, timeoutMilliseconds: 60_000).command(
            "SET", "key", Self.value)
        if reply.text != "OK" { throw ClientError(description: "\(reply)") }
    }

    private func sql(_ text: String, in database: String = "shop") throws {
        do {
            try PostgresClient(
                host: self.host, port: 9202, database: database, access: Access(), timeoutMilliseconds: 60_000
            ).run(text)
        } catch {
            throw ClientError(description: error.code.map { "SQLSTATE \($0): \(error)" } ?? "\(error)")
        }
    }

    private func put(_ path: String, _ body: String) throws {
        let socket = try ClientSocket(host: self.host, port: 9203, timeoutMilliseconds: 60_000)
        let keys = S3ServerOptions(node: 1, run: 1, clusterSecret: self.seed.key)
        let head = S3Signer(accessKey: keys.accessKey, secretKey: keys.secretKey).head(
            "PUT", path: path, subresource: "x-id", host: "\(self.host):9203", at: time(nil))
        try socket.send(Array("\(head)\(body.utf8.count)\r\n\r\n\(body)".utf8))
        let response = try HTTPResponse.read(from: socket, maxBytes: 1 << 16)
        if response?.status != 200 {
            throw ClientError(description: String(decoding: response?.body ?? [], as: UTF8.self))
        }
    }

    private var configuration: ServerConfiguration {
        var configuration = ServerConfiguration(
            node: 1, directory: self.directory,
            seed: self.seed,
            redisAdvertised: (self.host, 9201), peerHost: self.host, peerPort: 9200,
            services: [
                RedisService(address: (self.host, 9201), maxClients: 100), PostgresService(address: (self.host, 9202)),
                FilesService(s3: (self.host, 9203), chunks: (self.host, 9204), domain: nil, memory: nil),
            ], password: nil, maxMemory: 1 << 30, memoryCeiling: 1 << 31, requestTimeoutMilliseconds: Self.timeout,
            segmentBytes: 16 << 20, checkpointBytes: 64 << 20, checkpointSeconds: 60, heartbeatMilliseconds: 50,
            sickAfterMilliseconds: 60_000, scrubIntervalMilliseconds: 0, logLevel: "critical", logFormat: "text",
            version: "test")
        configuration.maxLogBytes = 4 << 20
        configuration.ownsProcess = false
        return configuration
    }
}
