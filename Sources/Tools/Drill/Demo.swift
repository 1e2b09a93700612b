import AdminAPI
import ByteText
import Client
import Console
import FoundationEssentials
import Glibc
import Journal
package import LocalCluster
import Platform
import Replication
import Terminal

/// Runs clients on a local cluster, breaks it, and accounts for what happened.
package final class Demo {
    let directory: String
    private let asJSON: Bool
    private let began = monotonicNow()
    var cluster = LocalCluster(nodes: [])
    private(set) var workload = Workload([], on: [])
    private var recoveries: [Double] = []
    private var gaps: [Double] = []

    package init(directory: String, asJSON: Bool) {
        self.directory = directory
        self.asJSON = asJSON
    }

    /// Whether all promises were kept.
    ///
    /// - Parameter startProxy: starts a proxy for the nodes, and returns its Redis port on 127.0.0.1.
    package func run(kills: Int, clients: Int, startProxy: ([LocalNode]) throws -> Int) throws -> Bool {
        self.say("starting three nodes in \(self.directory)")
        self.cluster = try started(self.directory, nodes: 3, basePort: nil) { _ in }
        self.workload = Workload(clients: clients, on: self.cluster.nodes)
        defer { self.workload.stop() }
        self.say(
            "\(clients) clients append numbers, \(Self.list(self.cluster.nodes.map { "\(clients / 3) at node \($0.id)" })); one in fifty requests reads them back"
        )
        self.say("")
        self.say(Self.heading)
        for _ in 0..<kills { try self.breakLeader(SIGKILL) }
        if kills > 0 {
            try self.breakLeader(SIGSTOP)
            for node in self.cluster.nodes { try self.restart(node) }
            self.say("")
            try self.loseNodeOfPlainClient(startProxy)
            self.say("")
            self.say(Self.dataHeading)
            try self.rot()
            try self.wipe()
            self.say("")
            self.say(Self.nodesHeading)
            try self.replace()
        }
        return try self.account()
    }

    // MARK: Faults

    private static let heading =
        "    time  fault                     T_r ms    T_c ms      R ms      D ms  longest gap ms  P_r 1 s  P_r end"

    /// Kills or pauses whoever leads, brings it back, and waits until the account of it is closed.
    private func breakLeader(_ signal: Int32) throws {
        let leader = try self.cluster.awaitLeader()
        self.workload.setDown(leader, true)
        let fault = (ledger: self.cluster.incidents(), monotonic: monotonicNow())
        self.workload.beginMeasuring()
        try self.cluster.send(signal, to: leader)
        self.progress("node \(leader) led: \(signal == SIGKILL ? "killed" : "paused")")
        // Long enough that P_r is sampled at 1 s while the node is away.
        self.sleep(until: fault.monotonic + 1_100_000_000)
        let gap = self.workload.longestGap(now: monotonicNow())
        if signal == SIGSTOP {
            try self.cluster.send(SIGCONT, to: leader)
        } else {
            try self.cluster.restart(leader)
        }
        try self.conclude(
            "\(signal == SIGKILL ? "SIGKILL" : "SIGSTOP") node \(leader) (leader)", node: leader,
            since: fault.ledger, gap: gap,
            counts: signal == SIGKILL)
    }

    private func restart(_ node: LocalNode) throws {
        let isLeader = try self.cluster.awaitLeader() == node.id
        self.workload.setDown(node.id, true)
        let earlier = self.cluster.incidents()
        self.workload.beginMeasuring()
        self.progress("node \(node.id) is restarted")
        try self.cluster.restart(node.id)
        try self.conclude(
            "SIGTERM node \(node.id)\(isLeader ? " (leader)" : "")", node: node.id, since: earlier,
            gap: self.workload.longestGap(now: monotonicNow()), counts: false)
    }

    // MARK: Faults of data

    private static let dataHeading =
        "    time  fault                                      incident     back ms  longest gap ms  bytes repaired"

    /// A follower is killed, a byte of its journal's newest segment flipped where something is written, and the node
    /// started again.
    private func rot() throws {
        let leader = try self.cluster.awaitLeader()
        let node = self.cluster.nodes.first { $0.id != leader }!
        try self.ruin(node, "byte flipped in node \(node.id)'s journal", causes: ["rot"]) {
            var rotting = Rotting(seed: UInt64.random(in: 0...UInt64.max), mode: .bits)
            return try rotting.flipEntry(node.dir)
        }
    }

    /// Another node loses its disk: the directory is emptied.
    private func wipe() throws {
        let leader = try self.cluster.awaitLeader()
        let node = self.cluster.nodes.last { $0.id != leader }!
        try self.ruin(node, "disk of node \(node.id) wiped", causes: ["disk lost"]) {
            try self.cluster.wipe(node.id)
            return true
        }
    }

    /// Kills a node, does something to its files, starts it again, and waits until it is well and the incident closed.
    private func ruin(_ node: LocalNode, _ what: String, causes: [String], _ body: () throws -> Bool) throws {
        let earlier = self.cluster.incidents()
        self.workload.setDown(node.id, true)
        self.workload.beginMeasuring()
        try self.cluster.end(node.id)
        self.progress(what)
        let isDone = try body()
        let start = monotonicNow()
        try self.cluster.restart(node.id)
        let incidents = try self.cluster.awaitClosed(node.id, since: earlier) {
            !isDone || $0.contains { causes.contains($0.cause) }
        }
        let found = incidents.last { causes.contains($0.cause) }
        _ = try self.cluster.awaitLeader()
        let back = Double(monotonicNow() - start) / 1e6
        self.workload.setDown(node.id, false)
        self.say(
            what.padded(to: 43) + (found?.cause ?? "-").padded(to: 11) + fixed(back, 0).leftPadded(to: 9)
                + fixed(Double(self.workload.longestGap(now: monotonicNow())) / 1e6, 1).leftPadded(to: 16)
                + "\(found?.bytes_repaired ?? 0)".leftPadded(to: 16))
    }

    /// Waits until the incident is closed, and prints its row.
    private func conclude(_ what: String, node: Int, since: [LedgerEntry], gap: UInt64, counts: Bool) throws {
        let incident = try self.cluster.awaitClosed(node, since: since).last!
        self.workload.setDown(node, false)
        func text(_ value: Double?, _ digits: Int = 1) -> String { value.map { fixed($0, digits) } ?? "-" }
        // The delay that a client of a surviving node saw.
        let delay = incident.delay_ms.filter { $0.key != "\(node)" }.values.max()
        let gapMilliseconds = Double(gap) / 1e6
        if counts {
            if let recovery = incident.recovery_ms?.last { self.recoveries.append(recovery) }
            self.gaps.append(gapMilliseconds)
        }
        self.say(
            what.padded(to: 24) + text(incident.detection_ms.last).leftPadded(to: 8)
                + text(incident.repair_ms).leftPadded(to: 10) + text(incident.recovery_ms?.last).leftPadded(to: 10)
                + text(delay).leftPadded(to: 10) + text(gapMilliseconds).leftPadded(to: 16)
                + text(incident.recovery_rate["1s"] ?? nil, 2).leftPadded(to: 9)
                + text(incident.recovery_rate["close"] ?? nil, 2).leftPadded(to: 9))
    }

    // MARK: The account

    private struct Summary: Encodable {
        var acknowledged: Int
        var errors: Int
        var missing: Int
        var duplicates: Int
        var stale_reads: Int
        var recovery_ms_median: Double?
        var recovery_ms_worst: Double?
        var gap_ms_median: Double?
        var gap_ms_worst: Double?
        var seconds: Double
        var kept: Bool
    }

    /// Reads everything back through every node.
    private func account() throws -> Bool {
        self.say("")
        self.progress("reading everything back through every node")
        let tally = try self.workload.tally(through: self.cluster.nodes)
        let (missing, duplicates, stale) = (tally.lost, tally.doubled, tally.stale)
        let errors = self.workload.errors
        let acknowledged = tally.acknowledged
        let kept = errors.isEmpty && missing == 0 && duplicates == 0 && stale == 0
        if self.asJSON {
            print(
                encoded(
                    Summary(
                        acknowledged: acknowledged, errors: errors.count, missing: missing, duplicates: duplicates,
                        stale_reads: stale, recovery_ms_median: Self.median(self.recoveries),
                        recovery_ms_worst: self.recoveries.max(), gap_ms_median: Self.median(self.gaps),
                        gap_ms_worst: self.gaps.max(), seconds: Double(monotonicNow() - self.began) / 1e9, kept: kept)))
            return kept
        }
        func row(_ name: String, _ value: String) { print("  " + name.padded(to: 46) + value.leftPadded(to: 10)) }
        row("requests acknowledged", "\(acknowledged)")
        row("errors that clients of surviving nodes saw", "\(errors.count)")
        row("acknowledged writes missing", "\(missing)")
        row("writes applied twice", "\(duplicates)")
        row("reads that missed an acknowledged write", "\(stale)")
        if let median = Self.median(self.recoveries), let gap = Self.median(self.gaps) {
            row("R after SIGKILL of the leader, median", fixed(median, 1) + " ms")
            row("R after SIGKILL of the leader, worst", fixed(self.recoveries.max()!, 1) + " ms")
            row("longest gap in acknowledgements then, median", fixed(gap, 1) + " ms")
            row("longest gap in acknowledgements then, worst", fixed(self.gaps.max()!, 1) + " ms")
        }
        for error in errors.prefix(10) { print("  error: \(error)") }
        print(kept ? "\nAll promises were kept." : "\nA PROMISE WAS BROKEN.")
        return kept
    }

    package func explainHowToConnect() {
        print("\nThe cluster is still up:")
        for node in self.cluster.nodes { print("  redis-cli -p \(node.redisPort)        node \(node.id)") }
        print(
            """
              kintsugi status --dir \(self.directory.shellQuoted)
              kintsugi incidents --dir \(self.directory.shellQuoted)
              kintsugi cluster kill --node 1 --dir \(self.directory.shellQuoted)
              kintsugi cluster stop --dir \(self.directory.shellQuoted)      and then remove the directory
            """)
    }

    private static func median(_ values: [Double]) -> Double? {
        values.isEmpty ? nil : values.sorted()[values.count / 2]
    }

    private static func list(_ words: [String]) -> String { words.joined(separator: ", ") }

    // MARK: Output

    func say(_ text: String) {
        guard !self.asJSON else { return note(text) }
        let isTerminal = isatty(1) != 0
        let time = fixed(Double(monotonicNow() - self.began) / 1e9, 1).leftPadded(to: 6) + " s  "
        print(
            (isTerminal ? "\r\u{1b}[K" : "")
                + (["", Self.heading, Self.dataHeading, Self.nodesHeading].contains(text) ? text : time + text))
    }

    /// A line that the next one replaces; nothing where output is no terminal.
    func progress(_ text: String) {
        guard isatty(1) != 0, !self.asJSON else { return }
        print("\r\u{1b}[K          \(text) ...", terminator: "")
        fflush(nil)
    }

    private func sleep(until instant: UInt64) {
        while monotonicNow() < instant { usleep(10_000) }
    }
}
