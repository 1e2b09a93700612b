import Formats
import FoundationEssentials
import Glibc
import KintsugiNode
import Testing

private final class EmptyMachine: StateMachine {
    func apply(_ command: UnsafeRawBufferPointer, _ call: inout Call) -> Completion { .done }
    func read(_ query: UnsafeRawBufferPointer, _ call: inout Call) -> Completion { .done }
    func beginCheckpoint() {}
    func nextBlock(maxBytes: Int) -> CheckpointBlock { CheckpointBlock([], isLast: true) }
    func restore(_ block: UnsafeRawBufferPointer, isLast: Bool) {}
}

/// Of all threads: the core loop's has descriptors of its own.
private func openFiles() throws -> [String] {
    let files = FileManager.default
    return try files.contentsOfDirectory(atPath: "/proc/self/task").flatMap { task in
        let directory = "/proc/self/task/\(task)/fd/"
        return ((try? files.contentsOfDirectory(atPath: directory)) ?? []).compactMap {
            try? files.destinationOfSymbolicLink(atPath: directory + $0)
        }
    }
}

private func listeningPorts(among sockets: Set<String>) throws -> [Int] {
    let table = try #require(fopen("/proc/self/net/tcp", "r"))
    defer { fclose(table) }
    var (ports, line): ([Int], [CChar]) = ([], Array(repeating: 0, count: 512))
    while let text = fgets(&line, 512, table).map({ _ in
        line.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
    }) {
        let fields = text.split(separator: " ")
        if fields[3] == "0A", sockets.contains("socket:[\(fields[9])]") {
            ports.append(Int(fields[1].suffix(4), radix: 16)!)
        }
    }
    return ports
}

@Suite struct PortTests {
    /// In a process of its own, where no other test listens.
    @Test func anEmbeddedNodeListensOnItsPeerPortAlone() async {
        await #expect(processExitsWith: .success) {
            let directory = FileManager.default.temporaryDirectory.appending(path: "kintsugi-\(UUID())").path
            try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
            defer { try? FileManager.default.removeItem(atPath: directory) }
            let host = "127." + (0..<3).map { _ in "\(Int.random(in: 2...250))" }.joined(separator: ".")
            let seed = ClusterSeed(nodes: [(NodeID(1), host, 9101)]) { .random(in: 1 ... .max) }
            try seed.text.write(toFile: directory + "/seed", atomically: false, encoding: .utf8)
            // Sockets of tests that run beside this one in the parent process. They may begin to listen later.
            let inherited = try openFiles()
            let node = try await KintsugiNode(number: 1, directory: directory + "/data", seedFile: directory + "/seed")
            {
                EmptyMachine()
            }
            let own = try Set(openFiles()).subtracting(inherited)
            // One reading of the table can skip a row while other sockets come and go.
            let ports = try Set((0..<3).flatMap { _ in try listeningPorts(among: own) })
            #expect(ports == [9101], "it listens on \(ports)")
            try await node.stop()
        }
    }
}
