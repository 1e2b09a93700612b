package enum Folder: String, CaseIterable, Sendable {
    /// Manifests, and the empty objects that `Listing` describes.
    case backups
    case packs
    /// The batches of continuous archives.
    case log
    /// The chunks of their buckets.
    case chunks
}

/// Where backups are kept. Each call sees the effects of all that returned before it. Objects never change.
package protocol ObjectStore: AnyObject {
    /// The object appears whole or not at all, and is durable when this returns.
    func put(_ bytes: [UInt8], as name: String, in folder: Folder) throws
    /// Fewer bytes if the object is shorter, and nil if it is missing.
    func get(_ name: String, in folder: Folder, range: Range<Int>) throws -> [UInt8]?
    /// Names and sizes.
    func list(_ folder: Folder) throws -> [String: Int]
    /// Only those whose names sort after this one.
    func list(_ folder: Folder, after name: String) throws -> [String: Int]

    /// A missing object is no error.
    ///
    /// - Throws: `DeletionRefused` if it is not allowed.
    func delete(_ name: String, in folder: Folder) throws
}

extension ObjectStore {
    package func list(_ folder: Folder, after name: String) throws -> [String: Int] {
        try self.list(folder).filter { $0.key > name }
    }
}
