import AdminAPI
import Catalog
import Client
import Console
import FoundationEssentials
import Glibc
import Journal
import LocalCluster
import Platform
import Replication
import Terminal

/// Lets a node's files rot while it is stopped, starts it under load, and looks whether it heals and what was lost.
package final class RotDrill {
    package struct Options: Sendable {
        var rounds: Int
        var seed: UInt64
        var mode: Rotting.Mode
        var clients: Int
        var asJSON: Bool

        package init(rounds: Int, seed: UInt64, mode: Rotting.Mode, clients: Int, asJSON: Bool) {
            self.rounds = rounds
            self.seed = seed
            self.mode = mode
            self.clients = clients
            self.asJSON = asJSON
        }
    }

    struct Round: Encodable {
        var round: Int
        var node: Int
        var role: String
        var file: String
        var kind: String
        var offset: Int
        /// What `kintsugi doctor` said before the start.
        var doctor: String
        var healed: Bool
        var heal_ms: Double?
        var bytes_repaired: UInt64
        /// Causes of the incidents that were booked for it.
        var incidents: [String]
        var failure: String?
    }

    struct Summary: Encodable {
        var seed: UInt64
        var mode: String
        var rounds: [Round]
        var healed: Int
        var acknowledged: Int
        var errors: Int
        var missing: Int
        var duplicates: Int
        var stale_reads: Int
        var heal_ms_median: Double?
        var heal_ms_worst: Double?
        var seconds: Double
        var kept: Bool
    }

    private let directory: String
    private let options: Options
    private let began = monotonicNow()
    private var cluster = LocalCluster(nodes: [])
    private var workload = Workload([], on: [])
    private var rotting: Rotting

    package init(directory: String, options: Options) {
        self.directory = directory
        self.options = options
        self.rotting = Rotting(seed: options.seed, mode: options.mode)
    }

    /// Whether every round healed and no promise was broken.
    package func run() throws -> Bool {
        Rotting.useSmallFiles()
        self.say("seed \(self.options.seed), mode \(self.options.mode.rawValue), three nodes in \(self.directory)")
        self.cluster = try started(self.directory, nodes: 3, basePort: nil) { _ in }
        self.workload = Workload(clients: self.options.clients, on: self.cluster.nodes)
        defer { self.workload.stop() }
        // Something has to be there that can rot: a snapshot among it.
        try waitUntil("the first writes") { self.workload.acknowledgedByWriter.reduce(0, +) >= 2000 }
        self.say(Self.heading)
        var rounds: [Round] = []
        for number in 1...max(1, self.options.rounds) {
            let round = try self.round(number)
            rounds.append(round)
            self.say(Self.row(round))
            if let failure = round.failure { self.say("  \(failure)") }
        }
        return try self.account(rounds)
    }

    // MARK: One round

    private func round(_ number: Int) throws -> Round {
        let leader = try self.cluster.awaitLeader()
        // In turn, and every third time whoever leads.
        let others = self.cluster.nodes.map(\.id).filter { $0 != leader }
        let node = number % 3 == 0 ? leader : others[number % others.count]
        let known = Set(self.incidents(of: node).map(\.id))
        let earlier = self.cluster.incidents()
        self.workload.setDown(node, true)
        try self.cluster.end(node, with: self.rotting.below(2) == 0 ? SIGKILL : SIGTERM)
        let path = self.cluster.node(node).dir
        let place = try self.rotting.damage(path)
        let doctor = DirectoryReport(directory: path)
        var round = Round(
            round: number, node: node, role: node == leader ? "leader" : "follower", file: place?.file ?? "-",
            kind: place?.kind.rawValue ?? "-", offset: place?.offset ?? 0, doctor: doctor.verdict.rawValue,
            healed: false, bytes_repaired: 0, incidents: [])
        // Others write meanwhile: it has something to catch up with.
        usleep(100_000)
        let start = monotonicNow()
        do {
            try self.cluster.restart(node)
            _ = try self.cluster.awaitLeader()
            _ = try self.cluster.awaitClosed(node, since: earlier) { _ in true }
            round.heal_ms = Double(monotonicNow() - start) / 1e6
            // The scrubber finds what the start did not have to read.
            try self.cluster.scrub(node)
            round.healed = true
        } catch let failure as CommandFailure {
            round.failure = failure.message
            try self.giveUp(node, path)
        }
        let booked = self.incidents(of: node).filter { !known.contains($0.id) && $0.isOf(.data) }
        round.bytes_repaired = booked.reduce(0) { $0 + UInt64(clamping: $1.bytes_repaired) }
        round.incidents = booked.map(\.cause)
        self.workload.setDown(node, false)
        return round
    }

    /// The node did not come back: it joins anew, so that the next round has three.
    private func giveUp(_ node: Int, _ path: String) throws {
        let aside = path + ".\(monotonicNow())"
        if LocalCluster.isAlive(self.cluster.node(node)) { try self.cluster.end(node) }
        rename(path, aside)
        try self.cluster.restart(node)
    }

    private func incidents(of node: Int) -> [LedgerEntry] {
        self.cluster.incidents().filter { $0.node == node }
    }

    // MARK: The account

    private func account(_ rounds: [Round]) throws -> Bool {
        let tally = try self.workload.tally(through: self.cluster.nodes)
        let (missing, duplicates, stale) = (tally.lost, tally.doubled, tally.stale)
        let errors = self.workload.errors
        let times = rounds.compactMap(\.heal_ms).sorted()
        let healed = rounds.count { $0.healed }
        let summary = Summary(
            seed: self.options.seed, mode: self.options.mode.rawValue, rounds: rounds, healed: healed,
            acknowledged: tally.acknowledged, errors: errors.count, missing: missing,
            duplicates: duplicates, stale_reads: stale, heal_ms_median: times.isEmpty ? nil : times[times.count / 2],
            heal_ms_worst: times.last, seconds: Double(monotonicNow() - self.began) / 1e9,
            kept: healed == rounds.count && missing == 0 && duplicates == 0 && stale == 0 && errors.isEmpty)
        if self.options.asJSON {
            print(encoded(summary))
            return summary.kept
        }
        func row(_ name: String, _ value: String) { print("  " + name.padded(to: 46) + value.leftPadded(to: 12)) }
        print("")
        row("rounds healed", "\(healed) of \(rounds.count)")
        row("requests acknowledged", "\(summary.acknowledged)")
        row("errors that clients of the other nodes saw", "\(errors.count)")
        row("acknowledged writes missing", "\(missing)")
        row("writes applied twice", "\(duplicates)")
        row("reads that missed an acknowledged write", "\(stale)")
        if let median = summary.heal_ms_median {
            row("from the start to full service, median", fixed(median, 0) + " ms")
            row("from the start to full service, worst", fixed(times.last!, 0) + " ms")
        }
        for error in errors.prefix(10) { print("  error: \(error)") }
        print(
            summary.kept
                ? "\nAll promises were kept." : "\nA PROMISE WAS BROKEN. The same again: --seed \(summary.seed)")
        return summary.kept
    }

    private static let heading =
        "round  node         what             file                                at byte  doctor      heal ms  bytes repaired  incidents"

    private static func row(_ round: Round) -> String {
        "\(round.round)".leftPadded(to: 5) + "  " + "\(round.node) \(round.role)".padded(to: 13)
            + round.kind.padded(to: 17) + round.file.padded(to: 32) + "\(round.offset)".leftPadded(to: 11) + "  "
            + round.doctor.padded(to: 9)
            + (round.heal_ms.map { fixed($0, 0) } ?? "NOT").leftPadded(to: 10)
            + "\(round.bytes_repaired)".leftPadded(to: 16) + "  "
            + (round.incidents.isEmpty ? "-" : round.incidents.joined(separator: ", "))
    }

    private func say(_ text: String) {
        guard !self.options.asJSON else { return note(text) }
        print(text)
    }
}
