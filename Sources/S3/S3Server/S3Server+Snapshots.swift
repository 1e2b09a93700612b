import AdminAPI
import Chunks
import Files
import Replication

/// The administration of snapshots of files.
extension S3Server {
    static func snapshots(of name: String, _ node: FilesClient) async throws -> FilesSnapshotList {
        let space = try await Self.space(name, node)
        guard case .snapshots(let snapshots) = try await node.ask(.snapshots(label: ""), in: space.group) else {
            throw S3Error.internalError
        }
        let kept = try await Self.kept(in: space, node)
        let rows = snapshots.map { Self.info($0, of: name, ownBytes: kept.alone[$0.number] ?? 0) }
        return FilesSnapshotList(space: name, kept_bytes: Int(clamping: kept.bytes), snapshots: rows)
    }

    static func takeSnapshot(of name: String, _ label: String, _ node: FilesClient) async throws -> FilesSnapshotInfo {
        let space = try await Self.space(name, node)
        do {
            guard case .snapshots(let taken) = try await node.send(.snapshot(label: label), to: space.group) else {
                throw S3Error.internalError
            }
            return Self.info(taken[0], of: name, ownBytes: 0)
        } catch FilesFailure.refused(.malformed) {
            throw SpaceRefusal(.refused, "a snapshot's name has 1 to 100 of A-Z a-z 0-9 . - _")
        } catch FilesFailure.refused(.snapshotExists) {
            throw SpaceRefusal(
                .refused, "there is a snapshot '\(label)' of '\(name)' already: pick another name, or drop it")
        } catch FilesFailure.refused(.tooManySnapshots) {
            throw SpaceRefusal(.refused, "'\(name)' has 1,000 snapshots, which is the most: drop one first")
        }
    }

    static func dropSnapshot(of name: String, _ label: String, _ node: FilesClient) async throws -> FilesSnapshotInfo {
        let space = try await Self.space(name, node)
        do {
            guard case .snapshots(let dropped) = try await node.send(.dropSnapshot(label: label), to: space.group)
            else { throw S3Error.internalError }
            return Self.info(dropped[0], of: name, ownBytes: 0)
        } catch FilesFailure.refused(.noSuchSnapshot) {
            throw SpaceRefusal(.refused, "there is no snapshot '\(label)' of '\(name)'")
        }
    }

    /// What only snapshots hold; by number, what one alone does.
    static func kept(in space: FilesSpace, _ node: FilesClient) async throws -> (bytes: UInt64, alone: [UInt64: UInt64])
    {
        var (bytes, alone, position) = (UInt64(0), [UInt64: UInt64](), [UInt8]?.some([]))
        while let after = position {
            guard case .kept(let page) = try await node.ask(.kept(after: after, limit: 1000), in: space.group) else {
                throw S3Error.internalError
            }
            bytes += page.bytes
            alone.merge(page.alone) { $0 + $1 }
            position = page.next
        }
        return (bytes, alone)
    }

    private static func info(_ snapshot: SnapshotDescription, of space: String, ownBytes: UInt64) -> FilesSnapshotInfo {
        FilesSnapshotInfo(
            label: snapshot.label, bucket: "\(space)_\(snapshot.label)", taken: Timestamp(snapshot.taken).iso,
            files: Int(clamping: snapshot.files), bytes: Int(clamping: snapshot.bytes),
            own_bytes: Int(clamping: ownBytes))
    }
}
