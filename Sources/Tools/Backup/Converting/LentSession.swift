import BackupFormat
import Client
import Glibc
import Platform

/// Lends a session to one run of `pg_dump`, through a socket in a private directory. So the program needs neither the
/// cluster's password nor its certificates.
final class LentSession: @unchecked Sendable {
    // @unchecked: only the thread that serves the program uses the session.
    private static let maxQueryBytes = 1 << 20

    private let session: PostgresClient
    private let directory: String
    private let listener: Int32

    /// For the program's `--dbname`.
    var address: String { "host=\(self.directory) port=5432 dbname=lent user=lent" }
    private var path: String { self.directory + "/.s.PGSQL.5432" }

    init(_ session: PostgresClient) throws {
        var template = Array("/tmp/kintsugi-convert-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw BackupError("cannot create a directory in /tmp") }
        let directory = String(decoding: template.dropLast().map { UInt8($0) }, as: UTF8.self)
        self.session = session
        self.directory = directory
        self.listener = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard self.listen(), startThread(stackBytes: 1 << 20, { self.serve() }) else {
            self.end()
            throw BackupError("cannot open a socket in \(directory)")
        }
    }

    deinit { close(self.listener) }

    /// No program can connect after this.
    func end() {
        shutdown(self.listener, Int32(SHUT_RDWR))
        unlink(self.path)
        rmdir(self.directory)
    }

    private func listen() -> Bool {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: self.path.utf8) }
        let bound = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(self.listener, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
        return bound == 0 && Glibc.listen(self.listener, 1) == 0
    }

    /// After any failure the program finds its connection closed, and says so.
    private func serve() {
        let program = accept(self.listener, nil, nil)
        self.end()
        guard program >= 0 else { return }
        defer { close(program) }
        try? self.converse(with: program)
    }

    private func converse(with program: Int32) throws {
        // Its start message does not matter, as the session has logged in already.
        _ = try Self.receiveBody(from: program)
        try Self.send(UInt8(ascii: "R"), [0, 0, 0, 0], to: program)
        for setting in self.session.reportedSettings { try Self.send(UInt8(ascii: "S"), setting[...], to: program) }
        try Self.send(UInt8(ascii: "Z"), [UInt8(ascii: "I")], to: program)
        while try Self.receive(1, from: program) == [UInt8(ascii: "Q")] {
            try self.session.relay(query: try Self.receiveBody(from: program)) { try Self.send($0, $1, to: program) }
        }
    }

    private static func receiveBody(from program: Int32) throws -> [UInt8] {
        let length = try self.receive(4, from: program).reduce(0) { $0 << 8 | Int($1) }
        guard (4...self.maxQueryBytes).contains(length) else { throw BackupError("pg_dump's query is too long") }
        return try self.receive(length - 4, from: program)
    }

    private static func receive(_ count: Int, from program: Int32) throws -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        guard count == 0 || recv(program, &bytes, count, Int32(MSG_WAITALL)) == count else {
            throw BackupError("pg_dump has disconnected")
        }
        return bytes
    }

    private static func send(_ kind: UInt8, _ body: ArraySlice<UInt8>, to program: Int32) throws {
        let length = withUnsafeBytes(of: UInt32(body.count + 4).bigEndian) { Array($0) }
        var rest = ([kind] + length + body)[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.send(program, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
            guard count > 0 || errno == EINTR else { throw BackupError("pg_dump has disconnected") }
            rest = rest.dropFirst(max(0, count))
        }
    }
}
