import AdminAPI
import Foundation
import Testing

/// `kintsugi files`, and what clients of all protocols find, with real processes.
@Suite(.serialized)
struct FilesCommandTests {
    private func files(_ arguments: String..., in cluster: TestCluster) throws -> Outcome {
        try Program.run(Program.kintsugi, ["files"] + arguments + ["--dir", cluster.path])
    }

    /// Whether a PostgreSQL server is there: it answers the question for TLS with a letter.
    private static let postgres = """
        import socket, struct, sys
        with socket.create_connection(("127.0.0.1", int(sys.argv[1])), 10) as connection:
            connection.sendall(struct.pack("!II", 8, 80877103))
            print(connection.recv(1).decode())
        """

    @Test("each port of each node serves, and a key opens what it is for")
    func ports() throws {
        let cluster = try TestCluster()
        for (name, kind) in [("photos", "files"), ("shop", "database")] {
            #expect(try Program.kintsugi("space", "create", name, "--kind", kind, "--dir", cluster.path).code == 0)
        }
        let root = try self.files("env", "--json", in: cluster).json()
        let film = cluster.path + "/film"
        try Data((0..<300_000).map { UInt8(truncatingIfNeeded: $0 * 31) }).write(to: URL(fileURLWithPath: film))
        for node in 1...3 {
            let port = cluster.port(node)
            #expect(try Program.redisCLI(port, "set", "a", "b") == "OK")
            #expect(try Program.run(Program.python, ["-c", Self.postgres, "\(port + 200)"]).output == "N\n")
            let put = try Program.s3(root, port + 300, "/photos/film\(node)", "--upload-file", film)
            #expect(put.code == 0 && put.output == "", "\(put)")
            let back = cluster.path + "/back"
            _ = try Program.s3(root, cluster.port(node % 3 + 1) + 300, "/photos/film\(node)", "--output", back)
            #expect(FileManager.default.contentsEqual(atPath: film, andPath: back))
        }
        // Chunks come to all nodes, over a port of their own.
        let check = try self.settled("photos", chunks: 3, in: cluster)
        #expect(check["files"] as? Int == 3 && check["bytes"] as? Int == 900_000 && check["copies"] as? Int == 3)
        #expect(
            check["chunks"] as? Int == 3 && check["short"] as? Int == 0 && (check["lost"] as? [Any])?.isEmpty == true)
        let reader = try self.files("key", "create", "photos", "--can", "read", "--json", in: cluster).json()
        let port = cluster.port(2) + 300
        #expect(try Program.s3(reader, port, "/photos/film1", "--head").output.contains("200 OK"))
        #expect(try Program.s3(reader, port, "/photos/x", "--upload-file", film).output.contains("AccessDenied"))
        #expect(try self.files("key", "drop", try #require(reader["access_key"] as? String), in: cluster).code == 0)
        #expect(try (self.files("key", "list", "--json", in: cluster).json()["keys"] as? [Any])?.isEmpty == true)
        let none = try self.files("check", "none", in: cluster)
        #expect(none.code == 1 && none.errors.contains("There is no space of files 'none'"), "\(none)")
    }

    /// Until the copies are as wanted; what `check` said last.
    private func settled(_ space: String, chunks: Int, in cluster: TestCluster) throws -> [String: Any] {
        try awaited("\(chunks) chunks with all their copies") {
            let check = try self.files("check", space, "--json", in: cluster).json()
            let isWhole = check["short"] as? Int == 0 && (check["away"] as? [Any])?.isEmpty == true
            return isWhole && check["chunks"] as? Int == chunks ? check : nil
        }
    }

    /// The index of the latest checkpoint of `photos`.
    private func checkpoint(at node: Int, in cluster: TestCluster) throws -> UInt64 {
        let line = try cluster.log(of: node).split(separator: "\n").last {
            $0.contains("checkpoint done") && $0.contains("space=photos")
        }
        let index = line?.split(separator: " ").first { $0.hasPrefix("index=") }
        return index.flatMap { UInt64($0.dropFirst("index=".count)) } ?? 0
    }

    /// Node by node: one is away while its contents are replaced, one loses its disk, and all are restarted.
    @Test("a snapshot is read at every node, whatever became of the nodes, and takes its contents with it")
    func snapshots() throws {
        let cluster = try TestCluster(environment: ["KINTSUGI_CHECKPOINT_SECONDS": "1"])
        #expect(try Program.kintsugi("space", "create", "photos", "--kind", "files", "--dir", cluster.path).code == 0)
        let root = try self.files("env", "--json", in: cluster).json()
        let (film, note) = (cluster.path + "/film", cluster.path + "/note")
        try Data((0..<1_500_000).map { UInt8(truncatingIfNeeded: $0 * 31 ^ $0 >> 8) }).write(
            to: URL(fileURLWithPath: film))
        try Data("as it was".utf8).write(to: URL(fileURLWithPath: note))
        func put(_ path: String, _ file: String, _ node: Int) throws {
            let put = try Program.s3(root, cluster.port(node) + 300, path, "--upload-file", file)
            #expect(put.code == 0 && put.output == "", "\(put)")
        }
        func compare(_ node: Int) throws {
            for (name, file) in [("film", film), ("a/note", note)] {
                let back = cluster.path + "/back"
                _ = try Program.s3(root, cluster.port(node) + 300, "/photos_before/\(name)", "--output", back)
                #expect(FileManager.default.contentsEqual(atPath: file, andPath: back), "\(name) at node \(node)")
            }
        }
        try put("/photos/film", film, 1)
        try put("/photos/a/note", note, 2)
        let taken = try self.files("snapshot", "photos", "before", in: cluster)
        #expect(taken.output == "s3://photos_before has 2 files, 1.5 MB, as they are now\n", "\(taken)")
        for node in 1...3 { try compare(node) }

        try cluster.kill(2)
        try put("/photos/film", note, 1)
        let replaced = try awaited("the commit index") {
            try cluster.statuses().flatMap(\.groups).first { $0.group == "photos" && $0.leads }?.commit
        }
        #expect(try Program.s3(root, cluster.port(3) + 300, "/photos/a/note", "--request", "DELETE").code == 0)
        // The log before a checkpoint goes.
        for node in [1, 3] {
            try until("a checkpoint at node \(node)") { try self.checkpoint(at: node, in: cluster) >= replaced }
        }
        try cluster.restart(2)
        try compare(2)
        try cluster.kill(3)
        let directory = "\(cluster.path)/3"
        for name in try FileManager.default.contentsOfDirectory(atPath: directory) {
            try FileManager.default.removeItem(atPath: directory + "/" + name)
        }
        try cluster.restart(3)
        var check = try self.settled("photos", chunks: 2, in: cluster)
        #expect(check["short"] as? Int == 0 && check["snapshot_bytes"] as? Int == 1_500_009, "\(check)")
        try compare(3)
        #expect(try Program.kintsugi("cluster", "stop", "--dir", cluster.path).code == 0)
        try cluster.start()
        try compare(1)

        let list = try self.files("snapshot", "photos", in: cluster).output
        #expect(
            list.hasPrefix("before  2") && list.contains("2 files") && list.contains("1.5 MB in it alone"), "\(list)")
        let again = try self.files("snapshot", "photos", "before", in: cluster)
        #expect(again.code == 1 && again.errors.contains("already"), "\(again)")
        #expect(try self.files("snapshot", "photos", "before", "--drop", in: cluster).output == "before is dropped\n")
        check = try self.settled("photos", chunks: 0, in: cluster)
        #expect(check["chunks"] as? Int == 0 && check["snapshot_bytes"] as? Int == 0 && check["files"] as? Int == 1)
        // The holders let go of them as well.
        try until("the disks to be empty") {
            let spaces = try self.files("df", "--json", in: cluster).json()["spaces"] as? [[String: Any]]
            return spaces?.first?["disk_bytes"] as? Int == 0
        }
    }
}
