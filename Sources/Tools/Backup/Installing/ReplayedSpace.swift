package import AdminAPI
package import Cache

/// A space as a replay of the archive has left it. A restore installs it without a dump
/// (docs/decisions/0081-installing-what-was-replayed.md).
package final class ReplayedSpace {
    package enum Contents {
        case cache(shards: [CacheMachine])
        case bucket(ReplayedBucket)
        /// Its pages are numbered from 1.
        case database(pageCount: UInt32, page: (UInt32) throws -> [UInt8])
        /// A node reads the files from the archive itself, at the definition's `origin`.
        case postgres
    }

    package let definition: SpaceDefinition
    /// Nil once it is installed, or given up.
    private(set) var contents: Contents?

    /// - Parameter bytes: what a copy takes, in memory for a cache and otherwise on the disk.
    package init(_ definition: SpaceDefinition, _ contents: Contents, bytes: Int) {
        var definition = definition
        definition.bytes = bytes
        self.definition = definition
        self.contents = contents
    }

    /// Whether it has a key, a function, a table or a file. Nobody has looked into PostgreSQL's files.
    package func holdsData() throws -> Bool {
        switch self.contents {
        case .cache(let shards): shards.contains(where: \.holdsData)
        case .bucket(let bucket): try !bucket.isEmpty()
        case .database(let pageCount, _): pageCount > 1
        case .postgres, nil: true
        }
    }

    func freeContents() { self.contents = nil }
}

/// A replayed space cannot be taken as it is, and nothing was changed. A dump of it may still be loaded.
struct CannotInstall: Error, CustomStringConvertible {
    /// A clause.
    let description: String

    static let noRoom = CannotInstall(description: "the nodes have no room for it beside their other data")
}
