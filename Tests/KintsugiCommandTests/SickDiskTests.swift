import Eventually
import Foundation
import Glibc
import Testing

extension Trait where Self == ConditionTrait {
    fileprivate static var needsMounts: Self {
        .enabled("no tmpfs can be mounted here: run as root") {
            let directory = try TemporaryDirectory()
            return withExtendedLifetime(directory) {
                mount("tmpfs", directory.path, "tmpfs", 0, "size=1m") == 0 && umount(directory.path) == 0
            }
        }
    }

    fileprivate static var needsCompiler: Self { .enabled(if: Shim.compiler != nil, "there is no C compiler") }
}

/// Real processes on disks that refuse.
@Suite(.serialized)
struct SickDiskTests {
    private static let value = String(repeating: "x", count: 100_000)

    /// Writes 100 kB through a node.
    private func write(_ cluster: TestCluster, through node: Int, _ number: Int) throws -> String {
        try Program.redisCLI(cluster.port(node), "set", "key:\(number % 20)", Self.value + "\(number)")
    }

    /// While the node's disk is sick: another leads, and every node takes writes and answers reads, the sick one too.
    private func checkService(_ cluster: TestCluster, sick: Int) throws {
        try eventually("another leads") { try cluster.leader(up: []) != sick }
        for node in 1...3 {
            for number in 0..<5 {
                #expect(try Program.redisCLI(cluster.port(node), "set", "while:\(node)", "\(number)") == "OK")
            }
        }
        for node in 1...3 {
            #expect(
                try Program.redisCLI(cluster.port(node), "mget", "while:1", "while:2", "while:3") == "4\n4\n4",
                "through node \(node)")
        }
        #expect(try cluster.state(of: sick) == "sick")
    }

    private func checkRecovery(_ cluster: TestCluster, of node: Int, cause: String) throws {
        try eventually("node \(node) is up") { try cluster.state(of: node) == "up" }
        // It counts again: with one of the others gone a write still finds a majority.
        let other = try cluster.leader()
        let killed = other == node ? node % 3 + 1 : other
        try cluster.kill(killed)
        try eventually("a write with node \(node) in the majority") {
            try Program.redisCLI(cluster.port(node), "set", "after", "1") == "OK"
        }
        try cluster.restart(killed)
        try until("the incident is closed") {
            try cluster.incidents().contains {
                $0["cause"] as? String == cause && $0["node"] as? Int == node && $0["state"] as? String == "closed"
            }
        }
    }

    /// Three nodes, each on a small file system of its own.
    private final class SmallDisks {
        let cluster: TestCluster
        private let mounted: [String]

        init(megabytes: Int = 48) throws {
            var mounted: [String] = []
            self.cluster = try TestCluster(environment: ["KINTSUGI_JOURNAL_SEGMENT_BYTES": "1mb"]) { directory in
                for node in 1...3 {
                    let path = "\(directory)/\(node)"
                    mkdir(path, 0o700)
                    guard mount("tmpfs", path, "tmpfs", 0, "size=\(megabytes)m") == 0 else {
                        throw Failure("\(path) cannot be mounted: \(String(cString: strerror(errno)))")
                    }
                    mounted.append(path)
                }
            }
            self.mounted = mounted
        }

        deinit {
            // First: nodes are found by their locks, which are on these disks.
            _ = try? Program.kintsugi("cluster", "stop", "--dir", self.cluster.path)
            for path in self.mounted { umount2(path, Int32(MNT_DETACH)) }
        }

        func fill(_ node: Int) {
            let fd = open(self.ballast(node), O_WRONLY | O_CREAT, 0o600)
            let block = [UInt8](repeating: 1, count: 4096)
            while Glibc.write(fd, block, block.count) == block.count {}
            close(fd)
        }

        func makeRoom(_ node: Int) { unlink(self.ballast(node)) }

        private func ballast(_ node: Int) -> String { "\(self.cluster.path)/\(node)/ballast" }
    }

    @Test("a full disk: leadership goes, the node serves on, and resumes when there is space", .needsMounts)
    func full() throws {
        let disks = try SmallDisks()
        let cluster = disks.cluster
        let leader = try cluster.leader()
        disks.fill(leader)
        var number = 0
        try eventually("node \(leader) notices") {
            number += 1
            #expect(try self.write(cluster, through: leader % 3 + 1, number) == "OK")
            // It is sick at once, and leads until its journal needs room.
            return try cluster.state(of: leader) == "sick" && cluster.leader(up: []) != leader
        }
        try self.checkService(cluster, sick: leader)
        for more in 0..<20 { #expect(try self.write(cluster, through: leader, number + more) == "OK") }
        disks.makeRoom(leader)
        try self.checkRecovery(cluster, of: leader, cause: "disk full")
        #expect(FileManager.default.fileExists(atPath: "\(cluster.path)/\(leader)/journal/reserve"))
    }

    @Test(
        "all disks full: reads go on through every node, writes are refused with the reason, until there is space",
        .needsMounts)
    func allFull() throws {
        let disks = try SmallDisks(megabytes: 192)
        let cluster = disks.cluster
        #expect(try Program.redisCLI(cluster.port(1), "set", "a", "1") == "OK")
        #expect(try Program.kintsugi("space", "create", "photos", "--kind", "files", "--dir", cluster.path).code == 0)
        let key = try Program.kintsugi("files", "env", "--json", "--dir", cluster.path).json()
        // More than goes into the log.
        for (name, size) in [("film", 300_000), ("series", 40 << 20)] {
            let path = "\(cluster.path)/\(name)"
            try Data(repeating: 7, count: size).write(to: URL(fileURLWithPath: path))
            let put = try Program.s3(key, cluster.port(1) + 300, "/photos/\(name)", "--upload-file", path)
            #expect(put.code == 0 && put.output == "", "\(put)")
        }
        for node in 1...3 { disks.fill(node) }
        var number = 0
        var last = ""
        try eventually("writes are refused") {
            number += 1
            last = try self.write(cluster, through: number % 3 + 1, number)
            return last != "OK"
        }
        #expect(last.hasPrefix("MISCONF"), "no outcome is open")
        for node in 1...3 {
            let began = Date()
            #expect(try Program.redisCLI(cluster.port(node), "get", "a") == "1", "through node \(node)")
            #expect(try self.write(cluster, through: node, 0).hasPrefix("MISCONF"), "through node \(node)")
            #expect(Date().timeIntervalSince(began) < 3, "at once")
            let size = try Program.s3(
                key, cluster.port(node) + 300, "/photos/film", "--output", "/dev/null", "--write-out",
                "%{size_download}")
            #expect(size.output == "300000", "through node \(node): \(size)")
        }
        // Nobody makes room beside the data: an object goes.
        let removed = try Program.s3(
            key, cluster.port(2) + 300, "/photos/series", "--request", "DELETE", "--write-out", "%{http_code}")
        #expect(removed.output == "204", "\(removed)")
        try eventually("writes are taken") { try self.write(cluster, through: 1, 0) == "OK" }
        #expect(try Program.redisCLI(cluster.port(2), "get", "a") == "1")
    }

    @Test("all disks full, and all nodes killed again and again: each time they serve reads", .needsMounts)
    func startsOnFullDisks() throws {
        let disks = try SmallDisks(megabytes: 192)
        let cluster = disks.cluster
        #expect(try Program.redisCLI(cluster.port(1), "set", "a", "1") == "OK")
        var number = 0
        for start in 1...4 {
            for node in 1...3 { disks.fill(node) }
            try eventually("writes are refused") {
                number += 1
                return try self.write(cluster, through: number % 3 + 1, number).hasPrefix("MISCONF")
            }
            for node in 1...3 { try cluster.kill(node) }
            try cluster.start()
            for node in 1...3 {
                #expect(try Program.redisCLI(cluster.port(node), "get", "a") == "1", "start \(start), node \(node)")
            }
        }
    }

    @Test("objects that fill all disks: the log goes on, and they can be removed", .needsMounts)
    func fullOfObjects() throws {
        let disks = try SmallDisks(megabytes: 192)
        let cluster = disks.cluster
        #expect(try Program.kintsugi("space", "create", "photos", "--kind", "files", "--dir", cluster.path).code == 0)
        let key = try Program.kintsugi("files", "env", "--json", "--dir", cluster.path).json()
        try Data(repeating: 7, count: 24 << 20).write(to: URL(fileURLWithPath: cluster.path + "/film"))
        var node = 1
        func request(_ name: String, _ arguments: String...) throws -> String {
            try Program.s3(
                key, cluster.port(node) + 300, "/photos/\(name)", arguments + ["--write-out", "%{http_code}"]
            ).output
        }
        var there = 0
        var last = ""
        while there < 20 {
            last = try request("\(there)", "--upload-file", cluster.path + "/film", "--output", "/dev/null")
            guard last == "200" else { break }
            there += 1
        }
        #expect(there >= 4 && last == "507", "\(there) objects, then \(last)")
        for number in 0..<20 { #expect(try self.write(cluster, through: 2, number) == "OK") }
        for node in 1...3 { #expect(try cluster.state(of: node) == "up") }
        #expect(try request("0", "--request", "DELETE") == "204")
        try eventually("there is room for another") {
            try request("new", "--upload-file", cluster.path + "/film", "--output", "/dev/null") == "200"
        }
        // Also what a node wrote in its last moment, and has said nothing more of.
        Glibc.kill(try #require(cluster.pids[1]), SIGKILL)
        node = 2
        #expect(try request("new", "--request", "DELETE") == "204")
        try eventually("there is room for one more") {
            try request("newer", "--upload-file", cluster.path + "/film", "--output", "/dev/null") == "200"
        }
    }

    @Test("writes that fail: as a full disk, and nothing is retried on the same pages", .needsCompiler)
    func failing() throws {
        let shim = try Shim()
        let cluster = try TestCluster(environment: shim.environment)
        let leader = try cluster.leader()
        try shim.set("eio \(cluster.path)/\(leader)/")
        _ = try Program.redisCLI(cluster.port(leader), "set", "a", "1")
        try eventually("node \(leader) notices") { try cluster.state(of: leader) == "sick" }
        try self.checkService(cluster, sick: leader)
        try shim.set("")
        try self.checkRecovery(cluster, of: leader, cause: "i/o error")
    }

    @Test(
        "a write that never returns: another leads, the node resumes when it does, and ends in time when it does not",
        .needsCompiler)
    func stuck() throws {
        let shim = try Shim()
        let cluster = try TestCluster(
            environment: shim.environment.merging(["KINTSUGI_SICK_AFTER": "500ms"]) { $1 })
        let first = try cluster.leader()
        try shim.set("hang \(cluster.path)/\(first)/")
        // One that is with the leader when its disk hangs may be answered by the others alone.
        _ = try Program.redisCLI(cluster.port(first % 3 + 1), "set", "a", "1")
        try eventually("node \(first) notices") { try cluster.state(of: first) == "sick" }
        try self.checkService(cluster, sick: first)
        try shim.set("")
        try eventually("node \(first) is up") { try cluster.state(of: first) == "up" }

        let second = try cluster.leader()
        try shim.set("hang \(cluster.path)/\(second)/")
        _ = try Program.redisCLI(cluster.port(second % 3 + 1), "set", "a", "2")
        try eventually("node \(second) notices") { try cluster.state(of: second) == "sick" }
        let pid = try #require(cluster.pids[second])
        try cluster.kill(second, signal: "TERM")
        try eventually("node \(second) has ended") {
            // A process that nobody has waited for yet has no command line.
            FileManager.default.contents(atPath: "/proc/\(pid)/cmdline")?.isEmpty ?? true
        }
        try shim.set("")
        try cluster.restart(second)
        try eventually("node \(second) is up") { try cluster.state(of: second) == "up" }
        for node in 1...3 { #expect(try Program.redisCLI(cluster.port(node), "get", "a") == "2") }
    }
}

/// Stands between the program and the system's calls for writing and syncing: those to files under a directory fail or
/// hang, as a control file says (`eio PREFIX`, `hang PREFIX`), for as long as it does.
private final class Shim {
    private let directory: TemporaryDirectory

    private static let source = #"""
        #define _GNU_SOURCE
        #include <dlfcn.h>
        #include <errno.h>
        #include <fcntl.h>
        #include <stdio.h>
        #include <stdlib.h>
        #include <string.h>
        #include <sys/types.h>
        #include <unistd.h>

        static int fault(int fd) {
          for (;;) {
            char text[600] = "", path[600] = "", link[64];
            const char *control = getenv("SICK_DISK_CONTROL");
            int file = control ? open(control, O_RDONLY | O_CLOEXEC) : -1;
            if (file < 0) return 0;
            ssize_t count = read(file, text, sizeof text - 1);
            close(file);
            char *prefix = count > 0 ? strchr(text, ' ') : NULL;
            if (!prefix) return 0;
            *prefix++ = 0;
            snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
            if (readlink(link, path, sizeof path - 1) <= 0 || strncmp(path, prefix, strlen(prefix)) != 0) return 0;
            if (strcmp(text, "eio") == 0) return EIO;
            if (strcmp(text, "hang") != 0) return 0;
            usleep(10000);
          }
        }

        #define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))
        #define REFUSE(fd) do { int code = fault(fd); if (code) { errno = code; return -1; } } while (0)

        int fdatasync(int fd) { REFUSE(fd); return NEXT(fdatasync)(fd); }
        int fsync(int fd) { REFUSE(fd); return NEXT(fsync)(fd); }
        ssize_t pwrite(int fd, const void *bytes, size_t count, off_t at) { REFUSE(fd); return NEXT(pwrite)(fd, bytes, count, at); }
        ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t at) { REFUSE(fd); return NEXT(pwrite64)(fd, bytes, count, at); }
        """#

    static let compiler = ["clang", "cc"].first { (try? Program.run($0, ["--version"]))?.code == 0 }

    init() throws {
        self.directory = try TemporaryDirectory()
        let (source, library) = (self.directory.path + "/shim.c", self.directory.path + "/shim.so")
        try Self.source.write(toFile: source, atomically: true, encoding: .utf8)
        let made = try Program.run(
            try #require(Self.compiler), ["-shared", "-fPIC", "-O1", "-o", library, source, "-ldl"])
        try #require(made.code == 0, "\(made)")
        try self.set("")
    }

    var environment: [String: String] {
        [
            "LD_PRELOAD": self.directory.path + "/shim.so",
            "SICK_DISK_CONTROL": self.directory.path + "/control",
        ]
    }

    /// In one step, for the readers.
    func set(_ text: String) throws {
        try text.write(toFile: self.directory.path + "/control", atomically: true, encoding: .utf8)
    }
}
