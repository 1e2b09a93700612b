import Catalog
import Replication

/// Reports conditions as the records of earlier releases, until all nodes know facts.
struct LegacyReporter {
    /// If a record was sent so often in vain, the ledger has no place for it.
    private static let maxAttempts = 8
    /// PostgreSQL starts after the node, and may fail over then.
    private static let patienceForSupervised = Nanoseconds.seconds(60)

    /// For each condition in the outbox, whether it is reported as a legacy record.
    private var isLegacy: [FactKey: Bool] = [:]
    private var attempts: [FactKey: (record: LegacyRecord, count: Int)] = [:]

    func reports(_ condition: NodeCondition) -> Bool { self.isLegacy[condition.key] == true }

    /// The records that the catalog lacks. Conditions that are over and need no further record leave the outbox.
    mutating func records(
        from outbox: inout FactSet, for catalog: CatalogMachine, supervised: [GroupID: SupervisedSpace], now: WallTime
    ) -> [LegacyRecord] {
        guard outbox.count > 0 else { return [] }
        let unknown = outbox.conditions.all.filter { catalog.ledger.facts.conditions[$0.key] == nil }
        // A condition keeps the form in which it was first reported, or the ledger would have it twice.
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
                var incident: Incident? = assessment.incident
                if condition.cause == .allDown, condition.isOver {
                    let isRecent: Bool = now.nanoseconds < condition.key.time.nanoseconds &+ Self.patienceForSupervised
                    if isRecent, supervised.values.contains(where: { !$0.isServing }) { continue }
                    for failover in Self.unwitnessedLosses(in: catalog, supervised, now: now) {
                        incident?.failovers.removeAll { $0.key.group == failover.key.group }
                        incident?.failovers.append(failover)
                    }
                }
                if let record = incident.flatMap({ self.news(of: condition, in: $0, for: catalog) }) {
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

    /// Each space's latest failover, if it may have lost writes and no witness has reported it. After a power cut no node
    /// remembers who led, and a record counts only the losses of the failovers that it lists.
    private static func unwitnessedLosses(
        in catalog: CatalogMachine, _ supervised: [GroupID: SupervisedSpace], now: WallTime
    ) -> [Failover] {
        var lossy: [Failover] = supervised.values.compactMap { $0.failovers.last }.filter { !$0.loss.isNone }
        for (group, record) in catalog.records.all {
            let silent: NodeID? = record.silent.last { $0.term == record.term }?.member.node
            let tail: TailLedger.Item? = catalog.tails.item(of: group, record.term)
            guard silent != nil || tail != nil else { continue }
            let former: NodeID? = silent ?? tail?.files.first?.node
            lossy.append(Failover(of: group, term: record.term, from: former, to: record.primary?.member.node, at: now))
        }
        let changes: [LegacyRecord.GroupChange] = catalog.legacy.filter { $0.cause != .allDown }.flatMap { $0.changes }
        let witnessed: [Failover.Key] = changes.map { Failover.Key(group: $0.group, term: $0.term) }
        return lossy.filter { !witnessed.contains($0.key) }.sorted { $0.key < $1.key }
    }

    private mutating func news(of condition: NodeCondition, in incident: Incident, for catalog: CatalogMachine)
        -> LegacyRecord?
    {
        // A node's own absence is a record only if no peer has seen it.
        if condition.cause == .allDown, !condition.isOver || catalog.hasLegacyRecord(of: condition) { return nil }
        guard let record = LegacyRecord(condition, of: incident, version: catalog.version) else { return nil }
        // A record that has changed since the last attempt gets attempts of its own.
        let earlier = self.attempts[condition.key]
        let count = earlier?.record == record ? (earlier?.count ?? 0) : 0
        let isDone = count >= Self.maxAttempts || catalog.has(record)
        self.attempts[condition.key] = (record, isDone ? Self.maxAttempts : count + 1)
        return isDone ? nil : record
    }
}
