import Foundation
import Glibc
import Testing

/// What a run of a program came to.
struct Outcome {
    var code: Int32
    var output: String
    var errors: String

    /// Standard output as one JSON object.
    func json(_ location: SourceLocation = #_sourceLocation) throws -> [String: Any] {
        let object = try? JSONSerialization.jsonObject(with: Data(self.output.utf8))
        return try #require(
            object as? [String: Any], "not a JSON object: '\(self.output)' (\(self.errors))", sourceLocation: location)
    }
}

/// Programs run by tests, each with a time limit; ended by pid.
enum Program {
    /// The program under test: the one that `KINTSUGI` names, or else the one beside the tests' own.
    static let kintsugi: String = {
        if let named = ProcessInfo.processInfo.environment["KINTSUGI"] { return URL(fileURLWithPath: named).path }
        let own = try! FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")
        return URL(fileURLWithPath: own).deletingLastPathComponent().appendingPathComponent("kintsugi").path
    }()

    static func run(
        _ program: String, _ arguments: [String], environment: [String: String] = [:], seconds: Double = 60
    ) throws -> Outcome {
        let process = Process()
        var command = (program.contains("/") ? [program] : ["/usr/bin/env", program]) + arguments
        // As its users have it, also where the tests are root's: the system refuses some options of sockets to all others.
        if program == Self.kintsugi, geteuid() == 0 {
            command = ["/usr/bin/setpriv", "--bounding-set=-all", "--inh-caps=-all"] + command
        }
        process.executableURL = URL(fileURLWithPath: command[0])
        process.arguments = Array(command.dropFirst())
        process.environment = ProcessInfo.processInfo.environment
            .filter { !$0.key.hasPrefix("KINTSUGI_") }.merging(environment) { $1 }
        // Files rather than pipes: a background process that inherits a pipe would keep a reader waiting.
        let directory = try TemporaryDirectory()
        let (out, err) = (directory.path + "/out", directory.path + "/err")
        _ = FileManager.default.createFile(atPath: out, contents: nil)
        _ = FileManager.default.createFile(atPath: err, contents: nil)
        // Closed by name: with some 1,300 descriptors open, Foundation reads past the listing of them and the tests crash.
        let handles = [FileHandle(forWritingAtPath: out), FileHandle(forWritingAtPath: err)]
        defer { for handle in handles { try? handle?.close() } }
        process.standardOutput = handles[0]
        process.standardError = handles[1]
        process.standardInput = FileHandle.nullDevice
        let ended = DispatchSemaphore(value: 0)
        process.terminationHandler = { _ in ended.signal() }
        try process.start()
        if ended.wait(timeout: .now() + seconds) == .timedOut {
            kill(process.processIdentifier, SIGKILL)
            ended.wait()
            Issue.record("\(program) \(arguments.joined(separator: " ")) did not end within \(seconds) s")
        }
        return Outcome(
            code: process.terminationStatus, output: try String(contentsOfFile: out, encoding: .utf8),
            errors: try String(contentsOfFile: err, encoding: .utf8))
    }

    static func kintsugi(_ arguments: String..., environment: [String: String] = [:], seconds: Double = 60) throws
        -> Outcome
    {
        try Self.run(Self.kintsugi, arguments, environment: environment, seconds: seconds)
    }

    /// The system's own, which has the client library from the system's packages (`make test-setup`).
    static let python = "/usr/bin/python3"

    /// A request to a node's S3 port, by curl, which signs by itself.
    static func s3(_ key: [String: Any], _ port: Int, _ path: String, _ arguments: String...) throws -> Outcome {
        try self.s3(key, port, path, arguments)
    }

    static func s3(_ key: [String: Any], _ port: Int, _ path: String, _ arguments: [String]) throws -> Outcome {
        let user = "\(key["access_key"] ?? ""):\(key["secret_key"] ?? "")"
        return try self.run(
            "curl",
            [
                "--silent", "--show-error", "--max-time", "30", "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", user,
                "--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "http://127.0.0.1:\(port)\(path)",
            ] + arguments)
    }

    static func redisCLI(_ port: Int, _ arguments: String...) throws -> String {
        try Self.run("redis-cli", ["-h", "127.0.0.1", "-p", "\(port)"] + arguments).output
            .trimmingCharacters(in: .whitespacesAndNewlines)
    }
}

extension Program {
    /// Until the load has written so many.
    static func awaitKeys(_ count: Int, _ port: Int) throws {
        try until("\(count) keys") { try Int(self.redisCLI(port, "dbsize")) ?? 0 >= count }
    }

    /// Counts up, and writes as many numbered keys, through the ports given in turn, until the file that stops it appears. Tells
    /// how many were acknowledged, how many errors there were, the count, and how many keys are missing.
    static let countingLoad = """
        import os, redis, sys, time
        stop, ports = sys.argv[1], [int(p) for p in sys.argv[2:]]
        clients = [redis.Redis(port=p, socket_timeout=10) for p in ports]
        acked = errors = 0
        began = time.time()
        while not os.path.exists(stop) and time.time() - began < 100:
            try:
                pipe = clients[acked % len(clients)].pipeline()
                pipe.incr("count").set(f"key:{acked}", f"value {acked}").execute()
                acked += 1
                time.sleep(0.02)
            except redis.exceptions.RedisError as error:
                errors += 1
                print(error, file=sys.stderr)
        missing = 0
        for at in range(0, acked, 500):
            keys = [f"key:{i}" for i in range(at, min(at + 500, acked))]
            for i, value in zip(range(at, acked), clients[0].mget(keys)): missing += value != f"value {i}".encode()
        print(f"{acked} {errors} {int(clients[0].get('count'))} {missing}")
        """

    private final class Result: @unchecked Sendable {
        // @unchecked: written before a semaphore is raised that its reader waits for.
        var outcome: Outcome?
    }

    /// - Returns: waits for its end; nil where it took more than two minutes.
    static func inBackground(_ program: String, _ arguments: [String]) -> () -> Outcome? {
        let result = Result()
        let done = DispatchSemaphore(value: 0)
        DispatchQueue(label: "background").async {
            result.outcome = try? Program.run(program, arguments, seconds: 120)
            done.signal()
        }
        return {
            done.wait()
            return result.outcome
        }
    }
}

/// Gone with its owner.
final class TemporaryDirectory {
    let path: String

    init() throws {
        var template = Array((NSTemporaryDirectory() + "kintsugi-test-XXXXXX").utf8CString)
        try #require(mkdtemp(&template) != nil)
        self.path = String(decoding: template.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    deinit { try? FileManager.default.removeItem(atPath: self.path) }
}

struct Failure: Error, CustomStringConvertible {
    var description: String
    init(_ description: String) { self.description = description }
}
