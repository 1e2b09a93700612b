package import Catalog
import Formats
import Replication

/// The facts that wait on a node, as they are kept beside its journal for its next run.
///
/// In an envelope (`IncidentsEnvelope`): 12 zero bytes, and a `FactSet`. Up to 0.8.0: u64 boot, u32 count, and for each
/// incident two u64 times, u32 groups of 16 bytes each, and a `LegacyRecord`.
package struct OpenIncidents: Sendable, Equatable {
    /// Counts the writes of all runs. Of the two copies, the one with the higher number is used.
    package var number: UInt64 = 0
    package var facts = FactSet()

    package init() {}

    package var file: [UInt8] {
        IncidentsEnvelope.close([UInt8](repeating: 0, count: 12) + self.facts.encoded, number: self.number)
    }

    /// The later of the copies that can be read. If none can, the result is empty, and what earlier runs had not
    /// reported is lost.
    ///
    /// - Parameter copies: the bytes of each copy that exists.
    package static func latest(of copies: [[UInt8]]) -> OpenIncidents {
        copies.compactMap { OpenIncidents(file: $0) }.max { $0.number < $1.number } ?? OpenIncidents()
    }

    /// Nil unless the bytes are a complete file of this kind.
    package init?(file bytes: [UInt8]) {
        guard let (number, body) = IncidentsEnvelope.open(bytes), let facts = body.withUnsafeBytes(Self.facts) else {
            return nil
        }
        self.number = number
        self.facts = facts
    }

    private static func facts(in body: UnsafeRawBufferPointer) -> FactSet? {
        var cursor = ByteCursor(body)
        var facts = FactSet()
        guard cursor.u64() != nil, let count = cursor.u32() else { return nil }
        // The present format begins like an old file without incidents, and goes on with its facts.
        if count == 0, !cursor.isAtEnd { return FactSet(encoded: cursor.rest) }
        for _ in 0..<count {
            guard cursor.bytes(16) != nil, let groups = cursor.u32(), cursor.bytes(16 * Int(groups)) != nil else {
                return nil
            }
            var offset = cursor.offset
            guard let record = LegacyRecord(body, at: &offset) else { return nil }
            _ = cursor.bytes(offset - cursor.offset)
            for condition in record.conditions { facts.conditions.take(condition) }
        }
        // Bytes that are left over show that the file is not of this format.
        return cursor.isAtEnd ? facts : nil
    }
}

/// Schedules the writes of the file of open incidents: one at a time, with a second's pause after a failure.
struct IncidentFile {
    private var number: UInt64
    private var isWriting = false
    private var failedAt: Instant?
    /// The size of the write under way.
    var bytes = 0

    /// - Parameter number: the number of the last write.
    init(after number: UInt64) { self.number = number }

    var hasFailed: Bool { self.failedAt != nil }

    /// - Parameter isBad: whether a copy is known to be damaged.
    /// - Returns: the number of the writing that may begin now.
    mutating func begin(now: Instant, isBad: (NodeFile) -> Bool) -> UInt64? {
        guard !self.isWriting else { return nil }
        if let failedAt, now - failedAt < .seconds(1) { return nil }
        self.isWriting = true
        // The two copies are written in turn, by the number's parity. After a failed write, or if the last copy is
        // damaged, that same copy is written again. The other may be the only good one, and must be left alone until
        // then.
        self.number += self.hasFailed || isBad(.incidents(self.number)) ? 2 : 1
        return self.number
    }

    /// - Returns: whether it was the writing under way.
    mutating func ended(_ number: UInt64, failedAt: Instant?) -> Bool {
        // A late result of an earlier write must not end the one under way.
        guard self.isWriting, number == self.number else { return false }
        self.isWriting = false
        self.failedAt = failedAt
        return true
    }
}
