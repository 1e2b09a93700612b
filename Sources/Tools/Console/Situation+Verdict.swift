import AdminAPI

extension Situation {
    private typealias Finding = Verdict.Finding

    var verdict: Verdict {
        let findings: [[Finding]] = [
            self.lockouts.map(Self.finding), self.findingsOnHalts, self.findingsOnStates, self.findingsOnService,
            self.findingsOnAddress, self.findingsOnBans, self.findingsOnSkips, self.findingsOnData,
            self.findingsOnCatchUps,
            self.reports.flatMap(Self.findingsOnMachine), self.own.spaces.flatMap(self.findingsOnSpace),
            self.findingsOnCacheClocks, self.findingsOnClones, self.findingsOnBackups, self.findingsOnKey,
            self.findingsOnClients, self.findingsOnLedger,
        ]
        return Verdict(
            unserved: self.unserved, findings: findings.flatMap { $0 },
            unchecked: self.nodes(in: .up).filter { $0.resources == nil }.map(\.id),
            isLedgerChecked: self.knowsLedger, isFenced: self.own.backups?.is_fenced == true)
    }

    // MARK: Nodes

    /// A node that the others refuse, which no waiting will change.
    struct Lockout {
        var node: Int
        var reason: PeerRefusal
    }

    /// Both ends know of a refusal. The one without a majority is the one that is out.
    var lockouts: [Lockout] {
        var reasons: [Int: PeerRefusal] = [:]
        for report in self.witnesses where report.has_majority {
            for peer in report.status.peers ?? [] { reasons[peer.id] = reasons[peer.id] ?? peer.refusal }
        }
        // That host is the other cluster, whether or not this one has a majority yet.
        for peer in self.own.status.peers ?? [] where peer.refusal == .recovered { reasons[peer.id] = .recovered }
        if reasons.isEmpty, let reason = self.own.status.peers?.lazy.compactMap(\.refusal).first {
            reasons[self.own.status.id] = reason
        }
        return reasons.sorted { $0.key < $1.key }.map { Lockout(node: $0.key, reason: $0.value) }
    }

    private static func finding(_ lockout: Lockout) -> Finding {
        guard lockout.reason != .recovered else {
            return Finding(
                "node \(lockout.node) cannot join: \(lockout.reason)",
                remedy: Answer(
                    title: "Keep node \(lockout.node) stopped, and set it up anew",
                    detail:
                        "As it is, it would serve other data. On its host, move /etc/kintsugi and the contents of its data directory away. Then give it a new join file with `kintsugi setup --seed`.",
                    command: "kintsugi node add HOST --out FILE", runbook: .lostMajority))
        }
        guard lockout.reason != .otherCluster else {
            return Finding(
                "node \(lockout.node) cannot join: \(lockout.reason), as its seed is from another `kintsugi init`",
                remedy: Answer(
                    title: "Give all nodes the same seed",
                    detail:
                        "Run `kintsugi init` only once. On a machine with another seed, stop the node, move /etc/kintsugi and the contents of its data directory away, and set it up again.",
                    command: "kintsugi setup --seed cluster.seed"))
        }
        return Finding(
            "node \(lockout.node) cannot join: \(lockout.reason)",
            remedy: Answer(
                title: "Check the release and the join file of node \(lockout.node)",
                detail:
                    "After a key rotation an empty disk needs a new join file. Give it to `kintsugi setup --seed` on that machine.",
                command: "kintsugi node add \(lockout.node)=HOST:PORT --out FILE", runbook: .reinstallHost))
    }

    private var findingsOnStates: [Finding] {
        let lockedOut = self.lockouts.map(\.node)
        let me = self.own.status.id
        if self.isPartitioned {
            return lockedOut.contains(me) ? [] : [Finding("node \(me) is partitioned from the majority")]
        }
        // Such a node is out of its in-sync sets, but no repair is under way.
        let slow = self.reports.filter { $0.status.is_disk_slow == true && $0.status.state == .recovering }.map(
            \.status.id)
        let states: KeyValuePairs<NodeState, String> = [
            .down: "down", .cutOff: "partitioned", .sick: "unable to write to disk", .recovering: "being repaired",
            .starting: "starting", .joining: "joining",
        ]
        return states.compactMap { state, words in
            let ids = self.nodes(in: state).map(\.id).filter { !lockedOut.contains($0) && !slow.contains($0) }
            return ids.isEmpty ? nil : Finding("\(named(ids)) \(ids.count == 1 ? "is" : "are") \(words)")
        }
    }

    /// What nodes that are up do not serve, although others do.
    private var findingsOnService: [Finding] {
        let unserved = self.unserved
        return self.reports.filter { $0.status.state == .up }.compactMap { report in
            let node = report.status.id
            if let reason = report.not_ready { return Finding("node \(node) is not serving: \(reason)") }
            let names = report.unservedSpaces.filter { !unserved.contains($0) }
            return names.isEmpty ? nil : Finding("node \(node) cannot serve \(listed(names))")
        }
    }

    private var findingsOnCatchUps: [Finding] {
        self.catchUps.map { node, catchUp in
            let left =
                "\(size(catchUp.bytes_sent)) sent, \(size(catchUp.bytes_left)) of \(counted(catchUp.spaces, "space")) to go"
            guard catchUp.is_outrun else {
                return Finding("node \(node) is catching up", evidence: left + Self.timeLeft(catchUp.seconds_left))
            }
            let remedy = Answer(
                title: "Let node \(node) catch up",
                detail:
                    "Slowing the writers to half of their rate is not enough. Write less, or give the node a faster link or disk."
            )
            return Finding("node \(node) cannot catch up at this rate of writes", remedy: remedy, evidence: left)
        }
    }

    /// Only the receiver knows of these.
    private var findingsOnClones: [Finding] {
        self.reports.compactMap { report in
            guard let progress = report.progress, progress.unit == .bytes,
                !self.catchUps.contains(where: { $0.node == report.status.id })
            else { return nil }
            let evidence =
                "\(size(progress.done)) of about \(size(progress.total))" + Self.timeLeft(progress.seconds_left)
            return Finding("node \(report.status.id) is receiving a copy", evidence: evidence)
        }
    }

    private static func timeLeft(_ seconds: Int?) -> String {
        seconds.map { ", about \(duration(Double($0) * 1000)) left" } ?? ""
    }

    private static func findingsOnMachine(_ report: NodeReport) -> [Finding] {
        let status = report.status
        let node = "node \(status.id)"
        var findings: [Finding] = []
        func add(
            _ problem: String, _ title: String, _ detail: String, of topic: Verdict.Topic = .disks,
            runbook: Runbook? = nil
        ) {
            let remedy = Answer(title: "\(title) \(node)", detail: detail, runbook: runbook)
            findings.append(Finding(problem, of: topic, remedy: remedy))
        }
        if let advice = status.rolled_back {
            add(
                "the disk of \(node) is an older copy", "Resume", "It keeps its files: \(advice).", of: .other,
                runbook: .diskSnapshots)
        }
        if report.hasDeadDisk {
            add(
                "the disk of \(node) gives input/output errors", "Replace the disk of",
                "The node copies all data to a new disk.", runbook: .replaceDisk)
        } else if status.state == .sick {
            let adjectives: [DiskState?: String] = [.full: "full", .stuck: "stuck", .readOnly: "read-only"]
            add(
                "the disk of \(node) is \(adjectives[status.disk] ?? "failing")", "Fix the disk of",
                "The node resumes by itself.", runbook: status.disk == .full ? .fullDisk : nil)
        } else if let free = report.resources.disk_free_bytes, free < report.resources.disk_margin_bytes ?? 0 {
            add(
                "the disk of \(node) has only \(size(free)) left", "Free disk space on",
                "Its log needs the rest. It takes no new objects or copies, and its databases soon stop growing.",
                runbook: .fullDisk)
        }
        if report.fails_snapshots == true {
            add(
                "\(node) cannot write snapshots", "Check the directory snapshots/ of",
                "Without them its log fills up, and it refuses writes. It tries again by itself.")
        }
        if status.is_disk_slow == true {
            add(
                "the disk of \(node) is much slower than the others'", "Check the disk of",
                "The other nodes do without it where they can. It resumes by itself.")
        }
        if let chunks = status.chunks, chunks.missing > 0 {
            let evidence = report.progress.flatMap {
                $0.total == chunks.total ? "\($0.done) fetched" + Self.timeLeft($0.seconds_left) : nil
            }
            findings.append(Finding("\(node) lacks \(counted(chunks.missing, "chunk")) of files", evidence: evidence))
        }
        if status.full == true {
            add(
                "\(node) has reached max-memory", "Free memory on",
                "Its largest space refuses writes that add data. Delete data, or raise max-memory.", of: .other,
                runbook: .quotas)
        }
        if let ahead = status.clock_ahead_ms {
            let offset = "\(duration(Double(ahead.magnitude))) \(ahead > 0 ? "ahead of" : "behind")"
            add("the clock of \(node) is \(offset) the others'", "Synchronize the clock of", "Use NTP.", of: .clocks)
        }
        if status.lacks_certificate == true {
            add(
                "\(node) has no usable certificate", "Replace the certificate of", "Its log says what is wrong.",
                of: .certificates, runbook: .certificates)
        }
        if let certificate = status.certificate, certificate.is_due {
            add(
                "the certificate chain of \(node) is valid only until \(certificate.expires)",
                "Renew the certificate of", "Check the authorities' certificates in its file too.", of: .certificates,
                runbook: .certificates)
        }
        return findings
    }

    // MARK: Data

    private var findingsOnHalts: [Finding] {
        (self.own.status.halted ?? []).map { command in
            let effect = command.lacking_memory == nil ? "that crashes nodes" : "for which memory has run out"
            let problem = "\(command.space) has halted on \(named(command.nodes)), before a command \(effect)"
            guard command.needs_operator else { return Finding(problem) }
            let detail =
                command.lacking_memory == nil
                ? "Start the nodes that are down, or install a release that can run it. If the cause is gone, try it again."
                : "Start the nodes that are down, or add memory. The replicas try again by themselves, or at once with this command."
            let remedy = Answer(
                title: "Get \(command.space) past entry \(command.index)", detail: detail,
                command: "kintsugi space retry \(command.space)",
                runbook: command.lacking_memory == nil ? .crashingWrite : .lackOfMemory)
            return Finding(problem, remedy: remedy)
        }
    }

    private var findingsOnBans: [Finding] {
        (self.own.status.bans ?? []).map { ban in
            let problem =
                ban.node.map { "node \($0) refuses a request on which it has run out of memory twice" }
                ?? "all nodes refuse a request that has crashed a node twice"
            let remedy = Answer(
                title: "See incident \(ban.incident)",
                detail:
                    "The ban ends by itself within \(counted(ban.seconds_left / 60 + 1, "minute")). If the cause is gone, lift it.",
                command: "kintsugi unban \(ban.incident)", runbook: .refusedRequest)
            return Finding(problem, remedy: remedy)
        }
    }

    /// They follow the remedies that lose nothing.
    private var findingsOnSkips: [Finding] {
        (self.own.status.halted ?? []).filter(\.needs_operator).map { command in
            let remedy = Answer(
                title: "If nothing else helps, skip that command",
                detail: "It goes to the quarantine, although it may have been acknowledged.",
                command: "kintsugi space skip \(command.space) --accept-loss", runbook: .crashingWrite)
            return Finding("the replicas of \(command.space) cannot skip their command by themselves", remedy: remedy)
        }
    }

    private var findingsOnData: [Finding] {
        var findings: [Finding] = []
        if self.lostChunks > 0 {
            let remedy = Answer(
                title: "Restore damaged files", detail: "This command lists them.",
                command: "kintsugi files check SPACE", runbook: .damagedFiles)
            findings.append(Finding("no node has \(counted(self.lostChunks, "chunk")) of files", remedy: remedy))
        }
        // All that is read from a dead disk looks corrupt.
        for report in self.reports where report.scrub.open ?? 0 > 0 && !report.hasDeadDisk {
            findings.append(
                Finding("node \(report.status.id) has corrupt data that is not repaired yet", of: .corruption))
        }
        if self.quarantined > 0 {
            let remedy = Answer(
                title: "Review the quarantine", detail: "Replay or drop its writes.",
                command: "kintsugi quarantine list", runbook: .quarantine)
            findings.append(
                Finding(
                    "the quarantine has \(counted(self.quarantined, "lost write"))", of: .quarantine, remedy: remedy))
        }
        return findings
    }

    /// One finding for all caches, because they follow the same clocks.
    private var findingsOnCacheClocks: [Finding] {
        let groups = self.reports.flatMap(\.status.groups).filter { $0.clock_ahead_ms != nil }
        guard let ahead = groups.compactMap(\.clock_ahead_ms).max(by: { $0.magnitude < $1.magnitude }) else {
            return []
        }
        let names = Set(groups.map(\.group)).sorted()
        let bound = names.count > 1 ? "up to " : ""
        let offset = "\(bound)\(duration(Double(ahead.magnitude))) \(ahead > 0 ? "ahead of" : "behind")"
        let remedy = Answer(
            title: "Check the nodes' clocks",
            detail:
                "Keys that are given a date expire at the wrong time. A cache follows the nodes' clocks once they have agreed for a minute, or for 15 if they were set while the nodes were down. It goes back only to undo a jump, and otherwise runs 10% slower until it is right."
        )
        return [Finding("the clock of \(listed(names)) is \(offset) the nodes' clocks", of: .clocks, remedy: remedy)]
    }

    private func findingsOnSpace(_ space: SpaceInfo) -> [Finding] {
        var findings: [Finding] = []
        if let limit = space.max_disk, let used = space.disk_bytes, used >= limit - limit / 20 {
            let remedy = Answer(
                title: "Make room in \(space.name)", detail: "Delete data, or raise its limit.",
                command: "kintsugi space alter \(space.name) --max-disk SIZE", runbook: .fullDisk)
            findings.append(
                Finding("the space \(space.name) takes \(size(used)) of its max-disk of \(size(limit))", remedy: remedy)
            )
        } else if self.fullSpaces.contains(space.name) {
            let remedy = Answer(
                title: "Make room in \(space.name)",
                detail: "Delete data, enlarge the disks" + (space.max_disk == nil ? "." : ", or raise its max-disk."),
                command: "kintsugi space list", runbook: .fullDisk)
            findings.append(Finding("the space \(space.name) has no room for its clients' new data", remedy: remedy))
        }
        if let (used, quota, shard) = space.exhaustedQuota(by: self.reports) {
            let name = shard.map { "the shard \($0)" } ?? "the space \(space.name)"
            let remedy = Answer(
                title: "Make room in \(space.name)", detail: "Delete data, or raise the quota.",
                command: "kintsugi space alter \(space.name) --maxmemory SIZE", runbook: .quotas)
            findings.append(Finding("\(name) uses \(size(used)) of its quota of \(size(quota))", remedy: remedy))
        }
        for shard in space.shards_behind ?? [] {
            findings.append(Finding("the shard \(shard) is behind with the functions and settings of \(space.name)"))
        }
        if space.kind == .postgres, let name = space.replaces,
            self.own.spaces.contains(where: { $0.name == name && $0.kind == .database })
        {
            let remedy = Answer(
                title: "Wait for the conversion of \(name)",
                detail: "If its command has ended, run that again, or drop the unfinished space.",
                command: "kintsugi space drop \(space.name)")
            findings.append(Finding("the space \(name) is being converted, and may refuse writes", remedy: remedy))
        }
        if let upgrade = space.postgres?.upgrade, upgrade.stopsService {
            let remedy = Answer(
                title: "Wait for the upgrade of \(space.name)", detail: "If it fails, the old version serves again.",
                command: "kintsugi space show \(space.name)")
            findings.append(
                Finding("the space \(space.name) is being upgraded to PostgreSQL \(upgrade.to)", remedy: remedy))
        }
        for copy in space.postgres?.copies ?? [] where copy.state != .down {
            guard let problem = copy.problem else { continue }
            let subject = "the copy of \(space.name) on node \(copy.node)"
            let remedy = Answer(
                title: "Check \(subject)", detail: "It hangs, lacks room or has failed. This command says which.",
                command: "kintsugi space show \(space.name)")
            findings.append(Finding("\(subject) is not in full service", remedy: remedy, evidence: problem))
        }
        for slot in space.postgres?.lost_slots ?? [] {
            let remedy = Answer(
                title: "Start the consumer of \(slot) anew",
                detail: "Drop the slot, create it, and copy the data again.",
                command: "pg_recvlogical --dbname URL --slot \(slot) --drop-slot", runbook: .changeStreams)
            findings.append(Finding("the replication slot \(slot) of \(space.name) is lost", remedy: remedy))
        }
        return findings
    }

    private var findingsOnBackups: [Finding] {
        guard let backups = self.own.backups else { return [] }
        let remedy = Answer(
            title: "Check the backups", detail: "This command shows the last attempt.",
            command: "kintsugi backup status", runbook: backups.is_fenced == true ? .lostSite : .schedule)
        if backups.is_fenced == true {
            return [Finding("another site has taken over, so no client is served", remedy: remedy)]
        }
        var problems: [(text: String, topic: Verdict.Topic)] = []
        if let archive = backups.archive, archive.is_failing {
            let lag = duration(Double(archive.lag_seconds) * 1000)
            problems.append(("the archive fails, and is \(lag) behind", .archive))
        }
        if backups.archive?.is_unverified == true { problems.append(("the archive has failed its test", .other)) }
        if backups.is_failing { problems.append(("scheduled backups fail", .backups)) }
        if let age = backups.overdue_age_seconds {
            problems.append(("no scheduled backup has succeeded for \(duration(Double(age) * 1000))", .backupAge))
        }
        // One command explains them all.
        return problems.enumerated().map { Finding($1.text, of: $1.topic, remedy: $0 == 0 ? remedy : nil) }
    }

    private var findingsOnKey: [Finding] {
        guard self.own.rotates_key == true else { return [] }
        return [Finding("a key rotation waits for every node to save the new key, and the old key still works")]
    }

    private var findingsOnLedger: [Finding] {
        guard let incident = self.open.last else { return [] }
        return [Finding("an incident is open: \(incident.cause), on \(named(incident.blamed))")]
    }
}

extension NodeReport {
    var hasDeadDisk: Bool { self.status.disk == .failed }

    /// As clients name them: a sharded cache is unserved if any of its shards is.
    var unservedSpaces: [String] {
        let parts = Set(self.status.unserved ?? [])
        return self.spaces.filter { $0.parts.contains { parts.contains($0.name) } }.map(\.name)
    }

    var servedSpaces: Set<String> {
        self.not_ready == nil ? Set(self.spaces.map(\.name)).subtracting(self.unservedSpaces) : []
    }
}
