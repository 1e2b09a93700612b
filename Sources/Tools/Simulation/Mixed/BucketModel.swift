import Files
import Replication

/// What a bucket shows to S3 and to mounts, in the plainest terms. Times and numbers are the bucket's choice: nil means that the next
/// look will tell, and from then on they must stay.
final class BucketModel {
    final class Inode {
        var number: UInt64?
        var text: String
        var mode: String?
        /// What mounts show as its mtime.
        var written: WallTime?
        var tag: EntityTag

        init(_ text: String, mode: String? = nil, tag: EntityTag) {
            self.text = text
            self.mode = mode
            self.tag = tag
        }

        /// Another inode that looks the same.
        func copy() -> Inode {
            let copy = Inode(self.text, mode: self.mode, tag: self.tag)
            copy.written = self.written
            return copy
        }
    }

    struct Version {
        /// Nil for a delete marker.
        var inode: Inode?
        /// What S3 shows as its time.
        var time: WallTime?
        /// The opening whose next commit replaces it, and leaves no version.
        var draftOf: UInt64?
    }

    struct Directory {
        var number: UInt64?
        var mode: String?
    }

    var objects: [String: Version] = [:]
    /// The newest first.
    var history: [String: [Version]] = [:]
    /// Without the root.
    var directories: [String: Directory] = [:]
    var hasVersioning = false

    func names(of inode: Inode) -> [String] { self.objects.filter { $0.value.inode === inode }.keys.sorted() }

    func isFree(_ key: String) -> Bool {
        self.objects[key] == nil && self.directories[key] == nil
            && (key.parent.isEmpty || self.directories[key.parent] != nil)
    }

    func isEmpty(_ directory: String) -> Bool {
        !self.objects.keys.contains { $0.parent == directory }
            && !self.directories.keys.contains { $0.parent == directory }
    }

    // MARK: For both

    private func retire(_ key: String) {
        guard self.hasVersioning, let old = self.objects[key] else { return }
        self.history[key, default: []].insert(Version(inode: old.inode?.copy(), time: old.time), at: 0)
    }

    private func place(_ version: Version, at key: String) {
        self.objects[key] = version
        for directory in sequence(first: key, next: { $0.parent }).prefix(while: { !$0.isEmpty })
        where directory.isDirectory && self.directories[directory] == nil {
            self.directories[directory] = Directory()
        }
        if let mode = version.inode?.mode { self.directories[key]?.mode = mode }
    }

    func put(_ inode: Inode, at key: String, opening: UInt64? = nil) {
        self.retire(key)
        self.place(Version(inode: inode, draftOf: self.hasVersioning ? opening : nil), at: key)
    }

    private func markDeleted(_ key: String) {
        self.retire(key)
        if self.hasVersioning { self.history[key, default: []].insert(Version(), at: 0) }
    }

    // MARK: S3

    func delete(_ key: String) {
        self.markDeleted(key)
        self.removeObject(key)
    }

    /// Directories that are left without an object and without entries go too.
    private func removeObject(_ key: String) {
        guard self.objects.removeValue(forKey: key) != nil else { return }
        var directory = key.isDirectory ? key : key.parent
        while !directory.isEmpty, self.objects[directory] == nil, self.isEmpty(directory) {
            self.directories[directory] = nil
            directory = directory.parent
        }
    }

    func versions(of key: String) -> [Version] {
        [self.objects[key]].compactMap { $0 } + self.history[key, default: []]
    }

    func removeVersion(_ place: Int, of key: String) {
        let hasObject = self.objects[key] != nil
        if place > 0 || !hasObject { self.history[key]?.remove(at: hasObject ? place - 1 : place) }
        guard place == 0 else { return }
        guard let heir = self.history[key]?.first, heir.inode != nil else { return self.removeObject(key) }
        self.history[key]?.removeFirst()
        self.place(heir, at: key)
    }

    /// - Parameter isDue: of a time that S3 shows.
    func expire(under prefix: String, withMarkers: Bool, isDue: (WallTime) -> Bool) {
        for key in self.objects.keys.sorted() where key.hasPrefix(prefix) {
            if self.objects[key]?.time.map(isDue) == true { self.delete(key) }
        }
        for key in self.history.keys.sorted() where withMarkers && key.hasPrefix(prefix) {
            let versions = self.versions(of: key)
            guard versions.count == 1, versions[0].inode == nil, versions[0].time.map(isDue) == true else { continue }
            self.history[key] = nil
        }
    }

    // MARK: Mounts

    func append(_ text: String, to inode: Inode, tag: EntityTag, opening: UInt64) {
        for key in self.names(of: inode) {
            if self.objects[key]?.draftOf != opening { self.retire(key) }
            self.objects[key] = Version(inode: inode, draftOf: self.hasVersioning ? opening : nil)
        }
        inode.text += text
        inode.tag = tag
        inode.written = nil
    }

    func setMode(_ mode: String, ofDirectory key: String) {
        if self.objects[key] == nil { self.put(Inode("", tag: .none), at: key) }
        self.objects[key]?.inode?.mode = mode
        self.directories[key]?.mode = mode
    }

    func unlink(_ key: String) {
        if self.objects[key] != nil { self.markDeleted(key) }
        self.objects[key] = nil
        self.directories[key] = nil
    }

    func renameFile(_ key: String, to newKey: String) {
        guard let inode = self.objects[key]?.inode, self.objects[newKey]?.inode !== inode else { return }
        self.put(inode, at: newKey)
        self.unlink(key)
    }

    func renameDirectory(_ key: String, to newKey: String) {
        for old in self.directories.keys.sorted() where old.hasPrefix(key) {
            let renamed = newKey + old.dropFirst(key.count)
            let directory = self.directories.removeValue(forKey: old)
            self.directories[renamed] = directory
        }
        for old in self.objects.keys.sorted() where old.hasPrefix(key) {
            let inode = self.objects.removeValue(forKey: old)?.inode
            self.objects[newKey + old.dropFirst(key.count)] = Version(inode: inode)
        }
    }
}

extension String {
    var isDirectory: Bool { self.hasSuffix("/") }

    /// Of a key: its directory's, which is empty for the root.
    var parent: String { self.dropLast().lastIndex(of: "/").map { String(self[...$0]) } ?? "" }
}
