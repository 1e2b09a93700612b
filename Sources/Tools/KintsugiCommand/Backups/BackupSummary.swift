import AdminAPI
import BackupFormat
import ByteText
import Terminal

extension BackupCommand {
    /// One backup, as the commands print it.
    struct Summary: Encodable {
        struct Failure: Encodable {
            var code: Int
            var message: String
        }

        /// A space that was not saved, or the objects that its copy lacks.
        struct Gap: Encodable {
            var space: String
            var reason: String?
            var objects: [String]?
        }

        var id: String
        /// complete, incomplete, unfinished, corrupt or removed.
        var state: String
        var scheduled: Bool?
        var started: UInt32?
        var spaces: [String]?
        var users: Int?
        var bytes: Int?
        var new_bytes: Int?
        var warnings: [String]?
        var cluster: String?
        var history: String?
        var missing: [Gap]?
        var excluded: [String]?
        /// The spaces that are not of its moment. Missing for a base, and for a backup of an earlier release.
        var other_moment: [String]?
        /// It holds the bases of a continuous archive.
        var base: Bool?
        /// Of a restore from an archive.
        var as_of: [SpaceMoment]?
        /// As every failed command has it.
        var error: Failure?
    }
}

extension BackupCommand.Summary {
    init(_ manifest: Manifest) {
        self.init(
            id: manifest.id, state: manifest.gaps.isEmpty ? "complete" : "incomplete", started: manifest.started,
            spaces: manifest.spaceNames,
            users: manifest.users?.users ?? 0, bytes: manifest.bytes, new_bytes: manifest.newBytes)
        self.cluster = manifest.cluster
        self.excluded = manifest.excluded
        self.other_moment = manifest.apart
        self.base = manifest.bases == nil ? nil : true
        guard !manifest.gaps.isEmpty else { return }
        self.missing =
            (manifest.missing ?? []).map { Gap(space: $0.name, reason: $0.reason) }
            + manifest.spaces.filter { !$0.isWhole }.map { Gap(space: $0.definition.name, objects: $0.omitted) }
    }

    init(_ name: BackupName, in repository: Repository) throws {
        if name.isFinished, let manifest = try repository.intactManifest(of: name) {
            self.init(manifest)
            self.cluster = manifest.clusterLabel(as: name)
            self.history = manifest.history(as: name)?.description
        } else {
            self.init(id: "\(name.id)", state: name.isFinished ? "corrupt" : "unfinished")
        }
        self.scheduled = name.series != BackupName.manualSeries
    }

    static let heading = "id               made by   started              spaces       size        new  history"

    var text: String {
        func counted(_ count: Int?, _ noun: String) -> String { "\(count ?? 0) \(noun)\(count == 1 ? "" : "s")" }
        let contents = [counted(self.spaces?.count, "space"), counted(self.users, "user"), size(self.bytes ?? 0)]
        return "\(self.id) of \(localDate(Int(self.started ?? 0))): \(contents.joined(separator: ", "))"
    }

    var line: String {
        let start = self.id.padded(to: 17) + (self.scheduled == true ? "schedule" : "hand").padded(to: 10)
        guard let started, let spaces, let bytes, let new_bytes else { return start + self.state }
        let sizes = [bytes, new_bytes].map { size($0).leftPadded(to: 11) }.joined()
        return "\(start)\(localDate(Int(started)))\("\(spaces.count)".leftPadded(to: 8))\(sizes)  \(self.remarks)"
    }

    private var remarks: String {
        var remarks = [self.history ?? "unknown"]
        if self.base == true { remarks.append("base") }
        if let missing { remarks.append("INCOMPLETE: \(missing.map(\.space).joined(separator: ", "))") }
        if let apart = self.other_moment, !apart.isEmpty {
            remarks.append("of another moment: \(apart.joined(separator: ", "))")
        }
        if let excluded { remarks.append("without \(excluded.joined(separator: ", "))") }
        return remarks.joined(separator: "  ").escapedForTerminal()
    }
}
