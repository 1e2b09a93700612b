import AdminAPI
import Catalog

/// The facts from which a `Verdict` and a `Summary` follow.
struct Situation {
    typealias Answer = Summary.Answer

    var own: NodeReport
    /// Its own, and those that describe the other nodes' states.
    var reports: [NodeReport]
    /// Also those from across a partition.
    var witnesses: [NodeReport]
    var nodes: [Overview.Node]
    var spaces: [Overview.Space]
    var incidents: [LedgerEntry]
    /// False if no node sent the incidents.
    var knowsLedger: Bool

    var servingPeers: [Int] {
        self.witnesses.filter { $0.not_ready == nil }.map(\.status.id).filter { $0 != self.own.status.id }.sorted()
    }

    /// The spaces that no node serves.
    var unserved: [String] {
        ServiceLevel.unserved(of: self.spaces.map(\.name), served: self.witnesses.map(\.servedSpaces))
    }

    var fullSpaces: [String] { Set(self.reports.flatMap { $0.full_spaces ?? [] }).sorted() }

    var open: [LedgerEntry] {
        let isFollowed = self.witnesses.contains { $0.follows_incidents != false }
        return isFollowed ? self.incidents.filter { !$0.isOver } : []
    }

    /// Other nodes have the majority that this one lacks.
    var isPartitioned: Bool { !self.own.has_majority && !self.servingPeers.isEmpty }
    /// Nodes with empty disks, which nothing refills while there is no majority.
    var lostDisks: [Int] {
        self.reports.contains(where: \.has_majority) ? [] : Set(self.reports.flatMap(\.new_disks)).sorted()
    }
    var lostChunks: Int { self.reports.compactMap { $0.status.chunks?.lost }.max() ?? 0 }

    var catchUps: [(node: Int, catchUp: NodeStatus.CatchUp)] {
        self.nodes.compactMap { node in
            NodeStatus.CatchUp(of: node.id, by: self.reports.map(\.status)).map { (node.id, $0) }
        }
    }

    var quarantined: Int { self.own.quarantined_writes ?? 0 }

    func nodes(in states: NodeState...) -> [Overview.Node] { self.nodes.filter { states.contains($0.state) } }

    func summary(with verdict: Verdict) -> Summary {
        let steps = self.steps(for: verdict)
        let blindSpots =
            verdict.unchecked.isEmpty ? "" : " Disk and memory of \(named(verdict.unchecked)) are unknown."
        let nothing = Answer(title: "Nothing to do", detail: self.tolerance + self.zoneTolerance + blindSpots)
        return Summary(
            level: verdict.level, headline: verdict.headline, clients: self.clients, lost: self.lost,
            repair: self.repair, action: steps.first ?? nothing, steps: steps)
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
        guard self.fullSpaces.isEmpty else {
            return Answer(title: "Partly served", detail: "Writes that add data to \(listed(self.fullSpaces)) fail.")
        }
        guard self.refusedSpaces.isEmpty else {
            return Answer(title: "Partly served", detail: "Requests for \(listed(self.refusedSpaces)) wait or fail.")
        }
        if !self.findingsOnAddress.isEmpty {
            return Answer(title: "Partly served", detail: "Connections to the floating address fail.")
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
        let loss = self.incidents.map(\.lastingLoss).reduce(.exactly(0), +)
        if let count = loss.count, self.quarantined > count {
            return Answer(
                title: counted(self.quarantined, "write"), detail: "Check the quarantine.",
                command: "kintsugi quarantine list")
        }
        if let last = self.incidents.last(where: { loss == .unknown ? $0.loss == .unknown : !$0.lastingLoss.isNone }) {
            let title =
                loss.quantity.prefix(1).uppercased() + loss.quantity.dropFirst()
                + (loss.bound >= WriteLoss.unknown.bound ? "" : loss.bound == 1 ? " write" : " writes")
            return switch loss {
            case .unknown:
                Answer(title: title, detail: "The cluster continued from older disks in incident \(last.id).")
            case .atMost:
                Answer(
                    title: title,
                    detail: "A space failed over. Only the disks of its absent copies can give the count.")
            case .exactly:
                Answer(
                    title: title, detail: "Most recently in incident \(last.id). Check the quarantine.",
                    command: "kintsugi quarantine list")
            }
        }
        guard self.knowsLedger else { return Answer(title: "Unknown", detail: "The incidents could not be read.") }
        let scope =
            self.incidents.flatMap(\.groups).contains { $0.space_dropped == true }
            ? " of a space that still exists" : ""
        return self.own.has_majority && self.unserved.isEmpty
            ? Answer(title: "Nothing", detail: "No listed incident lost an acknowledged write\(scope).")
            : Answer(title: "Nothing so far", detail: "Absent nodes may hold the newest writes. Keep their disks.")
    }

    private var repair: Answer {
        if let lockout = self.lockouts.first {
            return Answer(title: "Not automatic", detail: "The other nodes refuse node \(lockout.node).")
        }
        if let report = self.reports.first(where: \.hasDeadDisk) {
            return Answer(title: "Not automatic", detail: "Node \(report.status.id) needs a new disk.")
        }
        if let (node, catchUp) = self.catchUps.first {
            let (done, total) = (catchUp.bytes_sent, catchUp.bytes_sent &+ catchUp.bytes_left)
            let title = catchUp.seconds_left.map { "About \(duration(Double($0) * 1000)) left" } ?? "In progress"
            return Answer(
                title: catchUp.is_outrun ? "Outrun by writes" : title,
                detail: "Node \(node) has \(size(done)) of \(size(total)).",
                progress: Double(done) / Double(max(1, total)))
        }
        if self.own.has_majority, let node = self.nodes.first(where: { $0.progress != nil }),
            let progress = node.progress
        {
            let amount =
                progress.unit == .bytes
                ? "\(size(progress.done)) of \(size(progress.total))"
                : "\(progress.done) of \(progress.total) \(progress.unit)"
            return Answer(
                title: progress.seconds_left.map { "About \(duration(Double(max(1, $0)) * 1000)) left" }
                    ?? "In progress",
                detail: "Node \(node.id) has \(amount).",
                progress: Double(progress.done) / Double(max(1, progress.total)))
        }
        if !self.lostDisks.isEmpty, self.nodes(in: .down).isEmpty {
            return Answer(title: "Not automatic", detail: "Too few nodes have their disks.")
        }
        let awaited = self.nodes(in: .down, .cutOff, .sick).map(\.id).filter {
            self.own.has_majority || ($0 == self.own.status.id) == self.isPartitioned
        }
        if !awaited.isEmpty {
            return Answer(title: "Waiting for \(named(awaited))", detail: "The repair then starts automatically.")
        }
        if self.open.isEmpty, self.nodes(in: .recovering, .starting, .joining).isEmpty {
            return Answer(title: "None needed", detail: "No incident is open.")
        }
        return Answer(title: "In progress", detail: "Not every node is in full service yet.")
    }
}
