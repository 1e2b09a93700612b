import BackupFormat
import Client
import Glibc
import Platform
import PostgresMessages

/// Lends a session to one run of `pg_dump`, through a Unix socket that admits only this user. So the program needs neither
/// the cluster's password nor its certificates.
///
/// The socket's name is abstract, so nothing is left of it if the command is killed.
final class LentSession: @unchecked Sendable {
    // @unchecked: only the thread that serves the program uses the session.
    private static let maxQueryBytes = 1 << 20

    private let session: PostgresClient
    private let name = "kintsugi-convert-" + String(UInt64.random(in: 0 ... .max), radix: 16)
    private let listener = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)

    /// For the program's `--dbname`.
    var address: String { "host=@\(self.name) port=5432 dbname=lent user=lent" }

    /// - Parameter objection: a reason to stop waiting for the session, which ends the program's connection.
    init(_ session: PostgresClient, unless objection: @escaping Impatience.Objection) throws {
        self.session = session
        guard self.listen(), startThread(stackBytes: 1 << 20, { Impatience.with(objection, self.serve) }) else {
            throw BackupError("cannot open a socket for pg_dump")
        }
    }

    deinit { close(self.listener) }

    /// No program can connect after this.
    func end() { shutdown(self.listener, Int32(SHUT_RDWR)) }

    private func listen() -> Bool {
        let family = withUnsafeBytes(of: sa_family_t(AF_UNIX), Array.init)
        let address = family + "\0\(self.name)/.s.PGSQL.5432".utf8
        let bound = address.withUnsafeBytes {
            bind(self.listener, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count))
        }
        return bound == 0 && Glibc.listen(self.listener, SOMAXCONN) == 0
    }

    /// After any failure the program finds its connection closed, and says so.
    private func serve() {
        let program = self.acceptOwnUser()
        self.end()
        guard let program else { return }
        defer { close(program) }
        try? self.converse(with: program)
    }

    private func acceptOwnUser() -> Int32? {
        while case let client = accept(self.listener, nil, nil), client >= 0 {
            if LocalSockets.admits(client) { return client }
            close(client)
        }
        return nil
    }

    private func converse(with program: Int32) throws {
        // The start message has no kind. Its content does not matter, as the session has logged in already.
        let start = try [0] + Self.receive(MessageScanner.headerBytes - 1, from: program)
        _ = try Self.receiveBody(after: start, from: program)
        try Self.send("R", [0, 0, 0, 0], to: program)
        for setting in self.session.reportedSettings { try Self.send("S", setting, to: program) }
        try Self.send("Z", [UInt8(ascii: "I")], to: program)
        while case let header = try Self.receive(MessageScanner.headerBytes, from: program),
            header.first == UInt8(ascii: "Q")
        {
            let query = try Self.receiveBody(after: header, from: program)
            try self.session.relay(query: query) { try Self.send(Unicode.Scalar($0), Array($1), to: program) }
        }
    }

    private static func receiveBody(after header: [UInt8], from program: Int32) throws -> [UInt8] {
        let count = try MessageScanner.bodyBytes(ofMessageAt: 0, in: header)
        guard count <= self.maxQueryBytes else { throw BackupError("pg_dump's query is too long") }
        return try self.receive(count, from: program)
    }

    private static func receive(_ count: Int, from program: Int32) throws -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        guard count == 0 || recv(program, &bytes, count, Int32(MSG_WAITALL)) == count else {
            throw BackupError("pg_dump has disconnected")
        }
        return bytes
    }

    private static func send(_ kind: Unicode.Scalar, _ body: [UInt8], to program: Int32) throws {
        var rest = MessageEditor.message(kind, body)[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.send(program, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
            guard count > 0 || errno == EINTR else { throw BackupError("pg_dump has disconnected") }
            rest = rest.dropFirst(max(0, count))
        }
    }
}
