import ByteText
import Glibc
import Platform
import PostgresAccess
import PostgresRelay

extension CopyDirectory {
    /// For `initdb`.
    static let initialOptions = [
        "-U", Role.superuser, "--wal-segsize=\(Self.segmentMegabytes)", "--auth=trust", "--data-checksums",
        "--encoding=UTF8", "--locale=C.UTF-8",
    ]

    /// Returns the lines that the tool has printed.
    func run(
        _ tool: String, _ command: [String], input: String, accepting codes: ClosedRange<Int32>, locks: Bool,
        _ keepWaiting: KeepWaiting
    ) throws -> [String] {
        var descriptors = [
            try locks ? self.lock(keepWaiting) : Files.open(self.path, O_RDONLY | O_DIRECTORY)
        ]
        defer { for descriptor in descriptors { close(descriptor) } }
        try self.write(input, to: "tool.input", durably: false)
        descriptors.append(try Files.open(self.path + "/tool.input", O_RDONLY))
        descriptors.append(try Files.create(self.path + "/tool.log"))
        let child = try ChildProcess(
            command, input: descriptors[1], output: descriptors[2], home: descriptors[0])
        guard child.wait(keepWaiting) else {
            child.signal(SIGKILL)
            throw Failure("\(tool) was interrupted")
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
