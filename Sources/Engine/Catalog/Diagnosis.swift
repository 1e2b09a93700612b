import Replication

/// Groups the ledger's records into faults.
///
/// No observer can tell a frozen peer from a cut cable, and one fault leaves several records:
///
/// 1. Node 3 is isolated. Nodes 1 and 2 record that it is silent.
/// 2. Node 3 returns, and records that 1 and 2 were silent at the same time. So it was running, and the network had failed.
///
/// This runs when the ledger is read. It changes no replicated state, so its rules need no protocol version.
struct Diagnosis {
    /// The records of one fault are at most this far apart in the ledger.
    static let reach = 64

    private var records: [LedgerRecord]
    /// A union-find forest, in which the root is a fault's first record.
    private var parents: [Int]

    /// O(records × `reach`).
    init(_ records: [LedgerRecord]) {
        self.records = records
        self.parents = Array(records.indices)
        let pairs = self.contemporaries
        for (a, b) in pairs where records[a].isMirrored(by: records[b]) {
            self.records[a].isOfNetwork = true
            self.records[b].isOfNetwork = true
        }
        for (a, b) in pairs where self.records[a].explains(self.records[b]) || self.records[b].explains(self.records[a])
        {
            let roots = (self.root(of: a), self.root(of: b))
            self.parents[max(roots.0, roots.1)] = min(roots.0, roots.1)
        }
    }

    /// Oldest first.
    var faults: [DiagnosedFault] {
        var groups = [[LedgerRecord]](repeating: [], count: self.records.count)
        for (at, record) in self.records.enumerated() { groups[self.root(of: at)].append(record) }
        return groups.filter { !$0.isEmpty }.map(DiagnosedFault.init)
    }

    private var contemporaries: [(Int, Int)] {
        let spans = self.records.map(\.span)
        return spans.indices.flatMap { b in
            (max(0, b - Self.reach)..<b).filter { spans[$0].gap(to: spans[b]) <= LedgerRecord.Span.spread }.map {
                ($0, b)
            }
        }
    }

    private func root(of record: Int) -> Int {
        var at = record
        while self.parents[at] != at { at = self.parents[at] }
        return at
    }
}

/// A record, with what `Diagnosis` compares it by.
struct LedgerRecord {
    /// By the observers' wall clocks: from the last sign of health until the first of them saw the end.
    struct Span {
        /// The observers of one fault notice it within this time of each other.
        static let spread = Nanoseconds.seconds(3)

        let start: UInt64
        /// `.max` while it lasts.
        let end: UInt64

        var hasEnded: Bool { self.end != .max }
        var length: Nanoseconds { self.end - self.start }

        func overlap(with other: Span) -> Nanoseconds {
            excess(min(self.end, other.end), over: max(self.start, other.start))
        }

        func gap(to other: Span) -> Nanoseconds { excess(max(self.start, other.start), over: min(self.end, other.end)) }

        func starts(with other: Span) -> Bool {
            max(self.start, other.start) - min(self.start, other.start) <= Self.spread
        }

        /// A mere overlap would also match two faults in quick succession.
        func coincides(with other: Span) -> Bool {
            self.starts(with: other) && self.overlap(with: other) > min(self.length, other.length) / 2
        }
    }

    /// Its number in the ledger, or 0 if only this node knows of it.
    let number: UInt64
    let incident: Incident
    let span: Span
    fileprivate(set) var isOfNetwork: Bool

    init(_ incident: Incident, number: UInt64) {
        self.number = number
        self.incident = incident
        self.isOfNetwork = incident.kind == .network
        // Damage is dated by its discovery, because its window can reach back for days.
        let starts = incident.accounts.map {
            excess($0.detected.nanoseconds, over: incident.kind == .data ? 0 : $0.window)
        }
        let ends = incident.accounts.map { saturating($0.detected.nanoseconds, $0.back ?? $0.closed ?? .max) }
        self.span = Span(start: starts.min()!, end: ends.min()!)
    }

    var node: NodeID { self.incident.node }
    var cause: Incident.Cause { self.incident.cause }

    /// Between the node and each of its observers.
    var links: Set<DiagnosedFault.Link> {
        Set(
            self.incident.accounts.filter { $0.observer != self.node }.map {
                DiagnosedFault.Link($0.observer, self.node)
            })
    }

    /// Two processes missed each other at the same time, so both were running. A firewall that rejects looks like a kill.
    fileprivate func isMirrored(by other: LedgerRecord) -> Bool {
        func accuses(_ observer: LedgerRecord, _ accused: LedgerRecord) -> Bool {
            [.silent, .killed, .noAnswer].contains(accused.cause)
                && accused.incident.accounts.contains {
                    $0.observer == observer.node && $0.episode >> 20 == observer.incident.run
                }
        }
        return self.span.coincides(with: other.span) && accuses(self, other) && accuses(other, self)
    }

    /// Whether the other record is a symptom of the same fault. A record whose observers are gone never ends, so an overlap
    /// with an open one is never enough.
    fileprivate func explains(_ other: LedgerRecord) -> Bool {
        if self.isOfNetwork { return self.explainsByNetwork(other) }
        guard !other.isOfNetwork else { return false }
        let overlaps = self.span.overlap(with: other.span) > 0
        let isSameRun = self.node == other.node && self.incident.run == other.incident.run
        switch self.cause {
        case .diskLost:
            return self.node == other.node && overlaps && (other.incident.kind == .node || other.cause == .rot)
                && (isSameRun || other.span.start >= self.span.start || other.span.hasEnded)
        case .allDown:
            return other.incident.kind == .node && other.cause != .diskLost && self.span.coincides(with: other.span)
        case .crashed:
            // The peers saw the same run end. A core dump can keep it silent before that.
            return isSameRun
                && ([.killed, .restarted, .allDown].contains(other.cause) || other.cause == .silent && overlaps)
        case .diskStuck: return isSameRun && overlaps && other.cause == .silent
        case .diskFull:
            // Each part of a node finds the disk full by itself, and so does its next run.
            let isNextRun = self.node == other.node && other.incident.run == self.incident.run &+ 1
            return other.cause == .diskFull && (isSameRun && overlaps || isNextRun)
        case .killed, .restarted, .stopped:
            // A run ends only once. But a new disk counts its runs from the start, so the number alone proves nothing.
            return isSameRun && [.killed, .restarted, .stopped].contains(other.cause)
                && self.span.starts(with: other.span) && self.span.gap(to: other.span) < .milliseconds(100)
        case .silent, .rot, .diverged, .rolledBack, .diskReadOnly, .diskError, .clock, .noAnswer, .slowLink, .chunkPort,
            .postgresFailed, .corruptPage, .archiveGap, .restored, .halted, .diskSlow:
            return false
        }
    }

    private func explainsByNetwork(_ other: LedgerRecord) -> Bool {
        guard other.isOfNetwork else {
            // A jump in delay leaves one gap between heartbeats. And one observer may hear silence where another gets no answers.
            let isBrief = other.span.length < .seconds(1) && self.span.starts(with: other.span)
            return other.cause == .silent
                && (isBrief && !self.links.isDisjoint(with: other.links)
                    || self.node == other.node && self.span.coincides(with: other.span))
        }
        guard !Set(self.links.flatMap(\.ends)).isDisjoint(with: other.links.flatMap(\.ends)) else { return false }
        // A link that loses only large packets works until it is needed again.
        let recurs =
            self.cause == .noAnswer && other.cause == .noAnswer && self.node == other.node && self.span.hasEnded
            && self.span.start <= other.span.start && self.span.gap(to: other.span) < .seconds(1)
        let isWithin = self.span.hasEnded && self.span.overlap(with: other.span) > other.span.length / 2
        // A long delay first looks like a cut, until the timeouts have adapted.
        let isOnset = self.cause == .slowLink && self.span.starts(with: other.span)
        return recurs || isOnset || isWithin || self.span.coincides(with: other.span)
    }
}

/// The difference, or 0.
func excess(_ a: UInt64, over b: UInt64) -> UInt64 { a - min(a, b) }
