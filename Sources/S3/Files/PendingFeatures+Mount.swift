package import Replication

extension Feature {
    /// Mounts follow a change feed, open files without an entry, and name directories by their numbers.
    package static let changeFeed = Feature.relocations
}
