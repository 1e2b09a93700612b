import Archiving
import Replication

/// A new site that takes the archive over while the old one runs. It tries again whenever it is refused.
final class SimulatedPromotion {
    /// What the new site has read, once it is promoted.
    private(set) var recovered: [SimulatedTarget.StoredBatch]?
    private unowned let archive: SimulatedArchive
    private var promotion = Promotion()
    private var listing: [SimulatedTarget.StoredBatch] = []

    init(_ archive: SimulatedArchive) { self.archive = archive }

    func proceed() throws {
        let world = self.archive.world
        let target = self.archive.target
        switch self.promotion.step {
        case .list:
            target.request({ target.batches }) { listing in
                if let listing {
                    self.listing = listing
                    self.promotion.listed(latest: listing.last?.batch.number ?? 0)
                }
                try self.proceed()
            }
        case .watch:
            // Much shorter than a real one, so that the marker races with a live uploader.
            world.after(self.archive.random.below(self.archive.interval)) { _ in
                self.promotion.done()
                try self.proceed()
            }
        case .storeMarker:
            target.request({ target.hasMarker = true }) { isStored in
                if isStored != nil { self.promotion.done() }
                if isStored != nil, world.options.bug == .promotesBeforeMarker { return try self.recover(self.listing) }
                try self.proceed()
            }
        case .refuse:
            self.promotion = Promotion()
            try self.proceed()
        case .recover(let number):
            try self.recover(self.listing.filter { $0.batch.number <= number })
        }
    }

    private func recover(_ batches: [SimulatedTarget.StoredBatch]) throws {
        self.recovered = batches
        try self.archive.check(restoring: batches, withSnapshots: true)
    }
}
