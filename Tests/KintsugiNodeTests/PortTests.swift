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
private func listeningPorts() throws -> [Int] {
    let files = FileManager.default
    let sockets = try files.contentsOfDirectory(atPath: "/proc/self/task").flatMap { task in
        let directory = "/proc/self/task/\(task)/fd/"
        return ((try? files.contentsOfDirectory(atPath: directory)) ?? []).compactMap {
            try? files.destinationOfSymbolicLink(atPath: directory + $0)
        }
    }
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
            // Listeners of tests that run beside this one in the parent process.
            let inherited = try listeningPorts()
            let node = try await KintsugiNode(number: 1, directory: directory + "/data", seedFile: directory + "/seed")
            {
                EmptyMachine()
            }
            #expect(try Set(listeningPorts()).subtracting(inherited) == [9101])
            try await node.stop()
        }
    }
}
