import AdminAPI

/// What an operator needs first: one sentence, and the answers to four questions.
struct Summary: Encodable, Equatable, Sendable {
    enum Level: String, Encodable, Sendable {
        case healthy, degraded, unavailable
    }

    struct Answer: Encodable, Equatable, Sendable {
        var title: String
        var detail: String
        /// From 0 to 1.
        var progress: Double?
        /// What to type.
        var command: String?
    }

    var level: Level
    var headline: String
    var clients: Answer
    var lost: Answer
    var repair: Answer
    var action: Answer
    /// Everything that the operator should do, most urgent first.
    var steps: [Answer]
}

/// The facts that a `Summary` puts into words.
struct Situation {
    typealias Answer = Summary.Answer

    var own: NodeReport
    var reports: [NodeReport]
    var nodes: [Overview.Node]
    var spaces: [Overview.Space]
    var incidents: [LedgerEntry]
    var servingPeers: [Int]

    var unserved: [String] { self.spaces.filter { $0.failures_tolerated < 0 }.map(\.name) }
    var open: [LedgerEntry] { self.incidents.filter { !$0.isClosed } }
    /// Other nodes have the majority that this one lacks.
    var isPartitioned: Bool { !self.own.has_majority && !self.servingPeers.isEmpty }
    /// Nodes with empty disks, which nothing refills while there is no majority.
    var lostDisks: [Int] {
        self.reports.contains(where: \.has_majority) ? [] : Set(self.reports.flatMap(\.new_disks)).sorted()
    }
    var lostChunks: Int { self.reports.compactMap { $0.status.chunks?.lost }.max() ?? 0 }

    var quarantined: Int { self.own.quarantined_writes ?? 0 }

    func nodes(in states: String...) -> [Overview.Node] { self.nodes.filter { states.contains($0.state) } }

    var summary: Summary {
        let steps = self.steps
        let (level, headline) = self.headline(needsAction: !steps.isEmpty)
        return Summary(
            level: level, headline: headline, clients: self.clients, lost: self.lost, repair: self.repair,
            action: steps.first
                ?? Answer(title: "Nothing to do", detail: self.tolerance + self.zoneTolerance + self.blindSpots),
            steps: steps)
    }

    private func headline(needsAction: Bool) -> (Summary.Level, String) {
        let me = self.own.status.id
        if self.isPartitioned { return (.degraded, "Node \(me) is partitioned from the majority.") }
        guard self.own.has_majority else { return (.unavailable, "Not serving: node \(me) cannot reach a majority.") }
        if let reason = self.own.not_ready {
            return (self.servingPeers.isEmpty ? .unavailable : .degraded, "Node \(me) is not serving: \(reason).")
        }
        guard self.unserved.isEmpty else { return (.unavailable, "Not serving \(listed(self.unserved)).") }
        let states: KeyValuePairs = [
            "down": "down", "cut-off": "partitioned", "sick": "unable to write to disk", "recovering": "being repaired",
            "starting": "starting", "joining": "joining",
        ]
        for (state, words) in states {
            let ids = self.nodes(in: state).map(\.id)
            if !ids.isEmpty {
                return (.degraded, "Serving, but \(named(ids)) \(ids.count == 1 ? "is" : "are") \(words).")
            }
        }
        if let incident = self.open.last {
            return (.degraded, "Serving, with an open \(incident.kind) incident on \(named(incident.blamed)).")
        }
        return needsAction ? (.degraded, "Serving, but the cluster needs attention.") : (.healthy, "All is well.")
    }

    private var blindSpots: String {
        let silent = self.nodes(in: "up").filter { $0.resources == nil }.map(\.id)
        return silent.isEmpty
            ? "" : " Disk and memory of \(named(silent)) are unknown: no report came from the Redis port."
    }

    var tolerance: String {
        guard let least = self.spaces.map(\.failures_tolerated).min(), least >= 0 else { return "" }
        guard least == 0 else { return "Every space survives the failure of \(counted(least, "more node"))." }
        return "One more failure would stop \(listed(self.spaces.filter { $0.failures_tolerated == 0 }.map(\.name)))."
    }

    private var zoneTolerance: String { self.own.spaces.zoneTolerance.map { " " + $0 } ?? "" }

    private var clients: Answer {
        if self.own.not_ready != nil {
            return self.servingPeers.isEmpty
                ? Answer(title: "Not served", detail: "Requests wait, then fail.")
                : Answer(title: "Served elsewhere", detail: "They can use \(named(self.servingPeers)).")
        }
        guard self.unserved.isEmpty else {
            return Answer(
                title: self.unserved.count < self.spaces.count ? "Partly served" : "Not served",
                detail: "Writes to \(listed(self.unserved)) wait or fail.")
        }
        let delay = self.open.flatMap(\.delay_ms.values).max()
        return Answer(
            title: "Served", detail: delay.map { "They waited at most \(duration($0))." } ?? "Every space is available."
        )
    }

    private var lost: Answer {
        if self.lostChunks > 0 {
            return Answer(title: "\(counted(self.lostChunks, "chunk")) of files", detail: "No node has a valid copy.")
        }
        if !self.lostDisks.isEmpty {
            return Answer(
                title: "Unknown", detail: "The lost data of \(named(self.lostDisks)) may have held the newest writes.")
        }
        if let rollback = self.incidents.last(where: { $0.cause == "rolled back" }) {
            return Answer(
                title: "Unknown", detail: "The cluster continued from older disks in incident \(rollback.id).")
        }
        let known = self.incidents.reduce(0) { $0 + $1.writesLost }
        let possible = self.incidents.flatMap(\.groups).filter { $0.writes_lost == nil }.reduce(0) {
            $0 + $1.writes_lost_max
        }
        if possible > 0 {
            return Answer(
                title: "Up to \(counted(known + possible, "write"))",
                detail: "A primary-backup space failed over. Only its former primary's disk can give the count.")
        }
        if self.quarantined > known {
            return Answer(
                title: counted(self.quarantined, "write"), detail: "Check the quarantine.",
                command: "kintsugi quarantine list")
        }
        if let last = self.incidents.last(where: { $0.writesLost > 0 }) {
            return Answer(
                title: counted(known, "write"), detail: "Most recently in incident \(last.id). Check the quarantine.",
                command: "kintsugi quarantine list")
        }
        // No node timed a failover that happened while all were down.
        let mayHaveLost =
            !self.nodes(in: "down").isEmpty && self.incidents.contains { $0.cause == "all down" }
            && self.own.spaces.contains { $0.strategy == "primary-backup" }
        return self.own.has_majority && self.unserved.isEmpty && !mayHaveLost
            ? Answer(title: "Nothing", detail: "No listed incident lost an acknowledged write.")
            : Answer(title: "Nothing so far", detail: "Absent nodes may hold the newest writes. Keep their disks.")
    }

    private var repair: Answer {
        if self.own.has_majority, let node = self.nodes.first(where: { $0.progress != nil }),
            let progress = node.progress
        {
            let amount =
                progress.unit == "bytes"
                ? "\(size(progress.done)) of \(size(progress.total))"
                : "\(progress.done) of \(progress.total) \(progress.unit)"
            return Answer(
                title: progress.seconds_left.map { "About \(duration(Double(max(1, $0)) * 1000)) left" }
                    ?? "In progress",
                detail: "Node \(node.id) has \(amount).",
                progress: Double(progress.done) / Double(max(1, progress.total)))
        }
        if !self.lostDisks.isEmpty, self.nodes(in: "down").isEmpty {
            return Answer(title: "Not automatic", detail: "Too few nodes have their disks.")
        }
        let awaited = self.nodes(in: "down", "cut-off", "sick").map(\.id).filter {
            self.own.has_majority || ($0 == self.own.status.id) == self.isPartitioned
        }
        if !awaited.isEmpty {
            return Answer(title: "Waiting for \(named(awaited))", detail: "The repair then starts automatically.")
        }
        if self.open.isEmpty, self.nodes(in: "recovering", "starting", "joining").isEmpty {
            return Answer(title: "None needed", detail: "No incident is open.")
        }
        return Answer(title: "In progress", detail: "Not every node is in full service yet.")
    }
}
