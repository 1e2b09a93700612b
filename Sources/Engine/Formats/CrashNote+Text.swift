package import Replication

/// Lines of the form `field: value` up to a checksum, and then the backtrace (docs/internals/journal-format.md).
extension CrashNote {
    private static let title = "kintsugi has crashed"

    /// The lines that are known before the crash.
    package static func head(build: String, run: RunMark) -> String {
        "\(Self.title)\nrelease: \(build)\nrun: \(run.run) \(run.token)\n"
    }

    /// The whole note of a run that is killed in this command.
    package static func text(ifKilledIn command: ReplayedCommand, at time: WallTime, head: String) -> String {
        let key = command.key
        let fields = """
            \(head)time: \(time.nanoseconds)
            cause: killed
            work: command
            name: \(command.name)
            space: \(command.space)
            index: \(command.index)
            command: \(command.group.rawValue) \(key.origin.rawValue) \(key.run) \(key.sequence)

            """
        return "\(fields)checksum: \(Fingerprint(of: fields.utf8).hash)\n"
    }

    /// - Parameter path: within the data directory.
    package init(_ bytes: [UInt8], at path: String) throws(MalformedBytes) {
        let lines = bytes.split(separator: UInt8(ascii: "\n"))
        func values(_ field: String, in lines: ArraySlice<ArraySlice<UInt8>>) -> [String] {
            let start = "\(field): ".utf8
            return lines.filter { $0.starts(with: start) }.map {
                String(decoding: $0.dropFirst(start.count), as: UTF8.self)
            }
        }
        guard let end = lines.firstIndex(where: { $0.starts(with: "checksum: ".utf8) }),
            values("checksum", in: lines[end...end]) == ["\(Fingerprint(of: bytes[..<lines[end].startIndex]).hash)"]
        else { throw MalformedBytes("a crash note is cut short or corrupt") }

        func text(_ field: String) -> String? { values(field, in: lines[..<end]).first }
        func numbers(_ field: String, _ count: Int) -> [[UInt64]] {
            let rows = values(field, in: lines[..<end]).map { $0.split(separator: " ").compactMap { UInt64($0) } }
            return rows.filter { $0.count == count }
        }
        guard let build = text("release"), let run = numbers("run", 2).first, let time = numbers("time", 1).first
        else { throw MalformedBytes("a crash note lacks its release, run or time") }
        self.init(build: build, run: RunMark(run: run[0], token: run[1]), time: WallTime(nanoseconds: time[0]))

        func fingerprint(_ field: String) -> Fingerprint? {
            numbers(field, 2).first.map { Fingerprint(length: $0[0], hash: $0[1]) }
        }
        self.request = fingerprint("fingerprint")
        self.clientRequest = fingerprint("client fingerprint")
        if let row = numbers("command", 4).first, let origin = UInt32(exactly: row[1]) {
            let key = CommandKey(origin: NodeID(origin), run: row[2], sequence: row[3])
            self.command = (GroupID(rawValue: row[0]), key)
        }
        for row in numbers("reach", 5) {
            let point = LogPoint(LogPosition(term: row[1], index: row[2]), offset: UInt32(clamping: row[3]))
            self.reaches[GroupID(rawValue: row[0])] = Reach(point, rosterVersion: row[4])
        }
        let ending: String
        switch text("cause") {
        case "memory":
            self.cause = .failedAllocation
            ending = "ran out of memory"
        case "killed":
            self.cause = .killed
            ending = "was killed"
        default:
            ending = "took SIG" + (text("signal") ?? "")
        }
        let phrases: KeyValuePairs = [
            "work": " in the ", "name": " ", "user": " of user ", "space": " in space ",
            "index": " at entry ",
        ]
        let cause = ending + phrases.compactMap { field, phrase in text(field).map { phrase + $0 } }.joined()
        self.summary = [cause, "left the note \(path)"].map { String(decoding: $0.utf8.prefix(180), as: UTF8.self) }
    }
}
