import Files
import Replication

/// Compares a bucket with its model, and tells the model the times and numbers that the bucket has chosen.
struct ModelCheck {
    /// Of each key, the contents of so many versions are read.
    private static let readVersions = 3

    let model: BucketModel
    let bucket: BucketReader
    /// No time that the last change gave is earlier.
    let earliest: WallTime

    private func expect<Value: Equatable>(_ found: Value, _ wanted: Value, _ what: @autoclosure () -> String) throws {
        guard found == wanted else { throw Violation(.objectsReadable, "\(what()): \(found), and not \(wanted)") }
    }

    private func settle(_ known: WallTime?, _ found: WallTime, _ what: @autoclosure () -> String) throws -> WallTime {
        try self.expect(found, known ?? max(found, self.earliest), what())
        return found
    }

    func compare(_ tree: BucketReader.Tree, _ entries: [String: FileDescription]) throws {
        let model = self.model
        try self.expect(tree.objects.keys.sorted(), model.objects.keys.sorted(), "the objects")
        try self.expect(tree.directoryModes.keys.sorted(), model.directories.keys.sorted(), "the directories")
        for (key, directory) in model.directories.sorted(by: { $0.key < $1.key }) {
            let number = entries[key]?.status?.inode
            try self.expect(tree.directoryModes[key], .some(directory.mode), "the mode of \(key)")
            try self.expect(number, directory.number ?? number, "the inode of \(key)")
            model.directories[key]?.number = number
        }
        var inodes: [UInt64?: BucketModel.Inode] = [:]
        for (key, object) in tree.objects.sorted(by: { $0.key < $1.key }) {
            guard let inode = model.objects[key]?.inode else { continue }
            let time = try self.settle(model.objects[key]?.time, object.time, "the time of \(key) for S3")
            model.objects[key]?.time = time
            try self.expect(object.text, inode.text, "the contents of \(key)")
            guard !key.isDirectory else { continue }
            guard let file = tree.files[key] else { throw Violation(.objectsReadable, "mounts do not see \(key)") }
            let number = entries[key]?.status?.inode
            try self.expect(file.mode, inode.mode, "the mode of \(key)")
            try self.expect(file.links, UInt64(model.names(of: inode).count), "the links of \(key)")
            try self.expect(number, inode.number ?? number, "the inode of \(key)")
            try self.expect((inodes[number] ?? inode) === inode, true, "\(key) shares its inode only with its links")
            inode.written = try self.settle(inode.written, file.written, "the mtime of \(key)")
            inode.number = number
            inodes[number] = inode
        }
    }

    func compare(_ versions: [String: [VersionPage.Version]]) throws {
        let keys = Set(versions.keys).union(self.model.history.keys).sorted()
        for key in keys {
            let (found, wanted) = (versions[key, default: []], self.model.versions(of: key))
            try self.expect(found.map(\.isDeleteMarker), wanted.map { $0.inode == nil }, "the delete markers of \(key)")
            let first = self.model.objects[key] == nil ? 0 : 1
            for (place, version) in found.enumerated() {
                let time = try self.settle(wanted[place].time, version.file.modified, "the time of a version of \(key)")
                if place >= first { self.model.history[key]?[place - first].time = time }
                guard place < Self.readVersions, let inode = wanted[place].inode else { continue }
                let text = try self.bucket.read(.version(key: version.key, version.id, .all, limit: .max)).text
                try self.expect(text, inode.text, "version \(place) of \(key)")
            }
        }
    }

    /// It keeps its contents, whatever became of its names.
    func compare(open inode: BucketModel.Inode) throws {
        let address = InodeAddress(inode.number ?? 0, key: [])
        guard case .written(let file) = try self.bucket.reply(to: .inode(.status(address, byName: false))) else {
            throw Violation(.objectsReadable, "the open file \(address.inode) is gone")
        }
        let text = try self.bucket.read(.contents(.inode(address, offset: 0, length: file.size), limit: .max)).text
        try self.expect(text, inode.text, "the open file \(address.inode)")
        try self.expect(file.status?.links, UInt64(self.model.names(of: inode).count), "the links of an open file")
    }
}
