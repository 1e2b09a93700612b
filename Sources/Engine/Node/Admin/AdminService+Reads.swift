import AdminAPI
import Catalog
import NodeCore
import Replication

/// A space's choice between `quorum` and `lease`. The catalog has it for every kind.
extension AdminService {
    /// - Parameter strategy: of a new space's group.
    func refusal(ofReads settings: SpaceSettings, under strategy: Strategy? = nil) -> String? {
        guard let name = settings.reads else { return nil }
        guard let mode = ReadMode(name: name) else { return "reads is quorum or lease" }
        guard mode == .lease else { return nil }
        guard strategy?.allowsLeases ?? true else { return SpaceTable.noLeases.description }
        guard self.core.table.supports(.readLeases) else {
            return "read leases need all nodes to be upgraded: see `kintsugi node list`"
        }
        return nil
    }

    /// The mode that a change may carry. Until the nodes have agreed on leases, every space reads by quorum.
    func readMode(in settings: SpaceSettings) -> ReadMode? {
        self.core.hasAgreed(on: .readLeases) ? settings.reads.flatMap(ReadMode.init(name:)) : nil
    }

    /// Does nothing if the space has that mode already.
    func setReads(
        _ settings: SpaceSettings, of space: Space, _ completion: @escaping (Result<Space, SpaceRefusal>) -> Void
    ) {
        guard let name = settings.reads, name != space.reads.mode.name else { return completion(.success(space)) }
        var change = SpaceTable.Change(name: space.name)
        change.reads = self.readMode(in: settings)
        guard change.reads != nil else {
            let advice = "'\(space.name)' does not read by \(name) yet: set that with `kintsugi space alter`"
            return completion(.failure(SpaceRefusal(.notInTime, advice)))
        }
        self.node.change(.alter(change), completion)
    }
}
