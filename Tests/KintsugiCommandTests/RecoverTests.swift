import Foundation
import Testing

/// Two of three machines are gone for good, and a person makes a new cluster of the third one's disk.
@Suite(.serialized)
struct RecoverTests {
    @Test("all spaces go on with what one disk has, whatever their strategy")
    func everySpaceServes() throws {
        let cluster = try TestCluster()
        let directory = try TemporaryDirectory()
        for strategy in ["in-sync", "primary-backup"] {
            let made = try Program.kintsugi("space", "create", strategy, "--strategy", strategy, "--dir", cluster.path)
            #expect(made.code == 0, "\(made.errors)")
        }
        let spaces = ["0", "16", "17"]
        for space in spaces {
            #expect(try Program.redisCLI(cluster.port(1), "-n", space, "set", "a", space) == "OK")
            // Once it is read there, node 2 has it.
            #expect(try Program.redisCLI(cluster.port(2), "-n", space, "get", "a") == space)
        }
        #expect(try Program.kintsugi("cluster", "stop", "--dir", cluster.path).code == 0)
        let new = directory.path + "/new"
        let made = try Program.kintsugi("recover", "--dir", new, "--survivors", cluster.path + "/2")
        #expect(made.code == 0, "\(made.errors)")

        let node = Process()
        node.executableURL = URL(fileURLWithPath: Program.kintsugi)
        node.arguments = ["serve", "--dir", new, "--node", "2"]
        node.standardOutput = FileHandle.nullDevice
        node.standardError = FileHandle.nullDevice
        try node.start()
        defer {
            node.terminate()
            node.waitUntilExit()
        }
        for space in spaces {
            try until("space \(space)") { try Program.redisCLI(cluster.port(2), "-n", space, "get", "a") == space }
            #expect(try Program.redisCLI(cluster.port(2), "-n", space, "set", "b", "1") == "OK")
        }
    }
}
