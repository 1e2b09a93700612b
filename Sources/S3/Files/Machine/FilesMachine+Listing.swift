/// Keys in S3's order: by their bytes. As the names of directories end with "/", the tree's own order is just that.
extension FilesMachine {
    func page(_ listing: FilesQuery.Listing, of names: NameTree) -> FilesReply.Page {
        var page = FilesReply.Page()
        let limit = Int(min(listing.limit, 1000))
        guard limit > 0, let bound = self.start(of: listing) else { return page }
        var walk = names.walk(from: bound)
        var last: [UInt8] = []
        while let (key, file) = names.next(&walk), key.starts(with: listing.prefix) {
            guard page.items.count < limit else {
                page.next = last
                break
            }
            if let prefix = self.commonPrefix(of: key, listing) {
                page.items.append(.commonPrefix(prefix))
                last = prefix
                guard let next = Self.end(of: prefix) else { break }
                walk = names.walk(from: next)
            } else {
                let object = self.record(file).asObject(moved: walk.moved)
                page.items.append(.object(key: key, object.description(file, withMetadata: false)))
                last = key
            }
        }
        return page
    }

    func versionPage(_ listing: FilesQuery.Listing, after version: VersionID?) -> VersionPage {
        var page = VersionPage()
        var room = Int(min(listing.limit, 1000))
        guard room > 0 else { return page }
        var last: ObjectName?
        func admits(_ name: ObjectName) -> Bool {
            if room == 0 { page.next = last } else { (last, room) = (name, room - 1) }
            return page.next == nil
        }
        func list(_ key: [UInt8], after version: VersionID?) {
            for found in self.versions(of: key, after: version, limit: room + 1)
            where admits(ObjectName(key, version: found.id)) {
                page.versions.append(found)
            }
        }
        if let version, listing.after.starts(with: listing.prefix), self.commonPrefix(of: listing.after, listing) == nil
        {
            list(listing.after, after: version)
        }
        var bound = self.start(of: listing)
        while page.next == nil, let key = bound.flatMap(self.firstKeyWithVersions), key.starts(with: listing.prefix) {
            if let prefix = self.commonPrefix(of: key, listing) {
                if admits(ObjectName(prefix)) { page.commonPrefixes.append(prefix) }
                bound = Self.end(of: prefix)
            } else {
                list(key, after: nil)
                bound = key + [0]
            }
        }
        return page
    }

    private func firstKeyWithVersions(from bound: [UInt8]) -> [UInt8]? {
        var walk = self.names.walk(from: bound)
        let keys = [self.names.next(&walk)?.key, self.firstKeyWithHistory(from: bound)]
        return keys.compactMap { $0 }.min { $0.lexicographicallyPrecedes($1) }
    }

    /// Clients delete what they have listed, so `version` may be gone, and an older one current. If its place is not known any more,
    /// versions are repeated rather than skipped.
    private func versions(of key: [UInt8], after version: VersionID?, limit: Int) -> [VersionPage.Version] {
        guard let latest = self.file(at: key, version: nil) else { return [] }
        let rank = version.flatMap { self.rank(of: $0, at: key) } ?? .max
        var files = self.history(of: key, below: rank, limit: limit).map(\.file)
        if latest.isCurrent, case let current = self.record(latest.file).version, current != version {
            let isOlder =
                current == .null ? self.history(of: key, limit: 1).allSatisfy { $0.rank < rank } : current.number < rank
            if isOlder { files.insert(latest.file, at: 0) }
        }
        return files.map { file in
            let isInTree = latest.isCurrent && file == latest.file
            let record = self.record(file).asObject(moved: isInTree ? self.names.lastMove(along: key) : .never)
            return VersionPage.Version(
                key: key, id: record.version, isLatest: file == latest.file, isDeleteMarker: record.isDeleteMarker,
                file: record.description(file, withMetadata: false))
        }
    }

    /// The lowest key that the listing may have; nil if there is none.
    private func start(of listing: FilesQuery.Listing) -> [UInt8]? {
        guard !listing.after.isEmpty else { return listing.prefix }
        // What comes after a common prefix that was listed comes after all keys that have it.
        let isPrefix = self.commonPrefix(of: listing.after, listing) == listing.after
        guard let next = isPrefix ? Self.end(of: listing.after) : listing.after + [0] else { return nil }
        return listing.prefix.lexicographicallyPrecedes(next) ? next : listing.prefix
    }

    /// Up to and with the first delimiter after the listing's prefix.
    private func commonPrefix(of key: [UInt8], _ listing: FilesQuery.Listing) -> [UInt8]? {
        let delimiter = listing.delimiter
        guard !delimiter.isEmpty, key.starts(with: listing.prefix), key.count >= listing.prefix.count + delimiter.count
        else { return nil }
        for at in listing.prefix.count...key.count - delimiter.count
        where key[at] == delimiter[0] && key[at...].starts(with: delimiter) {
            return Array(key[..<(at + delimiter.count)])
        }
        return nil
    }

    /// The first string after all that begin with `prefix`; nil where there is none.
    static func end(of prefix: [UInt8]) -> [UInt8]? {
        var end = prefix
        while let last = end.popLast() {
            if last < 0xff { return end + [last + 1] }
        }
        return nil
    }
}
