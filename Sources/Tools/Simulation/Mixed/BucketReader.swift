import Files
import Replication

/// Reads the keys of `MixedWorkload` from a bucket, as S3 does and as mounts do.
struct BucketReader {
    /// What a snapshot keeps, and a backup brings back.
    struct Tree: Equatable {
        struct Object: Equatable {
            var text: String
            var time: WallTime
        }

        struct Node: Equatable {
            var mode: String?
            var links: UInt64
            var written: WallTime
        }

        var objects: [String: Object] = [:]
        var files: [String: Node] = [:]
        var directoryModes: [String: String?] = [:]
    }

    /// The bucket cannot be read just now.
    struct Unavailable: Error {}

    static let modeLine = "x-amz-meta-mode"

    let ask: (FilesQuery) -> FilesReply?
    let bytes: (ContentPiece) -> [UInt8]?

    func reply(to query: FilesQuery) throws -> FilesReply {
        guard let reply = self.ask(query) else { throw Unavailable() }
        return reply.withoutNotes
    }

    /// Of a query for an object or for contents.
    func read(_ query: FilesQuery) throws -> (text: String, file: FileDescription?) {
        func text(_ pieces: [ContentPiece]) -> String {
            String(decoding: pieces.flatMap { self.bytes($0) ?? [] }, as: UTF8.self)
        }
        switch try self.reply(to: query) {
        case .object(let file, _, _, let pieces): return (text(pieces), file)
        case .pieces(let pieces): return (text(pieces), nil)
        case let other: throw Violation(.objectsReadable, "\(query) gives \(other)")
        }
    }

    /// All files and directories, with their statuses.
    func entries(snapshot: UInt64 = 0) throws -> [String: FileDescription] {
        var found: [String: FileDescription] = [:]
        let top = InodeQuery.find(directory: [], name: Array(MixedWorkload.root.dropLast().utf8))
        var pending = [(directory: "", query: top)]
        while let (directory, query) = pending.popLast() {
            guard case .entries(let entries, _) = try self.reply(to: .inode(query, snapshot: snapshot)) else {
                continue
            }
            for entry in entries {
                let key = directory + String(decoding: entry.name, as: UTF8.self)
                found[key] = entry.file
                if key.isDirectory { pending.append((key, .directory(key: Array(key.utf8), after: [], limit: 1000))) }
            }
        }
        return found
    }

    /// By key, the newest first.
    func versions() throws -> [String: [VersionPage.Version]] {
        let query = FilesQuery.versions(.init(prefix: Array(MixedWorkload.root.utf8)), after: nil)
        guard case .versions(let page) = try self.reply(to: query) else { return [:] }
        return Dictionary(grouping: page.versions) { String(decoding: $0.key, as: UTF8.self) }
    }

    func tree(snapshot: UInt64 = 0) throws -> Tree {
        var tree = Tree()
        let listing = FilesQuery.list(.init(prefix: Array(MixedWorkload.root.utf8)), snapshot: snapshot)
        guard case .page(let page) = try self.reply(to: listing) else {
            throw Violation(.objectsReadable, "snapshot \(snapshot) cannot be listed")
        }
        for case .object(let bytes, let listed) in page.items {
            let key = String(decoding: bytes, as: UTF8.self)
            let (text, file) = try self.read(.object(key: bytes, snapshot: snapshot, .all, limit: .max))
            guard file?.modified == listed.modified else {
                throw Violation(.objectsReadable, "\(key) has one time in a listing, and another in a GET")
            }
            tree.objects[key] = Tree.Object(text: text, time: listed.modified)
        }
        for (key, file) in try self.entries(snapshot: snapshot) {
            let mode = Self.mode(in: file.metadata)
            if key.isDirectory {
                tree.directoryModes.updateValue(mode, forKey: key)
            } else {
                tree.files[key] = Tree.Node(mode: mode, links: file.status?.links ?? 0, written: file.modified)
            }
        }
        return tree
    }

    private static func mode(in metadata: [UInt8]) -> String? {
        let line = String(decoding: metadata, as: UTF8.self).split(separator: "\n").last { $0.hasPrefix(Self.modeLine) }
        return line.map { String($0.dropFirst(Self.modeLine.count + 1)) }
    }
}
