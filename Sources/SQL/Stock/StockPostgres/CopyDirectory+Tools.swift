import ByteText
import Glibc
import Platform
import PostgresAccess
import PostgresFailover
import PostgresRelay
import Replication

/// Ends a tool that makes no progress for so long.
struct SilenceLimit {
    struct Exceeded: Error, CustomStringConvertible {
        var description: String
    }

    var length: Nanoseconds
    /// A number that changes while the tool works. Nil if that is unknown.
    var progress: (ChildProcess) -> Int?
}

extension CopyDirectory {
    /// For `initdb`.
    static let initialOptions = [
        "-U", Role.superuser, "--wal-segsize=\(Self.segmentMegabytes)", "--auth=trust", "--data-checksums",
        "--encoding=UTF8", "--locale=C.UTF-8",
    ]

    /// Returns the lines that the tool has printed.
    func run(
        _ tool: String, _ command: [String], input: String, accepting codes: ClosedRange<Int32>, locks: Bool,
        limit: SilenceLimit? = nil, _ keepWaiting: KeepWaiting
    ) throws -> [String] {
        var descriptors = [
            try locks ? self.lock(keepWaiting) : Files.open(self.path, O_RDONLY | O_DIRECTORY)
        ]
        defer { for descriptor in descriptors { close(descriptor) } }
        try self.write(input, to: "tool.input", durably: false)
        descriptors.append(try Files.open(self.path + "/tool.input", O_RDONLY))
        descriptors.append(try Files.create(self.path + "/tool.log"))
        let child = try ChildProcess(
            command, logsIn: true, input: descriptors[1], output: descriptors[2], home: descriptors[0])
        defer { child.signal(SIGKILL) }
        var silence = Stagnation<Int>()
        while case let lookAt = Instant.now + .milliseconds(500), !child.wait({ .now < lookAt && keepWaiting() }) {
            guard keepWaiting() else { throw Failure("\(tool) was interrupted") }
            if let limit, let progress = limit.progress(child), silence.note(progress, now: .now) >= limit.length {
                throw SilenceLimit.Exceeded(description: "\(tool) made no progress for \(limit.length / .seconds(1)) s")
            }
        }
        let lines = try self.read("tool.log").fields("\n")
        guard let code = child.exitCode, codes.contains(code) else {
            throw Failure(
                "\(tool) failed: \(lines.first { line in ["error", "FATAL", "parameter"].contains { line.contains($0) } } ?? lines.last ?? "")"
            )
        }
        return lines
    }
}
