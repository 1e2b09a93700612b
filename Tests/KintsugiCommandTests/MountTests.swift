import Eventually
import Foundation
import Glibc
import Testing

/// A container may have the device, and not the right.
private let mayMount =
    geteuid() == 0 && access("/dev/fuse", R_OK | W_OK) == 0
    && (try? Program.run("unshare", ["--mount", "true"], seconds: 10))?.code == 0

/// `kintsugi mount` on this machine's kernel.
@Suite(.serialized, .enabled(if: mayMount, "no /dev/fuse here, or not root: nothing can be mounted"))
struct MountTests {
    /// A space that is mounted for one test. Whatever becomes of that, nothing stays mounted.
    private final class Mounted {
        let cluster: TestCluster
        let path: String
        let log: String
        let options: [String]

        init(_ cluster: TestCluster, name: String = "m", space: String = "photos", options: [String] = []) throws {
            self.cluster = cluster
            self.path = cluster.path + "/" + name
            self.log = cluster.path + "/\(name).log"
            self.options = [space, self.path, "--dir", cluster.path, "--log", self.log] + options
            try FileManager.default.createDirectory(atPath: self.path, withIntermediateDirectories: true)
            let mounted = try self.mount()
            try #require(mounted.code == 0, "\(mounted)")
        }

        deinit {
            umount2(self.path, Int32(MNT_DETACH))
            if let pid = self.pid { kill(pid, SIGKILL) }
        }

        /// With the rights that it needs: all else is run without.
        func mount() throws -> Outcome { try Program.run("/usr/bin/env", [Program.kintsugi, "mount"] + self.options) }

        /// Of the process in the background.
        var pid: Int32? {
            let all = (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []
            return all.compactMap { Int32($0) }.first { pid in
                let command = FileManager.default.contents(atPath: "/proc/\(pid)/cmdline") ?? Data()
                let words = String(decoding: command, as: UTF8.self).split(separator: "\0")
                return words.contains("mount") && words.contains(Substring(self.path)) && words.last == "--foreground"
            }
        }

        /// In the mounted directory; its output, without a failure.
        @discardableResult
        func shell(_ script: String, seconds: Double = 150, _ location: SourceLocation = #_sourceLocation) throws
            -> String
        {
            let outcome = try Program.run("/bin/bash", ["-ec", "cd \(self.path)\n" + script], seconds: seconds)
            let log = (try? String(contentsOfFile: self.log, encoding: .utf8)) ?? ""
            #expect(outcome.code == 0, "\(outcome) \(log)", sourceLocation: location)
            return outcome.output
        }
    }

    private static func cluster() throws -> TestCluster {
        let cluster = try TestCluster()
        #expect(try Program.kintsugi("space", "create", "photos", "--kind", "files", "--dir", cluster.path).code == 0)
        return cluster
    }

    private func s3(_ cluster: TestCluster, _ node: Int, _ path: String, _ arguments: String...) throws -> String {
        let root = try Program.kintsugi("files", "env", "--json", "--dir", cluster.path).json()
        return try Program.s3(root, cluster.port(node) + 300, path, arguments).output
    }

    /// The same done to a file of the system's and to one of the space, also by way of memory: they stay the same.
    private static let twins = """
        import mmap, os, random, sys
        random.seed(1)
        files = [os.open(name, os.O_RDWR | os.O_CREAT) for name in sys.argv[1:]]
        size = 0
        for step in range(400):
            kind, at, length = random.randrange(8), random.randrange(300000), random.randrange(1, 40000)
            data = random.randbytes(length)
            if kind < 3:
                for file in files: os.pwrite(file, data, at)
                size = max(size, at + length)
            elif kind == 3:
                size = at
                for file in files: os.ftruncate(file, size)
            elif kind == 4 and at + length <= size:
                for file in files:
                    with mmap.mmap(file, size) as memory: memory[at:at + length] = data
            elif kind == 5:
                for file in files: os.fsync(file)
            elif kind == 6:
                for file in files: os.close(file)
                files = [os.open(name, os.O_RDWR) for name in sys.argv[1:]]
            one, other = [os.pread(file, length, at) for file in files]
            assert one == other, (step, kind, at, length, size)
            assert [os.fstat(file).st_size for file in files] == [size, size], (step, size)
        """

    @Test("programs find an ordinary directory, and S3 the same files")
    func programs() throws {
        let cluster = try Self.cluster()
        #expect(try self.s3(cluster, 2, "/photos/2026/note", "--upload-file", "/etc/passwd") == "")
        let mounted = try Mounted(cluster)
        try mounted.shell("cmp 2026/note /etc/passwd; test $(find . -type f | wc -l) = 1")
        #expect(try mounted.shell("echo one > a; echo two >> a; cat a") == "one\ntwo\n")
        #expect(try self.s3(cluster, 3, "/photos/a") == "one\ntwo\n")
        // What an editor does: a new file takes the name of the old one, which somebody still reads.
        #expect(try mounted.shell("exec 5< a; echo new > a.tmp; mv a.tmp a; cat <&5; cat a") == "one\ntwo\nnew\n")
        try mounted.shell(
            """
            mkdir -p d/e; head -c 9000000 /dev/urandom > d/e/large; cp -p d/e/large d/copy; cmp d/e/large d/copy
            chmod 751 d/copy; touch -d '2001-02-03 04:05:06.5 UTC' d/copy; ln -s copy d/link; cmp d/link d/e/large
            test "$(stat -c '%a %.1Y' d/copy)" = '751 981173106.5'
            tar --format=posix -cf - d | (mkdir t; cd t; tar xpf -); diff -r d t/d; test "$(stat -c '%a %.1Y' t/d/copy)" = '751 981173106.5'
            printf x | dd of=d/copy bs=1 seek=5000000 conv=notrunc status=none; truncate -s 8000000 d/copy
            test $(cmp -l <(head -c 8000000 d/e/large) d/copy | wc -l) -le 1; mv d/e d/f; cmp d/f/large t/d/e/large
            ! rmdir d; rm -r t d; test "$(ls)" = "$(printf '2026\\na')"
            """)
        #expect(
            try mounted.shell(
                """
                sqlite3 db 'create table a(x); insert into a values(1),(2); pragma integrity_check; select sum(x) from a'
                git init -q --template= r; cd r; echo 1 > f; git add f
                git -c user.email=a@b -c user.name=a commit -qm one; git fsck; git status --short
                """) == "ok\n3\n")
        try mounted.shell("\(Program.python) - ../twin here <<'END'\n\(Self.twins)\nEND")
        #expect(try Program.run("umount", [mounted.path]).code == 0)
        let reader = try Mounted(cluster, name: "r", options: ["--read-only"])
        try reader.shell("! touch b; test -f r/f; ! rm a")
    }

    @Test("two mounts share a counter under flock, and a SQLite file")
    func locks() throws {
        let cluster = try Self.cluster()
        let (one, other) = (try Mounted(cluster), try Mounted(cluster, name: "n"))
        let script = """
            import fcntl, os, sqlite3
            counter, database = os.open("counter", os.O_RDWR), sqlite3.connect("db", timeout=120)
            for _ in range(20):
                fcntl.flock(counter, fcntl.LOCK_EX)
                os.pwrite(counter, os.pread(counter, 99, 0) + b"x", 0)
                fcntl.flock(counter, fcntl.LOCK_UN)
                with database: database.execute("insert into t select count(*), randomblob(3000) from t")
            """
        try script.write(toFile: cluster.path + "/count.py", atomically: true, encoding: .utf8)
        try one.shell(
            """
            touch counter; sqlite3 db 'create table t(n unique, b)'
            \(Program.python) ../count.py & cd ../n; \(Program.python) ../count.py; wait $!
            flock counter sh -c '! flock --wait 0.2 ../m/counter true'
            """)
        #expect(
            try other.shell("sqlite3 db 'pragma integrity_check; select count(*) from t'; wc -c < counter")
                == "ok\n40\n40\n")
    }

    @Test("links, holes, times and extended attributes survive a copy, a snapshot and a backup")
    func faithfulCopies() throws {
        let (cluster, fresh) = (try Self.cluster(), try TestCluster())
        let mounted = try Mounted(cluster)
        let describe = """
            find t -printf '%p %M %n %T@\\n' | sort; cksum t/a t/sparse; test t/a -ef t/d/b; test $(stat -c %b t/sparse) -lt 99
            \(Program.python) -c 'import os; print(os.getxattr("t/d/b", "user.k"), os.getxattr("t/d", "user.k"))'
            """
        let original = try mounted.shell(
            """
            mkdir -p o/t/d; cd o; echo one > t/a; ln t/a t/d/b; ln -s a t/s; mkfifo t/p; truncate -s 5M t/sparse
            \(Program.python) -c 'import os; [os.setxattr(path, "user.k", b"v") for path in ("t/a", "t/d")]'
            cp -a t ..; \(describe)
            """)
        #expect(try mounted.shell(describe) == original)
        let backups = cluster.path + "/backups"
        #expect(try Program.kintsugi("files", "snapshot", "photos", "then", "--dir", cluster.path).code == 0)
        #expect(try Program.kintsugi("backup", "create", backups, "--dir", cluster.path).code == 0)
        try mounted.shell("echo two >> t/a; rm t/a")
        let snapshot = try Mounted(cluster, name: "s", space: "photos_then")
        #expect(try snapshot.shell(describe) == original)
        #expect(try Program.kintsugi("backup", "restore", backups, "--dir", fresh.path).code == 0)
        let restored = try Mounted(fresh)
        #expect(try restored.shell("cd o; " + describe) == original)
        try restored.shell("echo three > t/a")
        #expect(try self.s3(fresh, 1, "/photos/t/d/b") == "three\n")
    }

    @Test("a mount goes on when its node is killed, and what it acknowledged is there")
    func faults() throws {
        let cluster = try Self.cluster()
        let (one, other) = (try Mounted(cluster), try Mounted(cluster, name: "n"))
        // Each file is closed before it is counted.
        let copying = Program.inBackground(
            "/bin/bash",
            [
                "-ec",
                "cd \(one.path); head -c 20000000 /dev/urandom > ../film; for i in $(seq 40); do echo $i > f$i; done; cp ../film film; ls | wc -l",
            ])
        try eventually("the first file") { FileManager.default.fileExists(atPath: one.path + "/f1") }
        try cluster.kill(1)
        let copied = copying()
        #expect(copied?.code == 0 && copied?.output == "41\n", "\(String(describing: copied))")
        try other.shell("cmp film ../film; test \"$(cat $(seq -f f%g 40))\" = \"$(seq 40)\"")
        try cluster.restart(1)
    }

    @Test("requests that a frozen node held do not take effect when it wakes")
    func frozen() throws {
        let cluster = try Self.cluster()
        let mounted = try Mounted(cluster)
        // A mount begins with node 1. The requests are sent while it is frozen, on connections that were open before.
        let script = """
            import os, signal
            file = os.open("f", os.O_CREAT | os.O_RDWR)
            os.kill(\(try #require(cluster.pids[1])), signal.SIGSTOP)
            for text in b"old", b"new":
                os.ftruncate(file, 0); os.pwrite(file, text, 0); os.fsync(file)
            os.close(file)
            os.unlink("f")
            os.close(os.open("f", os.O_CREAT | os.O_RDWR))
            """
        try mounted.shell("\(Program.python) - <<'END'\n\(script)\nEND")
        try cluster.kill(1, signal: "CONT")
        _ = try cluster.leader()
        // This write enters the log behind whatever node 1 held.
        #expect(try self.s3(cluster, 1, "/photos/marker", "--upload-file", "/etc/passwd") == "")
        #expect(try self.s3(cluster, 2, "/photos/f") == "")
    }

    @Test("while no node is there programs wait, then hear of an error; a mount whose process died is replaced")
    func away() throws {
        let cluster = try Self.cluster()
        let mounted = try Mounted(cluster, options: ["--wait", "2"])
        let patient = try Mounted(cluster, name: "p", options: ["--wait", "600"])
        try mounted.shell("echo x > a")
        for node in 1...3 { try cluster.kill(node, signal: "STOP") }
        let failed = try Program.run("/bin/bash", ["-c", "cat \(mounted.path)/a"], seconds: 30)
        #expect(failed.code != 0 && failed.errors.contains("Input/output error"), "\(failed)")
        // Who is told to end does not wait for the nodes.
        let ended = try Program.run("timeout", ["-s", "KILL", "1", "cat", patient.path + "/a"], seconds: 20)
        #expect(ended.code != 0, "\(ended)")
        for node in 1...3 { try cluster.kill(node, signal: "CONT") }
        #expect(try mounted.shell("cat a") == "x\n")
        let again = try mounted.mount()
        #expect(again.code == 1 && again.errors.contains("has a space mounted already"), "\(again)")
        let pid = try #require(mounted.pid)
        kill(pid, SIGKILL)
        try until("the mount to die") { mounted.pid == nil }
        #expect(try Program.run("ls", [mounted.path]).errors.contains("not connected"))
        let anew = try mounted.mount()
        #expect(anew.code == 0, "\(anew)")
        #expect(try mounted.shell("cat a") == "x\n")
        // In order: what is open is written first.
        try mounted.shell("exec 5> b; echo y >&5; kill -TERM \(try #require(mounted.pid)); sleep 0.5; exec 5>&-")
        try until("the mount to end") { mounted.pid == nil }
        #expect(try self.s3(cluster, 1, "/photos/b") == "y\n")
        #expect(try Program.run("ls", [mounted.path]).output == "", "unmounted")
        let none = try Program.run(
            "/usr/bin/env", [Program.kintsugi, "mount", "none", mounted.path, "--dir", cluster.path])
        #expect(none.code == 1 && none.errors.contains("'none' is not a space of files"), "\(none)")
    }
}
