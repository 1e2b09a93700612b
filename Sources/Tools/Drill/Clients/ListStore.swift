import Client
import Glibc
import LocalCluster

/// Named lists of numbers in one space, through one node. From such lists a client can tell what was lost or doubled.
protocol ListStore {
    /// If this throws, the write may or may not take effect.
    func append(_ number: Int, to list: String) throws
    func read(_ list: String) throws -> [Int]
}

/// How clients reach a space.
enum ListSpace: Sendable {
    case cache(number: Int)
    case database(name: String)
    case bucket(name: String, S3Signer)

    fileprivate static let timeoutMilliseconds = 10_000

    func connect(to node: LocalNode) throws -> any ListStore {
        switch self {
        case .cache(let number): try RedisLists(node, number: number)
        case .database(let name): try SQLLists(node, database: name)
        case .bucket(let name, let signer): try ObjectLists(node, bucket: name, signer: signer)
        }
    }

    /// A write replaces its whole list, so a failed one that arrives late would undo the writes after it.
    var replacesLists: Bool { if case .bucket = self { true } else { false } }
}

/// Anything that is not a number becomes -1, which no client writes.
private func numbers(in text: some Collection<UInt8>) -> [Int] {
    text.split { $0 == UInt8(ascii: ";") || $0 == UInt8(ascii: "\n") }.map {
        Int(String(decoding: $0, as: UTF8.self)) ?? -1
    }
}

/// A list is a string.
private struct RedisLists: ListStore {
    private let client: RedisClient

    init(_ node: LocalNode, number: Int) throws {
        self.client = try RedisClient(
            host: "127.0.0.1", port: node.redisPort, timeoutMilliseconds: ListSpace.timeoutMilliseconds)
        if number != 0 { _ = try self.ask("SELECT", "\(number)") }
    }

    func append(_ number: Int, to list: String) throws { _ = try self.ask("APPEND", list, "\(number);") }
    func read(_ list: String) throws -> [Int] { numbers(in: try self.ask("GET", list).utf8) }

    private func ask(_ words: String...) throws -> String {
        let reply = try self.client.command(words)
        if case .error(let message) = reply { throw ClientError(description: message) }
        return reply.text ?? ""
    }
}

/// A list is a set of rows. No unique index hides a doubled write.
struct SQLLists: ListStore {
    private let client: PostgresClient

    init(_ node: LocalNode, database: String) throws {
        self.client = try PostgresClient(
            host: "127.0.0.1", port: HostPort(node.postgres!)!.port, database: database, access: Access(),
            timeoutMilliseconds: ListSpace.timeoutMilliseconds)
    }

    func createTable() throws {
        try self.client.run(
            "CREATE TABLE IF NOT EXISTS entry (id bigserial PRIMARY KEY, list text, number integer); CREATE INDEX IF NOT EXISTS by_list ON entry (list)"
        )
    }

    func append(_ number: Int, to list: String) throws {
        try self.client.run("INSERT INTO entry (list, number) VALUES ('\(list)', \(number))")
    }

    func read(_ list: String) throws -> [Int] {
        var text: [UInt8] = []
        try self.client.copyOut("COPY (SELECT number FROM entry WHERE list = '\(list)') TO STDOUT") { text += $0 }
        return numbers(in: text)
    }
}

/// A list is an object, which each write reads and replaces.
private struct ObjectLists: ListStore {
    /// Makes an object too large for the log, so that it is stored in chunks.
    private static let padding = [UInt8](repeating: UInt8(ascii: " "), count: 65 << 10)

    private let socket: ClientSocket
    private let bucket: String
    private let signer: S3Signer

    init(_ node: LocalNode, bucket: String, signer: S3Signer) throws {
        self.socket = try ClientSocket(
            host: "127.0.0.1", port: HostPort(node.s3!)!.port, timeoutMilliseconds: ListSpace.timeoutMilliseconds)
        self.bucket = bucket
        self.signer = signer
    }

    func append(_ number: Int, to list: String) throws {
        let all = try self.read(list) + [number]
        let text = Array(all.map { "\($0);" }.joined().utf8)
        _ = try self.send("PUT", list, all.count % 10 == 0 ? text + Self.padding : text)
    }

    func read(_ list: String) throws -> [Int] {
        let body = try self.send("GET", list, [])
        let isPadded = Array(body.suffix(Self.padding.count)) == Self.padding
        return numbers(in: body.dropLast(isPadded ? Self.padding.count : 0))
    }

    private func send(_ method: String, _ key: String, _ body: [UInt8]) throws -> [UInt8] {
        let head = self.signer.head(
            method, path: "/\(self.bucket)/\(key)", subresource: "", host: "127.0.0.1", at: time(nil))
        try self.socket.send(Array("\(head)\(body.count)\r\n\r\n".utf8) + body)
        let response = try HTTPResponse.read(from: self.socket, maxBytes: 1 << 20)
        if method == "GET", response?.status == 404 { return [] }
        guard let response, response.status == 200 else {
            throw ClientError(description: "\(method) failed with status \(response?.status ?? 0)")
        }
        return response.body
    }
}
