import PostgresFailover
import Replication

/// Runs the `RoleKeeper` and the `SlotKeeper` of one space, on a thread of its own.
struct Upkeep {
    private static let interval = Nanoseconds.seconds(1)

    let space: PostgresSpace

    func run() {
        while case let shared = self.space.shared.value, !shared.isEnded {
            self.space.roles.catchUp(self.space)
            // After a failure the server has nothing to show, and the next round tries again.
            let survey = (try? self.tendSlots(shared)) ?? SlotKeeper.Survey()
            // The choice of a primary goes by the last survey.
            self.space.shared.quietly { if $0.record.phase != .fencing { $0.slots = survey } }
            let mark = SetupMark(shared.record)
            self.space.shared.wait(atMost: Self.interval) {
                $0.isEnded || $0.record.epoch != shared.record.epoch || SetupMark($0.record) != mark ? true : nil
            }
        }
    }

    private func tendSlots(_ shared: PostgresSpace.Shared) throws -> SlotKeeper.Survey? {
        guard let specification = shared.record.specification, specification.decodes == true,
            shared.record.phase == .serving
        else { return nil }
        if shared.gate?.term == shared.record.term {
            return try self.space.slots.tendPrimary(of: self.space, specification)
        }
        return self.space.isStandby(in: shared.record.term) ? try self.space.slots.tendStandby(of: self.space) : nil
    }
}
