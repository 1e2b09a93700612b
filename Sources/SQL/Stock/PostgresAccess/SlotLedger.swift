import SQLText

/// The logical slots that consumers have made, and those that the primary has.
///
/// PostgreSQL does not replicate a slot's existence. Without this ledger a consumer that creates its slot if there is none
/// would do so after a failover, and silently miss the changes in between.
package struct SlotLedger: Equatable, Sendable {
    package static let maxSlots = 16

    /// Created, and not dropped by a consumer since. They are kept in the database, and so replicated.
    package var promised: Set<String>
    package let present: Set<String>

    package init(promised: Set<String>, present: Set<String>) {
        self.promised = promised
        self.present = present
    }

    package var lost: Set<String> { self.promised.subtracting(self.present) }

    /// The SQL that the server gets instead of the command, if any. So its answer comes in order, and in the usual form.
    package func replacement(for command: StreamCommand) -> String? {
        switch command {
        case .harmless: return nil
        case .refused(let reason): return Self.failure("42501", reason, hint: "See docs/postgres.md#change-streams.")
        case .create(let slot) where self.lost.contains(slot), .use(let slot) where self.lost.contains(slot):
            return Self.failure(
                "55000", "the replication slot \"\(slot)\" was lost, and changes since its last position are missing",
                hint: "Drop the slot, create it again, and copy the data anew.")
        case .create(let slot) where self.promised.union(self.present).subtracting([slot]).count >= Self.maxSlots:
            return Self.failure("53400", "a space has at most \(Self.maxSlots) logical slots", hint: "Drop one.")
        case .drop(let slot) where self.lost.contains(slot): return "DO 'BEGIN END'"
        case .create, .use, .drop: return nil
        }
    }

    /// Follows a command that the server has answered, whether with success or not.
    package mutating func note(_ command: StreamCommand) {
        switch command {
        case .create(let slot), .use(let slot): if self.present.contains(slot) { self.promised.insert(slot) }
        case .drop(let slot): if !self.present.contains(slot) { self.promised.remove(slot) }
        case .harmless, .refused: break
        }
    }

    private static func failure(_ code: String, _ message: String, hint: String) -> String {
        "DO "
            + literal(
                "BEGIN RAISE USING ERRCODE = '\(code)', MESSAGE = \(literal(message)), HINT = \(literal(hint)); END")
    }
}
