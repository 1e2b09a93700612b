import AdminAPI
import BackupFormat
import Terminal

extension BackupCommand {
    /// One backup, as the commands print it.
    struct Summary: Encodable {
        var id: String
        /// complete, unfinished, corrupt or removed.
        var state: String
        var scheduled: Bool?
        var started: UInt32?
        var spaces: [String]?
        var users: Int?
        var bytes: Int?
        var new_bytes: Int?
        var warnings: [String]?
    }
}

extension BackupCommand.Summary {
    init(_ manifest: Manifest) {
        self.init(
            id: manifest.id, state: "complete", started: manifest.started,
            spaces: manifest.spaces.map(\.definition.name),
            users: manifest.users?.users ?? 0, bytes: manifest.bytes, new_bytes: manifest.newBytes)
    }

    var text: String {
        func counted(_ count: Int?, _ noun: String) -> String { "\(count ?? 0) \(noun)\(count == 1 ? "" : "s")" }
        let contents = [counted(self.spaces?.count, "space"), counted(self.users, "user"), size(self.bytes ?? 0)]
        return "\(self.id) of \(localDate(Int(self.started ?? 0))): \(contents.joined(separator: ", "))"
    }

    var line: String {
        let start = self.id.padded(to: 17) + (self.scheduled == true ? "schedule" : "hand").padded(to: 10)
        guard let started, let spaces, let bytes, let new_bytes else { return start + self.state }
        let sizes = [bytes, new_bytes].map { size($0).leftPadded(to: 11) }.joined()
        return "\(start)\(localDate(Int(started)))\("\(spaces.count)".leftPadded(to: 8))\(sizes)"
    }
}
