import Formats
import Replication
import Testing

struct CrashNoteTests {
    private static let fields =
        CrashNote.head(build: "0.9.0", run: RunMark(run: 3, token: 4))
        + "time: 5\nsignal: ILL\nwork: command\nname: set\nindex: 9\ncommand: 6 1 7 8\nreach: 6 2 9 10 0\n"
    private static let sealed = Array("\(fields)checksum: \(Fingerprint(of: fields.utf8).hash)".utf8)

    @Test func whatFollowsTheChecksumProvesNothing() throws {
        let note = try CrashNote(Self.sealed + Array("\nreach: 6 0 0 0 0\n\0\0".utf8), at: "note")
        #expect(note.command?.key == CommandKey(origin: NodeID(1), run: 7, sequence: 8))
        let reach = Reach(LogPoint(LogPosition(term: 2, index: 9), offset: 10), rosterVersion: 0)
        #expect(note.reaches == [GroupID(rawValue: 6): reach])
        #expect(note.summary.first == "took SIGILL in the command set at entry 9")
    }

    @Test func theRecordOfAReplayedCommandIsANoteThatProvesNothing() throws {
        let key = CommandKey(origin: NodeID(1), run: 7, sequence: 8)
        let command = ReplayedCommand(key, named: "eval", at: 9, in: GroupID(rawValue: 6), space: "jobs")
        let head = CrashNote.head(build: "0.10.0", run: RunMark(run: 3, token: 4))
        let text = CrashNote.text(ifKilledIn: command, at: WallTime(nanoseconds: 5), head: head)
        let note = try CrashNote(Array(text.utf8), at: "note")
        #expect(note.cause == .killed && note.reaches.isEmpty && note.request == nil)
        #expect(note.command?.key == key && note.command?.group == command.group)
        #expect(note.summary.first == "was killed in the command eval in space jobs at entry 9")
    }

    @Test func aNoteThatIsCutShortOrChangedIsRefused() {
        for at in Self.sealed.indices {
            var changed = Self.sealed
            changed[at] ^= 1
            #expect(throws: MalformedBytes.self) { try CrashNote(changed, at: "") }
            #expect(throws: MalformedBytes.self) { try CrashNote(Array(Self.sealed[..<at]), at: "") }
        }
    }
}
