import Eventually
import Foundation
import Glibc
import Testing

/// The chunks of files while disks and nodes change, with real processes.
@Suite(.serialized)
struct ChunkRecoveryTests {
    /// A cluster with a space of files, and a file of 3 chunks to put there.
    private struct Photos {
        let cluster: TestCluster
        let key: [String: Any]
        var film: String { self.cluster.path + "/film" }

        init(_ cluster: TestCluster, filmBytes: Int = 2_500_000) throws {
            self.cluster = cluster
            try #require(
                try Program.kintsugi("space", "create", "photos", "--kind", "files", "--dir", cluster.path).code == 0)
            self.key = try Program.kintsugi("files", "env", "--json", "--dir", cluster.path).json()
            try Data(repeating: 7, count: filmBytes).write(to: URL(fileURLWithPath: self.film))
        }

        func put(_ name: String, at node: Int) throws {
            let put = try Program.s3(
                self.key, self.cluster.port(node) + 300, "/photos/\(name)", "--upload-file", self.film)
            #expect(put.code == 0 && put.output == "", "\(put)")
        }

        func isReadable(_ name: String, at node: Int) throws -> Bool {
            let back = self.cluster.path + "/back"
            _ = try Program.s3(self.key, self.cluster.port(node) + 300, "/photos/\(name)", "--output", back)
            return FileManager.default.contentsEqual(atPath: self.film, andPath: back)
        }

        func status(of node: Int) throws -> (state: String?, chunks: [String: Any]) {
            let status = try self.cluster.status().first { $0["id"] as? Int == node }
            return (status?["state"] as? String, status?["chunks"] as? [String: Any] ?? [:])
        }

        func incidents(_ cause: String) throws -> [String?] {
            try self.cluster.incidents().filter { $0["cause"] as? String == cause }.map { $0["state"] as? String }
        }

        func hasAllCopies() throws -> Bool {
            let check = try Program.kintsugi("files", "check", "photos", "--json", "--dir", self.cluster.path).json()
            return check["short"] as? Int == 0
        }
    }

    @Test("disks are replaced in turn, each when the incident of the one before is closed")
    func disksInTurn() throws {
        let photos = try Photos(TestCluster())
        try photos.put("film", at: 1)
        for node in 1...3 {
            try photos.cluster.kill(node)
            let directory = "\(photos.cluster.path)/\(node)"
            for name in try FileManager.default.contentsOfDirectory(atPath: directory) {
                try FileManager.default.removeItem(atPath: directory + "/" + name)
            }
            try photos.cluster.restart(node)
            try eventually(every: .milliseconds(200)) {
                try photos.incidents("disk lost") == Array(repeating: "closed", count: node)
            }
            #expect(try !FileManager.default.contentsOfDirectory(atPath: directory + "/chunks").isEmpty)
        }
        #expect(try photos.isReadable("film", at: 1))
    }

    @Test("chunks deleted from a stopped node, and settings deleted under a running one, each make an incident")
    func deletedFilesAreRecorded() throws {
        let photos = try Photos(TestCluster())
        try photos.put("film", at: 3)
        try eventually(every: .milliseconds(200)) { try photos.hasAllCopies() }
        try photos.cluster.kill(3)
        try FileManager.default.removeItem(atPath: "\(photos.cluster.path)/3/chunks")
        try photos.cluster.restart(3)
        try eventually(every: .milliseconds(200)) { try photos.incidents("rot") == ["closed"] && photos.hasAllCopies() }
        try FileManager.default.removeItem(atPath: "\(photos.cluster.path)/2/serve.settings")
        try eventually(every: .milliseconds(200)) { try photos.incidents("rot") == ["closed", "closed"] }
    }

    @Test("a drained node serves large objects, and keeps chunks again after the drain is undone")
    func drain() throws {
        let photos = try Photos(TestCluster())
        try photos.put("before", at: 3)
        #expect(try Program.kintsugi("node", "drain", "3", "--force", "--dir", photos.cluster.path).code == 0)
        try photos.put("drained", at: 3)
        #expect(try photos.isReadable("before", at: 3))
        #expect(try Program.kintsugi("node", "drain", "3", "--undo", "--dir", photos.cluster.path).code == 0)
        try eventually(every: .milliseconds(200)) {
            let check = try Program.kintsugi("files", "check", "photos", "--json", "--dir", photos.cluster.path)
                .json()
            return check["copies"] as? Int == 3 && check["short"] as? Int == 0
        }
        try photos.put("after", at: 3)
        #expect(try photos.isReadable("after", at: 1))
    }

    @Test("recover takes chunks from a survivor whose log it does not need", arguments: [1, 2])
    func recover(lacking: Int) throws {
        let photos = try Photos(TestCluster())
        let (cluster, directory) = (photos.cluster, try TemporaryDirectory())
        try photos.put("film", at: 1)
        try eventually(every: .milliseconds(200)) { try photos.hasAllCopies() }
        #expect(try Program.kintsugi("cluster", "stop", "--dir", cluster.path).code == 0)
        try FileManager.default.removeItem(atPath: "\(cluster.path)/\(lacking)/chunks")
        let new = directory.path + "/new"
        let made = try Program.kintsugi(
            "recover", "--dir", new, "--survivors", cluster.path + "/1", cluster.path + "/2")
        #expect(made.code == 0, "\(made)")
        let segments = try FileManager.default.contentsOfDirectory(atPath: new + "/chunks")
        let copied = segments.compactMap { FileManager.default.contents(atPath: "\(new)/chunks/\($0)") }
        #expect(copied.reduce(0) { $0 + $1.count } > 2_500_000)
    }

    private static let mayMount =
        geteuid() == 0 && (try? Program.run("unshare", ["--mount", "true"], seconds: 10))?.code == 0

    @Test("a disk without room for chunks has a state and an incident until it has them", .enabled(if: mayMount))
    func fullDisk() throws {
        let cluster = try TestCluster()
        let disk = cluster.path + "/3/chunks"
        defer { withExtendedLifetime(cluster) { _ = umount2(disk, Int32(MNT_DETACH)) } }
        try #require(mount("tmpfs", disk, "tmpfs", 0, "size=256k") == 0)
        let photos = try Photos(cluster)
        try photos.put("film", at: 1)
        try eventually(every: .milliseconds(200)) { try photos.incidents("disk full") == ["open"] }
        let full = try photos.status(of: 3)
        #expect(
            full.state == "sick" && full.chunks["disk_full"] as? Bool == true && full.chunks["missing"] as? Int == 3)
        try #require(mount("tmpfs", disk, "tmpfs", UInt(MS_REMOUNT), "size=64m") == 0)
        try eventually(every: .milliseconds(200)) { try photos.incidents("disk full") == ["closed"] }
        #expect(try photos.status(of: 3).state == "up" && photos.hasAllCopies())
    }
}
