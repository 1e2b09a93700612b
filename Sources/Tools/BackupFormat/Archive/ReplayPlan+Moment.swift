import Archiving
import Replication

extension ReplayPlan {
    /// The uploader waits 10 s for a stream that lags, and then needs a few rounds. An older moment would cost too much.
    private static let maxSetback = Nanoseconds.seconds(15)

    /// Stops the streams that would each run to their own end at the last moment that the archive has of them all. The caveats
    /// say what that leaves out, and which spaces have no part in that moment.
    package mutating func endAtOneMoment() {
        guard self.isOfTheEnd else { return }
        let open = self.parts.indices.filter {
            self.parts[$0].limit == nil && self.parts[$0].chain.source.hasClientData
        }
        // A space that has a gap, was dropped or is no longer archived ends before the others.
        var apart = Set(self.spaces.count > 1 ? self.spaces.filter { !$0.isCurrent }.map(\.name) : [])
        if open.count > 1 {
            for at in open {
                let endsWithOthers = self.stopAtCommonPosition(at)
                if !endsWithOthers { apart.insert(self.parts[at].chain.source.space) }
            }
        }
        let shortened = Set(open.filter { self.parts[$0].stop != nil }.map { self.parts[$0].chain.source.space })
        if !apart.isEmpty { self.caveats.append(Manifest.caveat(ofAnotherMoment: apart.sorted())) }
        guard !shortened.isEmpty, let base = self.archive.backups.last?.name.id else { return }
        self.caveats.append(
            "to end at one moment, this may leave out the last changes of \(Manifest.quoted(shortened.sorted())): "
                + "--id \(base) --at latest restores them")
    }

    /// For a plan that ends at a base's time. WAL has the times of one machine, which can differ from the other spaces' by more
    /// than a write takes.
    package mutating func warnOfPostgresClocks() {
        let sources = self.parts.map(\.chain.source).filter(\.hasClientData)
        let names = sources.filter(\.stream.isWAL).map(\.space)
        guard sources.count > 1, !names.isEmpty else { return }
        self.caveats.append(Manifest.caveat(ofAnotherMoment: names.sorted()))
    }

    /// Returns false, and leaves the part as it is, if it cannot end there.
    private mutating func stopAtCommonPosition(_ at: Int) -> Bool {
        let chain = self.parts[at].chain
        guard let common = chain.common else { return false }
        guard common.index < self.archive.lastPosition(of: chain) else { return true }
        guard chain.until.nanoseconds <= common.until.nanoseconds &+ Self.maxSetback else { return false }
        // A copy of PostgreSQL's files needs all WAL that was written while it was taken.
        let hasBase = self.restart(at) { start in
            start.base.position.index <= common.index && (!chain.source.stream.isWAL || start.base.time <= common.until)
        }
        if hasBase { self.parts[at].stop = common.index + 1 }
        return hasBase
    }
}
