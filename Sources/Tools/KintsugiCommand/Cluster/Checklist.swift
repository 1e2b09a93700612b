import AdminAPI
import ByteText
import Catalog
import Client
import Console
import Journal
import TLS
import Terminal

/// What a cluster needs for production, judged from what its nodes have said.
struct Checklist {
    struct Finding: Encodable, Equatable {
        enum Level: String, Encodable {
            case ok, advice, problem
        }

        var check: String
        var level: Level
        var text: String
        /// What fixes it.
        var command: String?

        var lines: [String] {
            let label = self.level == .problem ? "PROBLEM" : self.level.rawValue
            return [label.padded(to: 9) + self.check.padded(to: 14) + self.text]
                + (self.command.map { ["".padded(to: 23) + "fix: " + $0] } ?? [])
        }
    }

    struct Port {
        var node: Int
        var name: String
        var address: HostPort
        var isForPeers: Bool
        /// This machine has tried it in vain.
        var isBlocked: Bool
    }

    private static let maxUnverifiedDays = 31
    private static let authorityNoticeDays = 180
    private static let day = 86_400

    /// By which a command reaches the cluster.
    var flags: String
    /// Seconds since 1970.
    var now: Int
    /// It judges all that can go wrong while the cluster runs. Nil if no node has sent its state.
    var verdict: Verdict?
    var nodes: [NodeInfo]
    /// Of the nodes that have sent one.
    var reports: [NodeReport]
    var spaces: [SpaceInfo]
    var users: [UserInfo]
    var backups: BackupStatus
    /// The nodes that serve a client without a login.
    var withoutPassword: [Int]
    var ports: [Port]
    /// Of the node on this machine, if the command was given it.
    var directory: String?
    /// The latest incidents that have a crash note.
    var crashes: [LedgerEntry] = []

    var findings: [Finding] {
        let checks: [(name: String, run: (inout Check) -> Void)] = [
            ("health", self.checkHealth), ("nodes", self.checkNodes), ("tls", self.checkTLS),
            ("users", self.checkUsers),
            ("backups", self.checkBackups), ("verification", self.checkVerification), ("zones", self.checkZones),
            ("clocks", self.checkClocks), ("disks", self.checkDisks), ("ports", self.checkPorts),
            ("address", self.checkAddress), ("memory", self.checkMemory), ("crashes", self.checkCrashes),
        ]
        return checks.flatMap { name, run -> [Finding] in
            var check = Check(name: name)
            run(&check)
            return check.findings
        }
    }

    private struct Check {
        let name: String
        var findings: [Finding] = []

        mutating func add(_ level: Finding.Level, _ text: String, fix command: String) {
            self.findings.append(Finding(check: self.name, level: level, text: text, command: command))
        }

        /// One finding for all of these nodes, if there are any.
        mutating func add(_ level: Finding.Level, on nodes: [Int], _ text: String, fix command: String) {
            guard !nodes.isEmpty else { return }
            let names = nodes.sorted().map { "\($0)" }.joined(separator: ", ")
            self.add(level, "\(nodes.count == 1 ? "node" : "nodes") \(names): \(text)", fix: command)
        }

        /// The verdict's findings.
        mutating func add(_ problems: [String]?, fix command: String) {
            for problem in problems ?? [] { self.add(.problem, problem, fix: command) }
        }

        /// Says what was found in order, if nothing was wrong.
        mutating func otherwise(_ text: String) {
            if self.findings.isEmpty { self.findings = [Finding(check: self.name, level: .ok, text: text)] }
        }
    }

    private func command(_ words: String) -> String { "kintsugi \(words) \(self.flags)".trimmed }

    private static func setting(_ line: String) -> String {
        "set `\(line)` in /etc/kintsugi/node.yaml, and run `systemctl restart kintsugi`, one node at a time"
    }

    private func nodes(where isMeant: (NodeStatus) -> Bool) -> [Int] {
        self.reports.map(\.status).filter(isMeant).map(\.id)
    }

    // MARK: Nodes

    private func checkAddress(_ check: inout Check) {
        guard let address = self.reports.compactMap(\.status.floating_address).first else { return }
        let holders = self.reports.filter { $0.host?.holds_address == true }.map(\.status.id)
        let idle = self.reports.filter { $0.host?.awaits_address != true }.map(\.status.id)
        check.add(
            .problem, on: self.nodes { $0.floating_address != address }, "the floating address is not \(address)",
            fix: Self.setting("floating-address: \(address)"))
        check.add(
            self.reports.count - idle.count < 2 ? .problem : .advice, on: idle, "cannot take over \(address)",
            fix: "if the host is in that subnet, run there: kintsugi setup --seed /etc/kintsugi/cluster.seed")
        let fix =
            holders.isEmpty
            ? "see `journalctl --unit kintsugi-address`, and stop that service on the hosts of any old cluster"
            : "let VRRP (IP protocol 112, multicast) pass between the hosts"
        check.add(self.verdict?.problems(of: .address), fix: fix)
        if let holder = holders.first { check.otherwise("node \(holder) holds \(address)") }
    }

    private func checkCrashes(_ check: inout Check) {
        guard let last = self.crashes.last else { return }
        check.add(
            .advice, on: Array(Set(self.crashes.flatMap(\.blamed))),
            "crashed, last in incident \(last.id); each crash has left a note in the data directory, under crashes/",
            fix: CrashNotes.advice)
    }

    private func checkHealth(_ check: inout Check) {
        guard let verdict else { return check.add(.problem, "no node has sent its state", fix: self.command("status")) }
        // The other checks show the findings of the other topics.
        var problems = verdict.problems(of: .clients, .corruption, .quarantine, .other)
        if verdict.level == .unavailable, !problems.contains(verdict.reason) { problems.insert(verdict.reason, at: 0) }
        check.add(problems, fix: self.command("status"))
        let silent = self.nodes.map(\.id).filter { id in !self.reports.contains { $0.status.id == id } }
        check.add(
            .problem, on: silent, "no answer, so the checks below leave it out",
            fix: "on its machine: systemctl status kintsugi, or `kintsugi setup` if it is new")
        check.otherwise(
            verdict.level == .healthy ? verdict.reason : "every space is served, but see the problems below")
    }

    private func checkNodes(_ check: inout Check) {
        let voters = self.nodes.filter { ![.spare, .drained].contains($0.state) }
        let add = self.command("node add HOST --out node.join")
        let machines = Set(voters.compactMap { HostPort($0.peer) }.map { $0.isLoopback ? "localhost" : $0.host })
        if voters.count < 3 {
            check.add(.problem, "fewer than three nodes vote, so one failure stops the cluster", fix: add)
        } else if machines.count < voters.count {
            check.add(
                .problem, "several nodes share a machine, and fail together",
                fix: add + ", then `kintsugi node replace`")
        } else if voters.count.isMultiple(of: 2) {
            check.add(.advice, "\(voters.count) nodes survive no more failures than \(voters.count - 1)", fix: add)
        }
        let releases = Set(self.nodes.compactMap(\.release)).sorted()
        if releases.count > 1 {
            check.add(
                .advice, "the nodes run different releases: \(releases.joined(separator: ", "))",
                fix: "apt install ./kintsugi_*.deb && systemctl restart kintsugi, one node at a time")
        }
        check.otherwise("\(voters.count) nodes vote, each on its own machine")
    }

    private func checkZones(_ check: inout Check) {
        let zones = Set(self.nodes.compactMap(\.zone))
        guard !zones.isEmpty else {
            if self.nodes.count > 3 {
                check.add(
                    .advice, "none is set, so all replicas of a space may share a rack", fix: Self.setting("zone: NAME")
                )
            }
            return check.otherwise("none is set, and up to three nodes need none: keep them in separate racks or sites")
        }
        check.add(
            .problem, on: self.nodes.filter { $0.zone == nil }.map(\.id), "no zone", fix: Self.setting("zone: NAME"))
        let critical = Set(self.spaces.flatMap { $0.critical_zones ?? [] }).sorted()
        if !critical.isEmpty {
            check.add(
                .problem, "the loss of zone \(critical.joined(separator: " or ")) would stop a space",
                fix: self.command("node add HOST --out node.join") + ", for a machine in another zone")
        }
        check.otherwise("every space survives the loss of any one zone")
    }

    private func checkClocks(_ check: inout Check) {
        check.add(self.verdict?.problems(of: .clocks), fix: "timedatectl set-ntp true")
        check.otherwise("no node's clock is far from the others'")
    }

    /// Below twice the margin, little is left before buckets and databases refuse to grow.
    private func checkDisks(_ check: inout Check) {
        let largest = self.command("space list") + ", and delete data or enlarge the disk"
        check.add(self.verdict?.problems(of: .disks), fix: self.command("status") + ", which says what to do")
        for report in self.reports {
            guard let free = report.resources.disk_free_bytes, let margin = report.resources.disk_margin_bytes else {
                check.add(.advice, on: [report.status.id], "its disk is not measured yet", fix: self.command("doctor"))
                continue
            }
            guard free >= margin, free / 2 < margin else { continue }
            check.add(
                .advice, on: [report.status.id],
                "\(size(free)) free, and the last \(size(margin)) are kept for the log", fix: largest)
        }
        let least = self.reports.compactMap(\.resources.disk_free_bytes).min() ?? 0
        check.otherwise("at least \(size(least)) free on each node")
    }

    /// A little more than a third may be rounding.
    private func checkMemory(_ check: inout Check) {
        let large = self.reports.filter { $0.resources.memory_limit_bytes > ($0.host?.memory_bytes ?? .max) / 100 * 35 }
        guard let memory = large.compactMap(\.host?.memory_bytes).min() else { return }
        check.add(
            .advice, on: large.map(\.status.id),
            "max-memory is above a third of the memory, which a rebuild may then exhaust",
            fix: Self.setting("max-memory: \((memory / 3) >> 20)mb"))
    }

    // MARK: Access

    private func checkTLS(_ check: inout Check) {
        let plain = self.nodes { $0.certificate == nil && $0.lacks_certificate != true }
        let first = plain.count == self.reports.count ? self.command("ca create") + ", then " : ""
        check.add(.problem, on: plain, "clients speak plain text", fix: first + Self.setting("tls: optional"))
        check.add(
            .problem, on: self.nodes { $0.certificate?.is_required == false }, "plain text is still accepted",
            fix: Self.setting("tls: required"))
        check.add(
            self.verdict?.problems(of: .certificates),
            fix: "replace the file that `kintsugi config show` has as tls-certificate")
        let remote = self.nodes.filter { HostPort($0.peer)?.isLoopback == false }.map(\.id)
        check.add(
            .problem, on: self.nodes { ($0.peers ?? []).contains { $0.encrypted == false && remote.contains($0.id) } },
            "traffic to other nodes is not encrypted", fix: Self.setting("peer.encryption: auto"))
        let authority = self.reports.lazy.compactMap { $0.status.certificate?.authority }.first
        let notice = Self.date(self.now + Self.authorityNoticeDays * Self.day)
        if let end = authority?.expires, end < notice {
            check.add(
                .problem, "the certificate authority expires on \(end.prefix(10))", fix: self.command("ca rotate"))
        }
        if let end = authority?.overlap_until {
            check.add(
                .advice, "clients that trust only the previous authority are refused from \(end)",
                fix: self.command("ca") + " > ca.pem, for every client")
        }
        let expiry = self.reports.compactMap { $0.status.certificate?.expires }.min() ?? ""
        let renewal =
            authority == nil ? "the first certificate expires on \(expiry.prefix(10))" : "certificates renew themselves"
        check.otherwise("required on every client port; \(renewal)")
    }

    /// ISO 8601, which sorts by time.
    private static func date(_ seconds: Int) -> String { ServerTLS.Expiry.text(of: seconds) }

    private func checkUsers(_ check: inout Check) {
        check.add(
            .problem, on: self.withoutPassword, "no password, so every local client is an administrator",
            fix: Self.setting("password-file: /etc/kintsugi/password"))
        let limited = self.users.count { $0.enabled && !$0.administrator }
        if limited == 0 {
            check.add(
                .problem, "there are only administrators, so every application may do everything",
                fix: self.command("user add NAME --space SPACE --can write"))
        }
        for user in self.users where user.passwords > 1 {
            check.add(
                .advice, "\(user.user) still has its old password",
                fix: self.command("user passwd \(user.user.shellQuoted) --drop-old"))
        }
        check.otherwise(
            "every node wants a password; \(limited) \(limited == 1 ? "user has" : "users have") limited rights")
    }

    private func checkPorts(_ check: inout Check) {
        for port in self.ports where port.isBlocked {
            check.add(
                .problem, on: [port.node], "this machine cannot reach its \(port.name) port, \(port.address.text)",
                fix:
                    "open it in the firewall, as with: ufw allow from \(port.isForPeers ? "NODE" : "CLIENT") to any port \(port.address.port)"
            )
        }
        for node in self.nodes {
            let peers = self.reports.first { $0.status.id == node.id }?.status.peers ?? []
            let unheard = peers.filter { $0.lacks_udp == true }.map { "\($0.id)" }.joined(separator: ", ")
            guard !unheard.isEmpty, let port = HostPort(node.peer)?.port else { continue }
            check.add(
                .problem, on: [node.id], "no UDP arrives from node \(unheard), so a failover takes longer",
                fix: "open it in the firewall, as with: ufw allow from NODE to any port \(port) proto udp")
        }
        check.add(
            .advice, on: self.reports.filter { $0.console == nil }.map(\.status.id),
            "no console, probes or metrics, because the port is taken", fix: Self.setting("console.listen: HOST:PORT"))
        let exposed = self.ports.filter { !$0.address.isLoopback }
        func list(forPeers: Bool) -> String {
            let numbers = Set(exposed.filter { $0.isForPeers == forPeers }.map(\.address.port)).sorted()
            return numbers.isEmpty ? "none" : numbers.map { "\($0)" }.joined(separator: ", ")
        }
        check.otherwise("open to clients: \(list(forPeers: false)); between nodes: \(list(forPeers: true))")
    }

    // MARK: Backups

    private func checkBackups(_ check: inout Check) {
        guard let schedule = self.backups.schedule else {
            return check.add(
                .problem, "there is no schedule", fix: self.command("backup schedule TARGET --every 1h --key-file KEY"))
        }
        let status = self.command("backup status")
        // Only an administrator may read the error, so the verdict lacks it.
        let error = self.backups.last_failure?.error.map { ": \($0)" } ?? ""
        let failures = self.verdict?.problems(of: .backups).map { $0 + error } ?? []
        let problems = failures + (self.verdict?.problems(of: .backupAge, .archive) ?? [])
        check.add(problems, fix: status)
        if problems.isEmpty, self.backups.last_good?.target != schedule.target {
            check.add(.problem, "the first one has not finished yet", fix: status)
        }
        if self.backups.hasWrittenToDirectory {
            func nodes(_ isShared: Bool?) -> [Int] {
                self.reports.filter { $0.host?.shares_backups == isShared }.map(\.status.id)
            }
            check.add(
                .problem, on: nodes(false), "\(schedule.target) lacks the last backup, or is not writable",
                fix:
                    "mount one share there on every host, writable by the user kintsugi, and run `systemctl restart kintsugi`"
            )
            check.add(
                .advice, on: nodes(nil), "\(schedule.target) is not checked: it hangs, or the node needs an upgrade",
                fix: "on its machine: ls \(schedule.target.shellQuoted)/backups")
        }
        if let directory, schedule.target.fields("/").starts(with: directory.fields("/")) {
            check.add(
                .problem, "they are in a node's data directory, and would be lost with it",
                fix: self.command("backup schedule NEW-TARGET --every \(schedule.every_seconds)s"))
        }
        if !schedule.encrypted {
            check.add(
                .advice, "they are not encrypted",
                fix: self.command("backup schedule NEW-TARGET --every \(schedule.every_seconds)s --key-file KEY"))
        }
        check.otherwise(
            "the last one went to \(schedule.target) at \(Self.date(Int(self.backups.last_good?.started ?? 0)))")
    }

    private func checkVerification(_ check: inout Check) {
        guard let schedule = self.backups.schedule else { return }
        let options = (self.backups.isContinuous ? " --replay" : "") + (schedule.encrypted ? " --key-file KEY" : "")
        let verify = self.command("backup verify \(schedule.target.shellQuoted)\(options)")
        guard let test = self.backups.last_verified else {
            return check.add(.problem, "the backups were never verified", fix: verify)
        }
        let time = Self.date(Int(test.started))
        if let error = test.error {
            check.add(.problem, "it failed at \(time): \(error)", fix: verify)
        } else if self.now - Int(test.started) > Self.maxUnverifiedDays * Self.day {
            check.add(.problem, "the backups were last verified at \(time)", fix: verify)
        }
        check.otherwise("the backups were verified at \(time)")
    }
}

extension BackupStatus {
    var hasWrittenToDirectory: Bool { self.last_written != nil && self.schedule?.target.hasPrefix("/") == true }
}
