import Foundation
import Testing

/// From a seed to a running service. 192.0.2.0/24 is reserved for documentation, so no machine has it.
@Suite(.serialized)
struct SetupTests {
    private let directory: TemporaryDirectory

    init() throws { self.directory = try TemporaryDirectory() }

    private func seed(_ peers: String, name: String = "seed") throws -> String {
        let path = "\(self.directory.path)/\(name)"
        try #require(try Program.kintsugi("init", "--peers", peers, "--out", path).code == 0)
        return path
    }

    @Test func aMachineFindsItsNumberAndAllGetOnePassword() throws {
        let seed = try self.seed("192.0.2.1,127.0.0.1,192.0.2.3:7200")
        let (here, there) = (self.directory.path + "/it's #here", self.directory.path + "/there")
        #expect(try Program.kintsugi("setup", "--seed", seed, "--into", here).output.contains("is node 2"))
        #expect(try Program.kintsugi("setup", "--seed", seed, "--into", there, "--node", "3").code == 0)
        #expect(FileManager.default.contentsEqual(atPath: here + "/password", andPath: there + "/password"))
        #expect(try Program.kintsugi("setup", "--seed", seed, "--into", there).errors.contains("is for node 3"))
        try "node: 4 # edited\n".write(toFile: there + "/node.yaml", atomically: true, encoding: .utf8)
        #expect(try Program.kintsugi("setup", "--seed", seed, "--into", there).errors.contains("is for node 4"))
        let shown = try Program.kintsugi("config", "show", "--config", here + "/node.yaml", "--dir", there, "--json")
        #expect(shown.output.contains("0.0.0.0:7101") && shown.output.contains("it's #here"), "\(shown)")
    }

    @Test func itDoesNotGuessOrOverwrite() throws {
        let target = self.directory.path + "/etc"
        let (none, both) = try (self.seed("192.0.2.1"), self.seed("127.0.0.1,127.0.0.2", name: "other"))
        for seed in [none, both] {
            #expect(try Program.kintsugi("setup", "--seed", seed, "--into", target).errors.contains("--node"))
        }
        #expect(try Program.kintsugi("setup", "--seed", none, "--into", target, "--node", "1").code == 0)
        #expect(try Program.kintsugi("setup", "--seed", both, "--into", target, "--node", "1").code == 73)
        #expect(FileManager.default.contentsEqual(atPath: none, andPath: target + "/cluster.seed"))
    }

    @Test func systemdHearsOfTheStartAndTheStop() throws {
        let script = """
            import os, socket, subprocess, sys
            program, home, seed = sys.argv[1:]
            manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
            manager.bind(home + "/notify")
            manager.settimeout(25)
            node = subprocess.Popen(
                [program, "serve", "--dir", home + "/data", "--node", "1", "--seed", seed, "--redis-listen", "127.0.0.1:0",
                 "--peer-listen", "127.0.0.1:0"], env=dict(os.environ, NOTIFY_SOCKET=home + "/notify"), stdout=2)
            try:
                heard = [manager.recv(999), manager.recv(999)]
            finally:
                node.terminate()
            print(*(message.decode().split("=")[0] for message in heard + [manager.recv(999)]), node.wait())
            """
        let outcome = try Program.run(
            Program.python, ["-c", script, Program.kintsugi, self.directory.path, try self.seed("127.0.0.1")])
        #expect(outcome.output == "STATUS READY STOPPING 0\n", "\(outcome)")
    }

    @Test func exportsArePrivateAndGrantWarns() throws {
        let cluster = try TestCluster(nodes: 1)
        _ = try Program.kintsugi("space", "create", "shop", "--kind", "database", "--dir", cluster.path)
        let grant = try Program.run(
            "psql",
            [
                "-X", "-h", "127.0.0.1", "-p", "\(cluster.port(1) + 200)", "shop", "-c",
                "create table t(a int); grant select on t to x",
            ])
        #expect(grant.code == 0 && grant.errors.contains("GRANT has no effect"), "\(grant)")
        for (command, space) in [("space", "default"), ("database", "shop")] {
            let file = "\(self.directory.path)/\(space)"
            _ = try Program.kintsugi(command, "export", space, file, "--dir", cluster.path)
            #expect(try FileManager.default.attributesOfItem(atPath: file)[.posixPermissions] as? Int == 0o600)
        }
    }
}
