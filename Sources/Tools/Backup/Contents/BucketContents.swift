import AdminAPI
import BackupFormat
import Client
import Files
import Platform
import Replication

/// A bucket, as records: the number of its snapshot; the name and value of each setting; an empty record; each `RestoredEntry`,
/// followed by its contents; an empty record; `RepeatedRecords`. `BucketRestorer` restores it.
struct BucketContents: SpaceContents {
    private static let labelPrefix = "kintsugi-backup."
    private static let abandonedAfter: UInt64 = 24 * 3600 * 1_000_000_000

    let cluster: ClusterClient
    let name: String

    private func key() throws -> FilesEnvironment {
        try self.cluster.ask(.files(.environment), for: FilesEnvironment.self)
    }

    static func newLabel(in series: String) -> String {
        "\(Self.labelPrefix)\(series).\(UInt32.random(in: 0 ... .max))"
    }

    func save(to writer: SpaceWriter, series: String) throws {
        try self.save(to: writer, series: series, pinnedAs: nil)
    }

    func dropSnapshot(_ label: String) {
        _ = try? BucketClient(self.name, key: self.key(), in: self.cluster).call(.send(.dropSnapshot(label: label)))
    }

    /// - Parameter pinned: the snapshot of the backup's moment. Without one it takes its own. It drops either.
    func save(to writer: SpaceWriter, series: String, pinnedAs pinned: String?) throws {
        let key = try self.key()
        let bucket = try BucketClient(self.name, key: key, in: self.cluster)
        let label = pinned ?? Self.newLabel(in: series)
        // Also after the backup was cancelled.
        defer { _ = try? Impatience.after(seconds: 3) { try bucket.call(.send(.dropSnapshot(label: label))) } }
        try Self.dropAbandonedSnapshots(of: bucket, series: series, besides: label)
        let request: MountRequest = pinned == nil ? .send(.snapshot(label: label)) : .ask(.snapshots(label: label))
        guard case .snapshots(let taken) = try bucket.call(request),
            case .settings(let settings) = try bucket.call(.ask(.settings(prefix: [])))
        else { throw BucketClient.unexpectedReply }
        guard let snapshot = taken.first else { throw ClientError(description: "its snapshot is gone") }
        // One reply holds at most 10,000 of the bucket's keys and other settings, so a full reply may lack some. The
        // backup fails instead of losing them.
        guard settings.count < 10_000 else { throw BackupError("the bucket has too many keys: drop some") }
        try writer.write(record: Array("\(snapshot.number)".utf8))
        // What nodes say of their volumes is no property of the bucket.
        let saved = settings.filter { !$0.name.starts(with: VolumeDeclaration.settingPrefix) }
        for record in saved.flatMap({ [$0.name, $0.value] }) + [[]] { try writer.write(record: record) }
        try writer.cut()
        var saver = try BucketSaver(BucketClient("\(self.name)_\(label)", key: key, in: self.cluster), to: writer)
        try saver.saveTree()
        try writer.write(record: [])
        try writer.repeatRecords()
    }

    /// Those of backups that were killed. If such a backup still runs, it fails.
    private static func dropAbandonedSnapshots(of bucket: BucketClient, series: String, besides own: String) throws {
        guard case .snapshots(let all) = try bucket.call(.ask(.snapshots(label: ""))) else {
            throw BucketClient.unexpectedReply
        }
        for snapshot in all where snapshot.label.hasPrefix(Self.labelPrefix) && snapshot.label != own {
            let isSuperseded = series != BackupName.manualSeries && snapshot.label.hasPrefix(Self.labelPrefix + series)
            guard isSuperseded || snapshot.taken.nanoseconds + Self.abandonedAfter < realTime() else { continue }
            _ = try? bucket.call(.send(.dropSnapshot(label: snapshot.label)))
        }
    }
}
