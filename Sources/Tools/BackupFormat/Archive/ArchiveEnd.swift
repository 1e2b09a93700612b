package import Archiving

/// What an archive's newest batches say about where it ends.
package struct ArchiveEnd {
    /// The index that has come furthest.
    package let index: ArchiveIndex
    /// The number of the newest batch.
    package let batch: UInt64
    /// A batch after that index is corrupt or missing.
    package let damage: BackupError?
    /// How far those batches take each stream that has changes in them. With many streams only some batches have an
    /// index, so this can be beyond the tip of the stream's chain.
    let reach: [StreamID: UInt64]
}
