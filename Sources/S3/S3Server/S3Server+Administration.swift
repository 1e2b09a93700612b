package import AdminAPI
import Archiving
import Chunks
import Files
package import Replication

/// The administration of spaces of files: their usage, their copies and their keys.
extension S3Server {
    /// A whole chunk, from any node that has it.
    func contents(_ id: ContentsID, of group: GroupID, _ answer: @escaping (Result<[UInt8], SpaceRefusal>) -> Void) {
        guard let chunk = Chunk(id) else { return answer(.failure(SpaceRefusal(.refused, "that names no chunk"))) }
        self.run { [chunks] in
            try await chunks.read(chunk, in: group)
        } _: { outcome in
            answer(outcome.mapError { SpaceRefusal(.notInTime, "\($0)") })
        }
    }

    package func administer(_ request: FilesRequest, _ answer: @escaping (Result<AdminResponse, SpaceRefusal>) -> Void)
    {
        guard let node = self.node else { return answer(.failure(SpaceRefusal(.notInTime, "the node is starting"))) }
        let (endpoint, root, chunks) = (self.endpoint, self.rootKey, self.chunks)
        self.run { () async throws -> AdminResponse in
            switch request {
            case .environment:
                return .filesEnvironment(
                    FilesEnvironment(
                        endpoint: endpoint, access_key: root.id, secret_key: root.secret, region: "eu-central-1"))
            case .usage: return .filesUsage(try await Self.usage(node, chunks))
            case .check(let space): return .fileCopies(try await Self.check(space, node, chunks))
            case .listKeys: return .accessKeys(try await Self.keys(node))
            case .createKey(let space, let mayWrite):
                return .accessKey(try await Self.createKey(for: space, mayWrite: mayWrite, node))
            case .dropKey(let id): return .accessKey(try await Self.dropKey(id, node))
            case .listSnapshots(let space): return .snapshots(try await Self.snapshots(of: space, node))
            case .takeSnapshot(let space, let label):
                return .snapshot(try await Self.takeSnapshot(of: space, label, node))
            case .dropSnapshot(let space, let label):
                return .snapshot(try await Self.dropSnapshot(of: space, label, node))
            }
        } _: { outcome in
            answer(
                outcome.mapError { error in
                    error as? SpaceRefusal ?? SpaceRefusal(.notInTime, S3Error(answering: error)?.message ?? "\(error)")
                })
        }
    }

    private static func usage(_ node: FilesClient, _ chunks: ChunkStore) async throws -> FilesUsage {
        var rows: [FilesUsage.Space] = []
        for space in try await node.spaces() {
            guard case .usage(let files, let bytes, _)? = try await space.unlessDeleted(.usage, through: node) else {
                continue
            }
            let here = chunks.usage(of: space.group)
            let kept = try await Self.kept(in: space, node).bytes
            rows.append(
                FilesUsage.Space(
                    space: space.name, files: Int(clamping: files), bytes: Int(clamping: bytes),
                    snapshot_bytes: Int(clamping: kept), disk_bytes: here.bytes))
        }
        return FilesUsage(spaces: rows)
    }

    private static func check(_ name: String, _ node: FilesClient, _ chunks: ChunkStore) async throws -> FileCopies {
        let space = try await Self.space(name, node)
        let audit = try await chunks.audit(space.group)
        guard case .usage(let files, let bytes, _) = try await node.ask(.usage, in: space.group) else {
            throw S3Error.internalError
        }
        let kept = try await Self.kept(in: space, node).bytes
        let lost = audit.lost.isEmpty ? [] : try await chunks.parts(in: audit.lost, of: space.group)
        let parts = lost.map {
            FileCopies.Part(
                file: String(decoding: $0.key, as: UTF8.self), snapshot: $0.snapshot.isEmpty ? nil : $0.snapshot,
                offset: UInt64($0.offset), length: UInt64($0.length))
        }
        return FileCopies(
            space: name, files: Int(clamping: files), bytes: Int(clamping: bytes), snapshot_bytes: Int(clamping: kept),
            chunks: audit.chunks, copies: audit.wantedCopies, short: audit.short, lost: parts,
            with_copies: audit.withCopies, away: audit.away.map { Int($0.rawValue) })
    }

    static func space(_ name: String, _ node: FilesClient) async throws -> FilesSpace {
        guard let space = try await node.currentSpaces().first(where: { $0.name == name }) else {
            throw SpaceRefusal(.refused, "there is no space of files '\(name)'")
        }
        return space
    }

    private static func info(_ id: String, _ key: AccessKey, withSecret: Bool) -> AccessKeyInfo {
        AccessKeyInfo(
            access_key: id, secret_key: withSecret ? key.secret : nil, space: key.bucket ?? "",
            can: key.mayWrite ? "write" : "read")
    }

    /// Those of all spaces.
    private static func all(_ node: FilesClient) async throws -> [(bucket: Bucket, id: String, key: AccessKey)] {
        var all: [(Bucket, String, AccessKey)] = []
        for bucket in try await node.spaces() {
            guard
                case .settings(let settings)? = try await bucket.unlessDeleted(
                    .settings(prefix: AccessKey.settingPrefix), through: node)
            else { continue }
            for setting in settings {
                let id = String(decoding: setting.name.dropFirst(AccessKey.settingPrefix.count), as: UTF8.self)
                if let key = AccessKey(setting: setting.value, bucket: bucket.name) { all.append((bucket, id, key)) }
            }
        }
        return all
    }

    private static func keys(_ node: FilesClient) async throws -> AccessKeyList {
        AccessKeyList(keys: try await Self.all(node).map { Self.info($0.id, $0.key, withSecret: false) })
    }

    private static func createKey(for space: String, mayWrite: Bool, _ node: FilesClient) async throws -> AccessKeyInfo
    {
        let bucket = try await Self.space(space, node)
        func letters(_ count: Int, of alphabet: String) -> String {
            String((0..<count).map { _ in alphabet.randomElement()! })
        }
        let id = "K" + letters(19, of: "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567")
        let secret = letters(40, of: "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789")
        let key = AccessKey(secret: secret, mayWrite: mayWrite, bucket: space)
        _ = try await node.send(.setting(name: AccessKey.setting(id), value: key.settingValue), to: bucket.group)
        return Self.info(id, key, withSecret: true)
    }

    private static func dropKey(_ id: String, _ node: FilesClient) async throws -> AccessKeyInfo {
        guard let (bucket, _, key) = try await Self.all(node).first(where: { $0.id == id }) else {
            throw SpaceRefusal(.refused, "there is no key '\(id)'")
        }
        _ = try await node.send(.setting(name: AccessKey.setting(id), value: nil), to: bucket.group)
        return Self.info(id, key, withSecret: false)
    }
}
