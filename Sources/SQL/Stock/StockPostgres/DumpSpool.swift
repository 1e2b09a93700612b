import Glibc
import Platform
import PostgresFailover
import PostgresMessages
import PostgresRelay

/// Keeps the server's replies to `COPY` in a file without a name, until `pg_dump` asks for those tables.
final class DumpSpool {
    /// The client hears nothing while the file is written, so that must end well within its patience.
    static let maxBytes = 4 << 30
    private static let pieceBytes = 128 << 10

    private let directory: CopyDirectory
    private let file: Int32
    private var size = 0
    /// Where each reply is in the file, by the beginning of the statement that asks for it.
    private var replies: [String: Range<Int>] = [:]

    init(in directory: CopyDirectory) throws {
        self.directory = directory
        self.file = try Files.unnamed(in: directory.path)
    }

    deinit { close(self.file) }

    var isEmpty: Bool { self.replies.isEmpty }

    /// Returns false if the table does not fit. The session stays usable.
    func add(_ table: DumpTable, from server: Wire, _ keepWaiting: KeepWaiting, progress: () -> Void) throws -> Bool {
        let beginning = "COPY \(table.name) "
        let query = PostgresMessage(kind: "Q", body: PostgresMessage.strings([beginning + "TO stdout"]))
        try server.write(query.bytes, keepWaiting)
        let start = self.size
        var fits = true
        try Self.readReply(from: server, keepWaiting) { bytes in
            fits = fits && self.hasRoom
            if fits { try self.append(bytes) }
            progress()
        }
        if fits { self.replies[beginning] = start..<self.size }
        return fits
    }

    /// Returns false if the request is not for one of its tables.
    func answer(_ request: PostgresMessage, to tool: Wire, _ keepWaiting: KeepWaiting) throws -> Bool {
        guard request.kind == "Q", let reply = self.replies.first(where: { request.body.starts(with: $0.key.utf8) })
        else { return false }
        for offset in stride(from: reply.value.lowerBound, to: reply.value.upperBound, by: Self.pieceBytes) {
            let count = min(Self.pieceBytes, reply.value.upperBound - offset)
            let bytes = try Files.read(self.file, at: offset, count: count, path: self.directory.path)
            try tool.write(bytes, keepWaiting)
        }
        self.replies[reply.key] = nil
        return true
    }

    /// The application's writes come first.
    private var hasRoom: Bool { self.size < Self.maxBytes && self.directory.budget.room(after: .ample) == .ample }

    private func append(_ bytes: [UInt8]) throws {
        try Files.write(self.file, bytes, at: self.size, path: self.directory.path)
        self.size += bytes.count
    }

    /// Passes on all up to `ReadyForQuery`. An error is a part of the reply, on which `pg_dump` fails in its turn.
    private static func readReply(from server: Wire, _ keepWaiting: KeepWaiting, take: ([UInt8]) throws -> Void) throws
    {
        var scanner = MessageScanner()
        var bytes: [UInt8] = []
        var isComplete = false
        while !isComplete {
            server.awaitInput(keepWaiting)
            guard keepWaiting() else { throw Failure("the primary has changed") }
            try server.receive(into: &bytes)
            try scanner.scan(bytes) { kind, _ in isComplete = isComplete || kind == "Z" }
            try take(bytes)
        }
    }
}
