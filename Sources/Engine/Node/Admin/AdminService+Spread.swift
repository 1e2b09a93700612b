import AdminAPI
import Catalog
import NodeCore
import Replication

/// `--copies` of a bucket counts the copies of its contents, and is kept in its own log. Its names are on every node.
extension AdminService {
    func spread(of space: Space) -> ContentsSpread? {
        space.rules.isBucket ? (self.core.inspectMachine(space.group.id) as? any SpreadContents)?.spread : nil
    }

    /// Whether the settings ask for copies of contents. The catalog does not hear of those.
    func spreads(_ settings: SpaceSettings, _ kind: SpaceKind) -> Bool {
        kind.rules.isBucket && settings.copies != nil && self.core.table.supports(.spreadChunks)
    }

    func refusal(ofSpread settings: SpaceSettings, for kind: SpaceKind) -> String? {
        guard self.spreads(settings, kind), let copies = settings.copies else { return nil }
        if settings.minCopies ?? 0 > copies { return "min-copies is not more than copies" }
        return self.core.control.planner.refusal(ofCopies: copies, under: .consensus)
    }

    func setSpread(
        _ settings: SpaceSettings, of space: Space, _ completion: @escaping (Result<Space, SpaceRefusal>) -> Void
    ) {
        guard self.spreads(settings, space.kind), let copies = settings.copies else {
            return completion(.success(space))
        }
        let unconfirmed = SpaceRefusal(
            .notInTime, "'\(space.name)' may not have \(copies) copies: ask again with `kintsugi space alter`")
        guard let files = self.core.machine(of: space.group.id) as? any SpreadContents else {
            return completion(.failure(unconfirmed))
        }
        self.node.write(files.command(settingCopies: UInt8(clamping: copies)), to: space.group.id) { answer in
            guard let current = self.spread(of: space)?.copies else { return completion(.failure(unconfirmed)) }
            guard case .reply = answer, current < copies else {
                return completion(current == copies ? .success(space) : .failure(unconfirmed))
            }
            completion(
                .failure(
                    SpaceRefusal(
                        .refused, "the disks have no room for \(copies) copies of '\(space.name)': add a node first")))
        }
    }

    /// What the departure of a node means for buckets with `--copies`, as a clause of its plan.
    func noteOnChunks(at node: Int) -> String? {
        let notes = self.core.spaces.compactMap { space -> String? in
            let holders = self.spread(of: space)?.holders.filter { $0.contains { $0.number == node } } ?? []
            guard !holders.isEmpty else { return nil }
            return holders.allSatisfy { $0.contains(where: self.core.isUp) }
                ? "chunks of '\(space.name)' move in addition"
                : "chunks of '\(space.name)' are only on nodes that do not answer"
        }
        return notes.isEmpty ? nil : notes.joined(separator: "; ")
    }

    func amend(_ info: inout SpaceInfo, by spread: ContentsSpread) {
        info.copies = min(info.copies, spread.copies)
        info.min_copies = info.copies / 2 + 1
        info.survives = min(info.survives, info.copies - info.min_copies)
        info.asked?.copies = spread.copies
        info.settled = spread.awaited.isEmpty
        info.awaits = spread.awaited.contains(where: self.core.isUp) ? [] : spread.awaited.map(\.number)
    }
}
