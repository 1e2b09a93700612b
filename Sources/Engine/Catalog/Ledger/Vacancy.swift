import Replication

/// A time in which no running node had the floating address, as one or more nodes saw it.
struct Vacancy {
    /// Oldest first, and not empty.
    private(set) var conditions: [NodeCondition]
    private let present: Set<NodeID>

    /// - Parameters:
    ///   - conditions: those with the cause `noHolder`.
    ///   - present: the nodes that can still report.
    static func all(among conditions: [NodeCondition], present: Set<NodeID>) -> [Vacancy] {
        var all: [Vacancy] = []
        for condition in conditions.sorted(by: { $0.span.start < $1.span.start }) {
            if let last = all.last, last.lasts(until: condition.span.start) {
                all[all.count - 1].conditions.append(condition)
            } else {
                all.append(Vacancy(conditions: [condition], present: present))
            }
        }
        return all
    }

    var isOver: Bool { self.end != nil }
    private var first: NodeCondition { self.conditions[0] }
    private var start: WallTime { self.first.time.earlier(by: self.first.window) }

    private func lasts(until time: UInt64) -> Bool {
        guard let end = self.end else { return true }
        return time <= end.nanoseconds
    }

    /// Nil while it lasts. An observer that has restarted meanwhile may have seen the end late.
    private var end: WallTime? {
        // An observer that is gone will never report an end, so only those that are present are waited for.
        guard !self.conditions.contains(where: { !$0.isOver && self.present.contains($0.observer) }) else { return nil }
        let ended = self.conditions.filter(\.isOver)
        let watched = ended.filter { !$0.isResumed }
        return (watched.isEmpty ? ended : watched).map { $0.time.later(by: $0.ceased ?? 0) }.max()
    }

    /// Whether the fault had befallen the last holder when the vacancy began.
    func follows(_ fault: DiagnosedFault) -> Bool {
        let onset = TimeSpan(self.start, self.first.time)
        return fault.nodes.contains(self.first.subject)
            && fault.clues.contains { ($0.cause.stopsService || $0.cause.isOfDisk) && $0.span.touches(onset) }
    }

    /// Its own line, if no fault explains it. `add(to:)` completes it.
    var incident: Incident {
        Incident(
            id: self.first.filing.incident, cause: .noHolder, node: self.first.subject,
            nodes: Set(self.conditions.map(\.subject)).sorted(), observer: self.first.observer,
            detected: self.first.time, window: self.first.window, back: 0, rates: self.first.rates)
    }

    /// The clients of the address were without service until its end, whatever the spaces did.
    func add(to incident: inout Incident) {
        incident.id = min(incident.id, self.conditions.map(\.filing.incident).min() ?? .max)
        guard let end else { return }
        incident.outage = max(incident.outage ?? 0, end.since(max(self.start, incident.detected)))
        incident.back = incident.back.map { max($0, end.since(incident.detected)) }
        incident.actions.append("no host held the floating address for \(end.since(self.start) / 1_000_000) ms")
    }
}
