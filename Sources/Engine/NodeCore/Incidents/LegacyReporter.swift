import Catalog
import Replication

/// Reports conditions as the records of earlier releases, until all nodes know facts.
struct LegacyReporter {
    /// If a record was sent so often in vain, the ledger has no place for it.
    private static let maxAttempts = 8

    /// Whether each condition in the outbox is one of these.
    private var isLegacy: [FactKey: Bool] = [:]
    private var attempts: [FactKey: (record: LegacyRecord, count: Int)] = [:]

    func reports(_ condition: NodeCondition) -> Bool { self.isLegacy[condition.key] == true }

    /// The records that the catalog lacks. What is done with leaves the outbox.
    mutating func records(from outbox: inout FactSet, for catalog: CatalogMachine, now: WallTime) -> [LegacyRecord] {
        guard outbox.count > 0 else { return [] }
        let unknown = outbox.conditions.all.filter { catalog.ledger.facts.conditions[$0.key] == nil }
        self.isLegacy = Dictionary(
            uniqueKeysWithValues: unknown.map {
                ($0.key, self.isLegacy[$0.key] ?? (!catalog.takesFacts || catalog.hasLegacyRecord(of: $0)))
            })
        guard !catalog.takesFacts || self.isLegacy.values.contains(true) else { return [] }
        var own = Ledger()
        own.take(Ledger.Report(of: Failover.nobody, seen: 0, outbox), at: now) { _ in "" }
        var records: [LegacyRecord] = []
        for assessment in own.assess(present: []) {
            for condition in assessment.conditions where self.reports(condition) {
                if let record = assessment.incident.flatMap({ self.news(of: condition, in: $0, for: catalog) }) {
                    records.append(record)
                } else if condition.isOver {
                    outbox.conditions.removeAll { $0.key == condition.key }
                    self.attempts[condition.key] = nil
                }
            }
        }
        if !catalog.takesFacts, outbox.conditions.all.isEmpty { outbox = FactSet() }
        return records
    }

    private mutating func news(of condition: NodeCondition, in incident: Incident, for catalog: CatalogMachine)
        -> LegacyRecord?
    {
        // A node's own absence is a record only if no peer has seen it.
        if condition.cause == .allDown, !condition.isOver || catalog.hasLegacyRecord(of: condition) { return nil }
        guard let record = LegacyRecord(condition, of: incident, version: catalog.version) else { return nil }
        let count = self.attempts[condition.key].map { $0.record == record ? $0.count : 0 } ?? 0
        let isDone = count >= Self.maxAttempts || catalog.has(record)
        self.attempts[condition.key] = (record, isDone ? Self.maxAttempts : count + 1)
        return isDone ? nil : record
    }
}
