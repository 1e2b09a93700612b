import Digests

/// A small blocking client of PostgreSQL's protocol, for what the command line moves in and out of a database.
package final class PostgresClient {
    private let socket: ClientSocket
    /// The bodies of the ParameterStatus messages of the login.
    package private(set) var reportedSettings: [[UInt8]] = []

    /// - Throws: `ClientError`, with the SQLSTATE where the server refuses.
    package init(
        host: String, port: Int, database: String, access: Access, timeoutMilliseconds: Int,
        parameters: [String: String] = [:]
    ) throws(ClientError) {
        self.socket = try ClientSocket(
            host: host, port: port, local: access.local, timeoutMilliseconds: timeoutMilliseconds)
        if let tls = access.tls, !self.socket.isLocal {
            // SSLRequest.
            try self.socket.send([0, 0, 0, 8, 4, 0xd2, 0x16, 0x2f])
            guard try self.socket.take(1).first == UInt8(ascii: "S") else {
                throw ClientError(description: "the node speaks no TLS", code: ClientError.tls)
            }
            try self.socket.encrypt(tls, host: host)
        }
        var start: [UInt8] = [0, 3, 0, 0]
        for (name, value) in parameters { start += "\(name)\0\(value)\0".utf8 }
        for word in ["user", access.user ?? "kintsugi", "database", database, ""] { start += Array(word.utf8) + [0] }
        try self.socket.send(Self.length(of: start) + start)
        while true {
            let (kind, body) = try self.read()
            guard kind != UInt8(ascii: "Z") else { return }
            if kind == UInt8(ascii: "S") { self.reportedSettings.append(Array(body)) }
            guard kind == UInt8(ascii: "R"), body.prefix(4) == [0, 0, 0, 10] else { continue }
            guard let password = access.password else {
                throw ClientError(description: "the nodes want a password: give it with --password-file FILE")
            }
            try self.prove(password)
        }
    }

    /// SCRAM-SHA-256 (RFC 5802, RFC 7677). That the server knows the password too is not checked: it gets nothing but what
    /// its own copy is to hold.
    private func prove(_ password: String) throws(ClientError) {
        let bare = "n=,r=" + Base64.encode((0..<18).map { _ in UInt8.random(in: 0...255) })
        let first = Array("n,,\(bare)".utf8)
        try self.send(
            "p", Array("SCRAM-SHA-256".utf8) + [0] + Self.bytes(UInt32(first.count)) + first)
        let challenge = String(decoding: try self.read().body.dropFirst(4), as: UTF8.self)
        let fields = challenge.split(separator: ",")
        func field(_ name: String) -> String? {
            fields.first { $0.hasPrefix(name + "=") }.map { String($0.dropFirst(2)) }
        }
        guard let nonce = field("r"), let salt = field("s").flatMap(Base64.decode),
            let count = field("i").flatMap(Int.init),
            (1...1_000_000).contains(count)
        else { throw ClientError(description: "cannot parse the server's authentication message") }
        let last = "c=biws,r=\(nonce)"
        let salted = SHA256.salted(Array(password.utf8), salt: salt, iterations: count)
        let key = HMACSHA256.code(of: Array("Client Key".utf8), key: salted)
        let signature = HMACSHA256.code(of: Array("\(bare),\(challenge),\(last)".utf8), key: SHA256.digest(of: key))
        try self.send("p", Array("\(last),p=\(Base64.encode(zip(key, signature).map { $0 ^ $1 }))".utf8))
    }

    /// For each send and receive from here on.
    package func limit(_ milliseconds: Int) { self.socket.limit(milliseconds) }

    /// Runs a statement whose rows nobody wants.
    package func run(_ text: String) throws(ClientError) {
        try self.send("Q", Array(text.utf8) + [0])
        _ = try self.end()
    }

    /// The rows of a query with one column. NULL is an empty text.
    package func column(_ query: String) throws(ClientError) -> [String] {
        try self.send("Q", Array(query.utf8) + [0])
        var values: [String] = []
        while true {
            let (kind, body) = try self.read()
            if kind == UInt8(ascii: "Z") { return values }
            // The number of columns and the value's length come first.
            if kind == UInt8(ascii: "D") { values.append(String(decoding: body.dropFirst(6), as: UTF8.self)) }
        }
    }

    /// Runs `COPY … TO STDOUT`.
    package func copyOut(_ text: String, _ take: (ArraySlice<UInt8>) throws -> Void) throws {
        try self.beginCopyOut(text)
        while let data = try self.nextCopied() { try take(data) }
    }

    /// The same, for a caller that then asks for the data.
    package func beginCopyOut(_ text: String) throws(ClientError) { try self.send("Q", Array(text.utf8) + [0]) }

    /// Nil at the end.
    package func nextCopied() throws(ClientError) -> ArraySlice<UInt8>? {
        while true {
            let (kind, body) = try self.read()
            if kind == UInt8(ascii: "d") { return body }
            if kind == UInt8(ascii: "Z") { return nil }
        }
    }

    /// Runs `COPY … FROM STDIN`.
    /// - Parameter next: nil at the end.
    package func copyIn(_ text: String, _ next: () throws -> [UInt8]?) throws {
        try self.send("Q", Array(text.utf8) + [0])
        guard try self.read().kind == UInt8(ascii: "G") else {
            throw ClientError(description: "the server takes no data")
        }
        while let part = try next() { try self.send("d", part) }
        try self.send("c", [])
        try self.end()
    }

    /// Sends another client's simple query, and hands over each message of the answer, errors included.
    package func relay(query body: [UInt8], _ take: (_ kind: UInt8, ArraySlice<UInt8>) throws -> Void) throws {
        try self.send("Q", body)
        while true {
            let (kind, body) = try self.message()
            try take(kind, body)
            if kind == UInt8(ascii: "Z") { return }
        }
    }

    /// Up to ReadyForQuery.
    private func end() throws(ClientError) {
        while try self.read().kind != UInt8(ascii: "Z") {}
    }

    private func message() throws(ClientError) -> (kind: UInt8, body: ArraySlice<UInt8>) {
        let head = Array(try self.socket.take(5))
        let length = head[1...].reduce(0) { $0 << 8 | Int($1) }
        guard length >= 4, length < 1 << 30 else { throw ClientError(description: "a reply that does not parse") }
        return (head[0], try self.socket.take(length - 4))
    }

    private func read() throws(ClientError) -> (kind: UInt8, body: ArraySlice<UInt8>) {
        let (kind, body) = try self.message()
        guard kind == UInt8(ascii: "E") else { return (kind, body) }
        let fields = body.split(separator: 0)
        func field(_ name: UInt8) -> String? {
            fields.first { $0.first == name }.map { String(decoding: $0.dropFirst(), as: UTF8.self) }
        }
        throw ClientError(
            description: field(UInt8(ascii: "M")) ?? "an error without a message", code: field(UInt8(ascii: "C")))
    }

    private func send(_ kind: Character, _ body: [UInt8]) throws(ClientError) {
        try self.socket.send([kind.asciiValue!] + Self.length(of: body) + body)
    }

    private static func length(of body: [UInt8]) -> [UInt8] { self.bytes(UInt32(body.count + 4)) }

    private static func bytes(_ number: UInt32) -> [UInt8] { withUnsafeBytes(of: number.bigEndian) { Array($0) } }
}
