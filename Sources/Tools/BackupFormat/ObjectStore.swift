package enum Folder: String, CaseIterable, Sendable {
    /// Manifests, and the empty objects that `Listing` describes.
    case backups
    case packs
    /// The batches of continuous archives.
    case log
    /// The chunks of their buckets.
    case chunks
}

/// The first `limit` names that begin with `prefix` and sort after `after`.
package struct NameRange: Sendable {
    package var prefix: String
    package var after: String
    package var limit: Int

    package init(prefix: String = "", after: String = "", limit: Int = .max) {
        self.prefix = prefix
        self.after = after
        self.limit = limit
    }

    package func contains(_ name: String) -> Bool { name.hasPrefix(self.prefix) && name > self.after }

    package func first(of names: [String]) -> [String] {
        Array(names.filter(self.contains).sorted().prefix(self.limit))
    }

    package func part(of listing: [String: Int]) -> [String: Int] {
        let names = Set(self.first(of: Array(listing.keys)))
        return listing.filter { names.contains($0.key) }
    }
}

/// Where backups are kept. Each call sees the effects of all that returned before it. Objects never change.
package protocol ObjectStore: AnyObject {
    /// The object appears whole or not at all, and is durable when this returns.
    func put(_ bytes: [UInt8], as name: String, in folder: Folder) throws
    /// Fewer bytes if the object is shorter, and nil if it is missing.
    func get(_ name: String, in folder: Folder, range: Range<Int>) throws -> [UInt8]?
    /// In any order, and perhaps at once. After an error, any of them may be stored.
    func put(_ objects: [(name: String, bytes: [UInt8])], in folder: Folder) throws
    func get(_ parts: [(name: String, range: Range<Int>)], in folder: Folder) throws -> [[UInt8]?]
    /// Names and sizes.
    func list(_ folder: Folder) throws -> [String: Int]
    func list(_ folder: Folder, _ range: NameRange) throws -> [String: Int]

    /// A missing object is no error.
    ///
    /// - Throws: `DeletionRefused` if it is not allowed.
    func delete(_ name: String, in folder: Folder) throws
}

extension ObjectStore {
    package func put(_ objects: [(name: String, bytes: [UInt8])], in folder: Folder) throws {
        for object in objects { try self.put(object.bytes, as: object.name, in: folder) }
    }

    package func get(_ parts: [(name: String, range: Range<Int>)], in folder: Folder) throws -> [[UInt8]?] {
        try parts.map { try self.get($0.name, in: folder, range: $0.range) }
    }

    package func list(_ folder: Folder, _ range: NameRange) throws -> [String: Int] {
        range.part(of: try self.list(folder))
    }
}
