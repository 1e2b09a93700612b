/// The order in which a new site takes over an archive, without conditional writes.
///
/// The new site stores a marker, and then lists the batches. The uploader stores a batch, and then looks for the marker. So
/// either the new site has that batch, or the old one learns that it is fenced before it calls the batch archived.
package struct Promotion: Sendable {
    package enum Step: Equatable, Sendable {
        /// Find the number of the latest batch, and call `listed`.
        case list
        /// Wait for more than two of the uploader's heartbeats, and call `done`.
        case watch
        /// Then call `done`.
        case storeMarker
        /// The old site still stores batches. Nothing was changed.
        case refuse
        /// Replay the archive up to this batch.
        case recover(through: UInt64)
    }

    package private(set) var step = Step.list
    /// The latest batch at the first listing. If there is a later one after the wait, the old site is alive.
    private var first: UInt64?
    private var hasMarker = false

    package init() {}

    package mutating func listed(latest: UInt64) {
        // Only a listing after the marker is sure to have every batch that the old site has called archived.
        if self.hasMarker {
            self.step = .recover(through: latest)
        } else if let first {
            self.step = latest == first ? .storeMarker : .refuse
        } else {
            self.first = latest
            self.step = .watch
        }
    }

    package mutating func done() {
        if self.step == .storeMarker { self.hasMarker = true }
        self.step = .list
    }
}
