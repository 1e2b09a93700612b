import Replication

/// For the simulators. Each returns what is wrong, or nil.
extension Ledger {
    /// A loss only narrows, and nothing else changes a closed line.
    package func contradiction(of earlier: Ledger) -> String? {
        for before in earlier.facts.failovers.all {
            guard let loss = self.facts.failovers[before.key]?.loss,
                loss == before.loss || before.loss.count == nil && loss.bound <= before.loss.bound
            else { return "\(before.key) had \(before.loss), and has \(self.facts.failovers[before.key]?.loss as Any)" }
        }
        for var before in earlier.closed {
            let line = self.closed.first { $0.id == before.id }
            if line?.failovers.map(\.key) == before.failovers.map(\.key) { before.failovers = line!.failovers }
            guard line == before else { return "the closed incident \(before.id) has changed" }
        }
        return nil
    }

    /// When all is calm: grouping has lost no fact, and the totals are those of the facts.
    package var omission: String? {
        func line(_ filing: Filing) -> Incident? { self.closed.first { $0.id == filing.incident } }
        if let fact = self.facts.conditions.all.first(where: { line($0.filing) == nil }) {
            return "no line has \(fact)"
        }
        for fact in self.facts.interruptions.all where fact.isNotable {
            guard let line = line(fact.filing), line.delays[fact.observer] ?? 0 >= fact.longestWait,
                line.refused >= fact.refused
            else { return "no line has \(fact)" }
        }
        for fact in self.facts.failovers.all where !fact.loss.isNone {
            guard line(fact.filing)?.failovers.first(where: { $0.key == fact.key })?.loss == fact.loss else {
                return "no line has \(fact)"
            }
        }
        for row in self.availability.rows {
            let refused = self.facts.interruptions.all.filter { $0.group == row.group }.map(\.refused).reduce(0, +)
            let total = row.periods.map(\.totals.refused).reduce(0, +)
            // Totals outlast the facts that have made room.
            guard self.facts.interruptions.horizon == nil ? total == refused : total >= refused else {
                return "\(row) lacks some of \(refused) refusals"
            }
        }
        return nil
    }

    /// The facts in short, to explain a failure.
    package var story: String {
        func ms(_ time: Nanoseconds?) -> String { time.map { "\($0 / 1_000_000)" } ?? "-" }
        func head(_ fact: some Fact) -> String {
            "\n  #\(fact.filing.incident)\(fact.filing.isClosed ? "" : " open") at \(ms(fact.time.since(self.since ?? fact.time))): "
        }
        let conditions = self.facts.conditions.all.map {
            head($0)
                + "\($0.observer) saw \($0.subject)/\($0.run) \($0.cause), window \(ms($0.window)) ceased \(ms($0.ceased)) back \(ms($0.back))"
        }
        let interruptions = self.facts.interruptions.all.filter { $0.group == .default || !$0.isOver }.map {
            head($0)
                + "\($0.observer) awaited \($0.blamed) in \($0.group) for \(ms($0.length)), out \(ms($0.outage)) wait \(ms($0.longestWait)) refused \($0.refused)"
        }
        return
            (conditions + interruptions
            + self.failovers(of: .default).map { head($0) + "\($0.from) -> \($0.to) in \($0.key.term), \($0.loss)" })
            .joined()
    }
}
