import Archiving
import Catalog
package import Replication

/// How far the times of one log in an archive were ahead of the true time.
///
/// A log's times never go back. After the nodes' clocks were ahead, they run a tenth slower until they are right, and a
/// restore to a moment of that period gives an earlier state. Only a comparison with another clock shows that.
package struct ArchiveLead {
    /// The log had reached `logged` when a clock showed `clock`.
    package struct Comparison {
        let clock: WallTime
        let logged: WallTime

        package init(clock: WallTime, logged: WallTime) {
            self.clock = clock
            self.logged = logged
        }

        /// What is left of its lead at a later moment.
        fileprivate func lead(at moment: WallTime) -> Nanoseconds {
            let lead = max(self.logged, self.clock).nanoseconds - self.clock.nanoseconds
            let elapsed = max(moment, self.clock).nanoseconds - self.clock.nanoseconds
            return lead - min(lead, elapsed / ArchiveLead.slowing)
        }
    }

    /// Machines whose clocks are right can differ by this much.
    private static let tolerance = Nanoseconds.seconds(5)
    private static let slowing: UInt64 = 10

    private let comparisons: [Comparison]

    package init(_ comparisons: [Comparison]) { self.comparisons = comparisons.sorted { $0.clock < $1.clock } }

    /// Compares each base of a chain with the clock of its uploader, and the chain's end with the present.
    init(of chain: Chain, in archive: StoredArchive, now: WallTime) {
        let bases = archive.bases(of: chain).map { backup, part in
            Comparison(clock: WallTime(nanoseconds: backup.bases.finished), logged: part.base.time)
        }
        self.init(bases + [Comparison(clock: now, logged: chain.until)])
    }

    /// The lead that the nearest comparisons suggest, or nil if they show none.
    package func estimate(at moment: WallTime) -> Nanoseconds? {
        let before = self.comparisons.last { $0.clock < moment }
        let after = self.comparisons.first { $0.clock >= moment }
        let lead = max(before?.lead(at: moment) ?? 0, after?.lead(at: moment) ?? 0)
        return lead > Self.tolerance ? lead : nil
    }
}

extension ReplayPlan {
    /// Adds a caveat for each space whose times were ahead around the moment. PostgreSQL's WAL has its machine's times.
    package mutating func warnOfLeads(at moment: WallTime, now: WallTime) {
        var leads: [String: Nanoseconds] = [:]
        for chain in self.parts.map(\.chain) where chain.source.kind != nil && chain.source.kind != .postgres {
            guard let lead = ArchiveLead(of: chain, in: self.archive, now: now).estimate(at: moment) else { continue }
            leads[chain.source.space] = max(lead, leads[chain.source.space] ?? 0)
        }
        for (space, lead) in leads.sorted(by: { $0.key < $1.key }) {
            let seconds = lead / Nanoseconds.seconds(1)
            let cause = "the nodes' clocks have been ahead, which left the times of '\(space)' about \(seconds) s ahead"
            self.caveats.append(
                "\(cause). Its state may be that much older than the time that you gave; --before needs no clock")
        }
    }
}
