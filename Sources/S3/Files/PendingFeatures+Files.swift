package import Replication

extension Feature {
    /// A renamed object is new under its key, a directory's attributes outlive its object, and S3 can pin an object.
    package static let sharedFiles = Feature.relocations
}
