import Glibc
import Platform
import Testing

@Suite struct SubprocessTests {
    private let dependent = Subprocess.Tie.dependent(user: 65534, group: 65534)

    private func succeeds(_ script: String, _ tie: Subprocess.Tie) throws -> Bool {
        try Subprocess(["/bin/sh", "-c", script], tie: tie).wait() == 0
    }

    private func underEachTie(_ script: String) throws -> [Bool] {
        try [.attached, .ownGroup, .detached, self.dependent].map { try self.succeeds(script, $0) }
    }

    @Test func theTieSaysWhatIsShared() throws {
        let stat = "read -r _ _ _ _ group session _ < /proc/self/stat"
        #expect(try self.underEachTie("\(stat); [ $group = $$ ]") == [false, true, true, true])
        #expect(try self.underEachTie("\(stat); [ $session = $$ ]") == [false, false, true, true])
        #expect(try self.underEachTie("[ $(id -u) = \(geteuid()) ]") == [true, true, true, geteuid() != 0])
        let inheritable = fcntl(2, F_DUPFD, 100)
        defer { close(inheritable) }
        #expect(try self.underEachTie("[ -L /proc/self/fd/\(inheritable) ]") == [true, true, false, false])
        let before = signal(SIGUSR2, SIG_IGN)
        defer { signal(SIGUSR2, before) }
        #expect(try self.underEachTie("kill -USR2 $$") == [true, true, true, false])
    }

    @Test func itGetsItsDescriptorsAndEnvironment() throws {
        let file = try Files.unnamed(in: "/tmp")
        defer { close(file) }
        let child = try Subprocess(
            ["sh", "-c", "echo $A$HOME >&3; exit 7"], environment: ["A=a"], descriptors: [nil, nil, nil, file])
        child.wait()
        #expect(child.exitCode == 7)
        #expect(try Files.read(file, at: 0, count: 9, path: "") == Array("a\n".utf8))
    }

    @Test func aMissingProgramIsReported() throws {
        let error = #expect(throws: FileError.self) { try Subprocess(["/missing"]) }
        #expect(error?.code == ENOENT)
        #expect(try Subprocess(["/missing"], tie: self.dependent).wait() == 127 << 8)
    }

    @Test func aDependentEndsWithItsThread() {
        nonisolated(unsafe) var child: Subprocess?
        let thread = JoinableThread()
        thread.start(name: "parent") { child = try? Subprocess(["/bin/sleep", "60"], tie: self.dependent) }
        thread.join()
        #expect(child.map { $0.wait() & 0x7f } == SIGQUIT)
    }
}
