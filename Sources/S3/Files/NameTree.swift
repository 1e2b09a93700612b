internal import Replication

/// The names of files, in directories: what a key is looked up in, and what listings go through. It holds numbers of files, not
/// the files. A copy costs nothing and stays as it is: a snapshot is one.
struct NameTree {
    /// Entries of directories alone.
    var map: OrderedMap

    static let root: UInt64 = 1
    static let slash = UInt8(ascii: "/")

    /// The complement of a directory's number has its status.
    static func mayBeDirectory(_ number: UInt64) -> Bool { number < ~number }

    /// The names that a key goes through; all but the last, and a last one that ends with "/", are directories.
    static func names(in key: [UInt8]) -> [ArraySlice<UInt8>] {
        var names: [ArraySlice<UInt8>] = []
        var start = 0
        for (at, byte) in key.enumerated() where byte == Self.slash {
            names.append(key[start...at])
            start = at + 1
        }
        if start < key.count { names.append(key[start...]) }
        return names
    }

    func entry(_ directory: UInt64, _ name: ArraySlice<UInt8>) -> DirectoryEntry? {
        self.map[Key.entry(directory, name)].map { DirectoryEntry($0, name: name) }
    }

    /// The directory that a key's last name is in; nil where there is none.
    func place(of key: [UInt8]) -> (directory: UInt64, name: ArraySlice<UInt8>)? {
        let names = Self.names(in: key)
        guard let last = names.last, let directory = self.directory(at: key[..<last.startIndex]) else { return nil }
        return (directory, last)
    }

    /// - Parameter key: ends with "/", or is empty.
    func directory(at key: some Collection<UInt8>) -> UInt64? {
        var directory = Self.root
        for name in Self.names(in: Array(key)) {
            guard let entry = self.entry(directory, name), entry.directory != 0 else { return nil }
            directory = entry.directory
        }
        return directory
    }

    func file(at key: [UInt8]) -> UInt64? {
        var directory = Self.root
        var last: DirectoryEntry?
        for name in Self.names(in: key) {
            guard let entry = self.entry(directory, name) else { return nil }
            directory = entry.directory
            last = entry
        }
        return last.flatMap { $0.file == 0 ? nil : $0.file }
    }

    func holdsAnything(_ directory: UInt64) -> Bool {
        let prefix = Key.entries(directory)
        return self.map.first(from: prefix)?.key.starts(with: prefix) ?? false
    }

    /// When one of the key's directories was last renamed. All that is below it is new to S3 since, without having been visited.
    func lastMove(along key: [UInt8]) -> WallTime {
        var directory = Self.root
        var moved = WallTime.never
        for name in Self.names(in: key) {
            guard name.last == Self.slash, let entry = self.entry(directory, name) else { break }
            directory = entry.directory
            moved = max(moved, self.lastMove(of: directory))
        }
        return moved
    }

    // MARK: In order

    /// A way through the tree, from directory to directory; it holds while the tree does not change.
    struct Walk {
        fileprivate var levels: [(directory: UInt64, prefixLength: Int, from: [UInt8], moved: WallTime)] = []
        fileprivate var key: [UInt8] = []

        /// As `lastMove(along:)`, of the key that was returned last.
        var moved: WallTime { self.levels.last?.moved ?? .never }
    }

    /// Before the first key that is `bound` or comes after it.
    func walk(from bound: [UInt8]) -> Walk {
        var walk = Walk()
        var directory = Self.root
        var moved = WallTime.never
        var rest = bound[...]
        // Down to where the bound's last name would stand; on each level it goes on after the directory that was taken.
        while let slash = rest.firstIndex(of: Self.slash), slash + 1 < rest.endIndex,
            let entry = self.entry(directory, rest[...slash])
        {
            walk.levels.append((directory, walk.key.count, Array(rest[...slash]) + [0], moved))
            walk.key += rest[...slash]
            directory = entry.directory
            moved = max(moved, self.lastMove(of: directory))
            rest = rest[(slash + 1)...]
        }
        walk.levels.append((directory, walk.key.count, Array(rest), moved))
        return walk
    }

    func next(_ walk: inout Walk) -> (key: [UInt8], file: UInt64)? {
        while let level = walk.levels.last {
            walk.key.removeSubrange(level.prefixLength...)
            let prefix = Key.entries(level.directory)
            guard let (found, value) = self.map.first(from: prefix + level.from), found.starts(with: prefix) else {
                walk.levels.removeLast()
                continue
            }
            let name = found[prefix.count...]
            walk.levels[walk.levels.count - 1].from = Array(name) + [0]
            walk.key += name
            let entry = DirectoryEntry(value, name: name)
            if entry.directory != 0 {
                let moved = max(level.moved, self.lastMove(of: entry.directory))
                walk.levels.append((entry.directory, walk.key.count, [], moved))
            }
            if entry.file != 0 { return (walk.key, entry.file) }
        }
        return nil
    }
}
