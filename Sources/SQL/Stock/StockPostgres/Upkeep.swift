import Accounts
import Authentication
import Locking
import PostgresFailover
import Replication

/// Runs the `RoleKeeper` and the `SlotKeeper` of one space, on a thread of its own.
struct Upkeep {
    private static let interval = Nanoseconds.seconds(1)

    let space: PostgresSpace

    private var accountsGeneration: UInt64 { self.space.node.authenticator.table.generation }

    func run() {
        while case let shared = self.space.shared.value, !shared.isEnded {
            let generation = self.accountsGeneration
            self.space.roles.catchUp(self.space)
            let survey = try? self.tendSlots(shared)
            self.space.shared.quietly {
                // The choice of a primary goes by the last survey, and a server that is slow to answer still has its slots.
                guard $0.record.phase != .fencing, survey != nil || $0.probed == nil else { return }
                $0.slots = survey ?? SlotKeeper.Survey()
            }
            let mark = SetupMark(shared.record)
            self.space.shared.wait(atMost: Self.interval) { latest -> Bool? in
                guard self.accountsGeneration == generation else { return true }
                let isNew = latest.record.epoch != shared.record.epoch || latest.probed?.run != shared.probed?.run
                return latest.isEnded || isNew || SetupMark(latest.record) != mark ? true : nil
            }
        }
    }

    private func tendSlots(_ shared: PostgresSpace.Shared) throws -> SlotKeeper.Survey {
        guard let specification = shared.record.specification, specification.decodes == true else {
            return SlotKeeper.Survey()
        }
        guard shared.record.phase == .serving else { return shared.probed == nil ? SlotKeeper.Survey() : shared.slots }
        if shared.gate?.term == shared.record.term {
            return try self.space.slots.tendPrimary(of: self.space, specification)
        }
        return try self.space.slots.tendStandby(
            of: self.space, isInService: self.space.isStandby(in: shared.record.term))
    }
}
