import AdminAPI
import ArgumentParser
import Terminal

struct FilesSnapshotCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot",
        abstract: "Create, list or drop snapshots of a space.",
        discussion: """
            A snapshot is instant, and uses disk space only for later changes. It appears on every node as the \
            read-only bucket `SPACE_NAME`. Copying a file back uses no extra space.
              kintsugi files snapshot photos before-cleanup --dir /tmp/k
              aws s3 cp s3://photos_before-cleanup/film.mkv s3://photos/
              kintsugi files snapshot photos --dir /tmp/k
              kintsugi files snapshot photos before-cleanup --drop --dir /tmp/k
            """)
    @Argument(help: "The space.") var space: String
    @Argument(help: "The snapshot's name: A-Z a-z 0-9 . - _. Without it all are listed.") var name: String?
    @Flag(help: "Delete the snapshot.") var drop = false
    @OptionGroup var target: Target

    func run() throws {
        guard let name = self.name else {
            guard !self.drop else { throw CommandFailure.usage("--drop needs the snapshot's name.") }
            return try self.target.show(.files(.listSnapshots(space: self.space))) { (reply: FilesSnapshotList) in
                reply.snapshots.isEmpty
                    ? "No snapshots of \(self.space)."
                    : reply.snapshots.map {
                        "\($0.label)  \($0.taken)  \($0.files) files  \(size($0.bytes))  \(size($0.own_bytes)) in it alone"
                    }.joined(separator: "\n")
            }
        }
        let request: FilesRequest =
            self.drop ? .dropSnapshot(space: self.space, label: name) : .takeSnapshot(space: self.space, label: name)
        try self.target.show(.files(request)) { (snapshot: FilesSnapshotInfo) in
            self.drop
                ? "\(name) is dropped"
                : "s3://\(snapshot.bucket) has \(snapshot.files) files, \(size(snapshot.bytes)), as they are now"
        }
    }
}
