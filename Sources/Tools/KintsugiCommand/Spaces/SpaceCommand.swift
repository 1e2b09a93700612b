import AdminAPI
import ArgumentParser
import Backup
import ByteText
import Catalog
import Client
import Glibc
import Platform
import Replication
import Terminal

struct SpaceCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "space",
        abstract: "Create, list, change, back up, recover and drop datasets.",
        discussion: """
            A space is a dataset that is replicated and recovered independently. `default` always exists, and holds \
            Redis databases 0 to 15. Other caches get numbers from 16 up.
              kintsugi space create sessions --dir /tmp/k
              redis-cli -p 7001 -n 16 set hello world
              kintsugi space list --dir /tmp/k
              kintsugi space export sessions sessions.backup --dir /tmp/k
              kintsugi space import sessions sessions.backup --replace --dir /tmp/k
              kintsugi space drop sessions --dir /tmp/k
            """,
        subcommands: [
            Create.self, Alter.self, List.self, Show.self, Export.self, Import.self, Convert.self, Recover.self,
            Rebuild.self, Upgrade.self, Retry.self, Skip.self, Drop.self,
        ])

    struct Create: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "create",
            abstract: "Create a space, and wait until it serves.",
            discussion: """
                  kintsugi space create sessions --dir /tmp/k
                  kintsugi space create profiles --shards 6 --dir /tmp/k
                  kintsugi space create shop --kind postgres --dir /tmp/k
                  kintsugi space create carts --strategy in-sync --copies 2 --dir /tmp/k
                  kintsugi space create clicks --strategy primary-backup \\
                    --max-lag 1000,1mb,100ms --dir /tmp/k
                  kintsugi space create pages --maxmemory 2gb \\
                    --maxmemory-policy allkeys-lfu --dir /tmp/k
                """)

        @Argument(help: "1 to 63 of a-z 0-9 . _ -") var name: String
        @Option(help: "cache, database (embedded), postgres (stock PostgreSQL) or files.") var kind = KindName.cache
        @Option(
            help: """
                The replication strategy. consensus: a write is acknowledged once a majority of the replicas have it. \
                in-sync: once all in-sync replicas have it; lost or slow ones leave that set, down to min-copies. \
                primary-backup: once the primary has it; a failover truncates at most max-lag (see `kintsugi \
                quarantine`).
                """)
        var strategy = StrategyName.consensus
        @Option(
            help:
                "Number of replicas; all nodes serve the space. Default: 3, or all nodes for a bucket or an embedded database, or if there are fewer."
        )
        var copies: Int?
        @Option(
            help:
                "Divide a cache into 1 to 64 shards, which spread over the nodes. A command's keys must then share a hash slot."
        )
        var shards: Int?
        @Option(help: "Writes stop below this many replicas. The default depends on the strategy.") var minCopies: Int?
        @Option(
            help: ArgumentHelp(
                "How far a backup may lag behind, under primary-backup.", valueName: "entries,bytes,time"))
        var maxLag: String?
        @OptionGroup var reads: ReadsFlag
        @OptionGroup var limits: SpaceLimitFlags
        @OptionGroup var postgres: PostgresFlags
        @OptionGroup var target: Target

        func validate() throws {
            guard [.cache, .database, .postgres, .files].contains(self.kind) else {
                throw ValidationError("--kind is cache, database, postgres or files, not '\(self.kind)'.")
            }
            guard self.copies ?? 1 > 0, self.minCopies ?? 1 > 0 else {
                throw ValidationError("--copies and --min-copies are 1 or more.")
            }
            guard Strategy(name: self.strategy.text) != nil else {
                throw ValidationError("--strategy is consensus, in-sync or primary-backup, not '\(self.strategy)'.")
            }
        }

        func run() throws {
            var settings = SpaceSettings(
                strategy: self.strategy, copies: self.copies, minCopies: self.minCopies,
                maxLag: try self.maxLag.map(SpaceCommand.maxLag), maxMemory: self.limits.quota,
                maxMemoryPolicy: self.limits.maxmemoryPolicy)
            self.limits.unitWarnings.forEach(note)
            settings.maxDisk = self.limits.diskQuota
            settings.shards = self.shards
            settings.reads = self.reads.reads
            self.postgres.add(to: &settings)
            var view = try self.target.view()
            let (json, node) = try view.askOne(.space(.create(name: self.name, kind: self.kind, settings: settings)))
            guard !self.target.json else { return print(json) }
            for space in try decoded(SpaceList.self, json).spaces {
                // Scripts written against release 5138d96 take the number from these words.
                print("created \(space.name)" + (space.number.map { ": SELECT \($0), or redis-cli -n \($0)" } ?? ""))
                if let strategy = Strategy(name: space.strategy.text) { print("\(strategy.name): \(strategy.promise)") }
                if space.critical_zones != nil { print(space.survival) }
                if let command = self.client(of: space, at: node, view.access) { print("connect: \(command)") }
                if isatty(1) != 0 {
                    note("For applications: " + self.target.command("connect \(space.name) --user NAME"))
                }
            }
        }

        /// A shell command that connects to the space. Nil if the node does not report the port.
        private func client(of space: SpaceInfo, at asked: HostPort, _ access: Access) -> String? {
            guard space.kind != .files else {
                return "eval \"$(\(self.target.command("files env")))\" && aws s3 ls s3://\(space.name)"
            }
            // On a server the command has dialled 127.0.0.1, which is of no use elsewhere.
            let node = self.target.connect != nil ? asked : ClientAddresses.advertised(by: asked, as: access)
            if let number = space.number {
                let trust = access.tls.map { " --tls --cacert \($0.authority.shellQuoted)" } ?? ""
                let login = access.password == nil ? "" : " --askpass"
                return "redis-cli -h \(node.host.shellQuoted) -p \(node.port) -n \(number)\(trust)\(login)"
            }
            let status = ClusterView.ask(asked, .status, as: access)?.decoded(NodeStatus.self)
            guard let address = status?.listeners?["postgres"].flatMap({ HostPort($0) }) else { return nil }
            let host = address.isWildcard ? node.host : address.host
            return "psql -h \(host.shellQuoted) -p \(address.port) -d \(space.name)"
        }
    }

    struct Alter: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "alter",
            abstract: "Change a space's strategy, replicas, reads, limits or protection online.",
            discussion: """
                A change of strategy loses nothing: writes wait for some milliseconds. All replicas must be up.
                  kintsugi space alter clicks --strategy in-sync --dir /tmp/k
                  kintsugi space alter sessions --copies 5 --dir /tmp/k
                  kintsugi space alter sessions --reads lease --dir /tmp/k
                  kintsugi space alter clicks --max-lag 100,64kb,20ms --dir /tmp/k
                  kintsugi space alter shop --set work_mem=64MB --dir /tmp/k
                  kintsugi space alter jobs --maxmemory 500mb --dir /tmp/k
                  kintsugi space alter photos --max-disk 20gb --dir /tmp/k
                  kintsugi space alter shop --protect --dir /tmp/k
                """)

        @Argument(help: "The space's name.") var name: String
        @Option(help: "consensus, in-sync or primary-backup.") var strategy: StrategyName?
        @Option(help: "Number of replicas. Waits until the new ones are in sync.")
        var copies: Int?
        /// The node refuses it, and says what to do instead.
        @Option(help: .private) var shards: Int?
        @Flag(help: "Proceed even if fault tolerance drops, or a node lacks the room.") var force = false
        @Flag(
            inversion: .prefixedNo, exclusivity: .exclusive,
            help: "Make every command refuse to drop or replace the space.")
        var protect: Bool?
        @Option(help: "Writes stop below this many replicas.") var minCopies: Int?
        @Option(
            help: ArgumentHelp(
                "How far a backup may lag behind, under primary-backup.", valueName: "entries,bytes,time"))
        var maxLag: String?
        @OptionGroup var reads: ReadsFlag
        @OptionGroup var limits: SpaceLimitFlags
        @OptionGroup var postgres: PostgresFlags
        @OptionGroup var target: Target

        func run() throws {
            if let strategy, Strategy(name: strategy.text) == nil {
                throw CommandFailure.usage("--strategy is consensus, in-sync or primary-backup, not '\(strategy)'.")
            }
            if let copies { try self.check(copies) }
            var settings = SpaceSettings(
                strategy: self.strategy, copies: self.copies, minCopies: self.minCopies,
                maxLag: try self.maxLag.map(SpaceCommand.maxLag), maxMemory: self.limits.quota,
                maxMemoryPolicy: self.limits.maxmemoryPolicy)
            self.limits.unitWarnings.forEach(note)
            settings.maxDisk = self.limits.diskQuota
            settings.shards = self.shards
            settings.reads = self.reads.reads
            self.postgres.add(to: &settings)
            var requests: [SpaceRequest] = []
            if settings != SpaceSettings() { requests.append(.alter(name: self.name, settings: settings)) }
            if let protect { requests.append(.protect(name: self.name, isOn: protect)) }
            guard !requests.isEmpty else {
                throw CommandFailure.usage(
                    "Say what to change: --strategy, --copies, --min-copies, --max-lag, --reads, --set, --extensions, --protect, --max-disk, --maxmemory or --maxmemory-policy."
                )
            }
            var answer = SpaceList(spaces: [])
            for request in requests { answer = try self.send(request) }
            // Copies are made at 10 MB a second or more.
            let bytes = self.copies == nil ? 0 : UInt64(answer.spaces.first?.bytes ?? 0)
            let deadline = monotonicNow() + 30_000_000_000 + bytes * 100
            var told = ""
            while let space = answer.spaces.first, !self.isDone(space) {
                if space.copies == self.copies, space.place != told, !self.target.json {
                    told = space.place
                    note("\(self.name) is on \(space.place)")
                }
                if let asked = space.asked,
                    asked.strategy != self.strategy ?? asked.strategy || asked.copies != self.copies ?? asked.copies
                {
                    throw CommandFailure(
                        code: 1,
                        message: "Another command has asked for \(asked.strategy) and \(asked.copies) copies meanwhile."
                    )
                }
                guard monotonicNow() < deadline else {
                    throw CommandFailure(
                        code: 75,
                        message: "\(self.name) is still changing: `kintsugi space list` shows the progress. "
                            + "To cancel, request the previous settings.")
                }
                usleep(20_000)
                answer = try ask(.list, self.target)
                answer.spaces.removeAll { $0.name != self.name }
            }
            guard let space = answer.spaces.first else {
                throw CommandFailure(code: 1, message: "\(self.name) was dropped meanwhile.")
            }
            guard !self.target.json else { return print(encoded(SpaceList(spaces: [space]))) }
            print("\(self.name) is changed")
            if space.critical_zones != nil { print(space.survival) }
            if let warning = self.limits.warning(about: space) { note(warning) }
            if space.awaits?.isEmpty == false {
                note("It is on \(space.place). The change completes when the absent nodes return or are removed.")
            }
        }

        /// It is forced only if a node asks for that, because nodes of earlier releases do not know the word.
        private func send(_ request: SpaceRequest) throws -> SpaceList {
            do { return try ask(request, self.target) } catch let failure as CommandFailure {
                guard self.force, (failure.cause as? AdminError)?.code == .needsForce,
                    case .alter(let name, var settings) = request
                else { throw failure }
                settings.isForced = true
                return try ask(.alter(name: name, settings: settings), self.target)
            }
        }

        private func isDone(_ space: SpaceInfo) -> Bool {
            space.strategy == self.strategy ?? space.strategy
                && (self.copies == nil
                    || space.copies == self.copies && (space.settled == true || space.awaits?.isEmpty == false))
        }

        private func check(_ copies: Int) throws {
            guard (1...255).contains(copies) else {
                throw CommandFailure.usage("--copies is a number of nodes, 1 or more.")
            }
            guard !self.force, let space = try SpaceCommand.space(named: self.name, self.target), copies < space.copies
            else { return }
            let votes = self.strategy ?? space.strategy == .consensus
            let before = space.copies - space.min_copies
            let after = copies - max(self.minCopies ?? 0, votes ? copies / 2 + 1 : (copies + 1) / 2)
            guard after >= 0, after < before else { return }
            throw CommandFailure(
                code: 1,
                message:
                    "After this \(self.name) survives the loss of \(after) of its nodes, not of \(before) as now: pass --force."
            )
        }
    }

    private static func maxLag(_ text: String) throws(CommandFailure) -> SpaceSettings.Lag {
        let parts = text.fields(",").map(\.trimmed)
        guard parts.count == 3, let entries = UInt64(parts[0]), let bytes = Quantity.bytes(parts[1]),
            let time = Quantity.milliseconds(parts[2])
        else { throw .usage("--max-lag is ENTRIES,BYTES,TIME, as in 10000,16mb,1s.") }
        if let warning = Quantity.warning(aboutDuration: parts[2], "the time of --max-lag") { note(warning) }
        return SpaceSettings.Lag(writes: entries, bytes: UInt64(bytes), milliseconds: UInt64(time))
    }

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the spaces, with their replicas, leaders, sizes and fault tolerance.")
        @OptionGroup var target: Target

        func run() throws { try show(.list, self.target, line: nil) }
    }

    struct Drop: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "drop",
            abstract: "Permanently delete a space and its data. Its number is not reused.")
        @Argument(help: "The space's name.") var name: String
        @Flag(name: .shortAndLong, help: "Do not ask for confirmation.") var yes = false
        @Flag(help: "Do not wait until the continuous archive has its last writes.") var force = false
        @OptionGroup var target: Target

        func run() throws {
            if !self.yes, isatty(0) == 1, isatty(1) == 1 {
                print("Drop \(self.name) and all its data? Type its name to confirm: ", terminator: "")
                fflush(nil)
                guard readLine() == self.name else { throw CommandFailure(code: 1, message: "Nothing is dropped.") }
            }
            try show(self.force ? .forceDrop(name: self.name) : .drop(name: self.name), self.target) {
                "\($0.name) is dropped"
            }
        }
    }

    static func table(_ spaces: [SpaceInfo]) -> String {
        let width = max(16, spaces.map(\.name.utf8.count).max() ?? 0) + 2
        let heading =
            "space".padded(to: width)
            + "kind      number  strategy        copies  leader        keys         bytes       on disk  survives  on"
        func text(_ number: Int?) -> String { number.map { "\($0)" } ?? "-" }
        let rows = spaces.map { space -> String in
            let shards = space.shards.map { "; shards: \($0.count)" } ?? ""
            let cells = [
                space.name.padded(to: width), space.kind.text.padded(to: 10), text(space.number).padded(to: 8),
                space.strategy.text.padded(to: 16), text(space.copies).padded(to: 8), text(space.leader).padded(to: 6),
                text(space.keys).leftPadded(to: 12), text(space.bytes).leftPadded(to: 14),
                text(space.disk_bytes).leftPadded(to: 14), text(space.survives).leftPadded(to: 10),
            ]
            return cells.joined() + "  \(space.place)\(shards)\(space.limits)\(space.marks)\(space.postgresProblems)"
        }
        return ([heading] + rows + [spaces.zoneTolerance].compactMap { $0 }).joined(separator: "\n")
    }
}

extension SpaceCommand {
    static func space(named name: String, _ target: Target) throws -> SpaceInfo? {
        try ask(.list, target).spaces.first { $0.name == name }
    }

    /// For commands that empty a space, which the catalog cannot refuse.
    static func mustNotBeProtected(_ space: SpaceInfo) throws(CommandFailure) {
        guard space.protected == true else { return }
        throw CommandFailure(code: 1, message: "\(SpaceTable.refusal(ofProtected: space.name)).")
    }

    /// A space without shards, or one shard.
    static func group(named name: String, _ target: Target) throws -> SpaceInfo? {
        try ask(.list, target).spaces.flatMap(\.parts).first { $0.name == name }
    }

    /// The space of this name; a new cache where there is none. Whose wish made it is of no matter:
    ///
    /// 1. Node 1 passes the wish on, and dies. Node 2 knows no such space.
    /// 2. The first wish takes effect, and the second is refused.
    static func space(making name: String, _ settings: SpaceSettings, _ target: Target) throws -> SpaceInfo {
        var failures: [CommandFailure] = []
        while true {
            if let space = try Self.space(named: name, target) { return space }
            if let failure = failures.last, failure.code != 75 || failures.count == 3 { throw failure }
            do { _ = try ask(.create(name: name, kind: nil, settings: settings), target) } catch let failure
                as CommandFailure
            {
                failures.append(failure)
            }
        }
    }
}

extension KindName: ExpressibleByArgument {}
extension StrategyName: ExpressibleByArgument {}

extension SpaceInfo {
    fileprivate var limits: String {
        let policy = self.evicts ? "; \(self.evictionPolicy)" : nil
        let quota = self.maxmemory.map { "; quota \($0), used \(self.maxmemory_used ?? 0)" }
        return [quota, policy, self.max_disk.map { "; max-disk \($0)" }].compactMap { $0 }.joined()
    }

    var marks: String {
        let lease = self.reads == ReadMode.lease.name ? "; reads by lease" : ""
        let protection = self.protected == true ? "; protected" : ""
        let retirement = self.retired == true ? "; read-only since its conversion" : ""
        let work = self.replaces.map { SpaceConversion.isStaged(self.name, for: $0) } == true ? "conversion" : "restore"
        return lease + protection + retirement + (self.replaces.map { "; unfinished \(work) of \($0)" } ?? "")
    }

    var place: String {
        func text(_ nodes: [Int]) -> String { nodes.map { "\($0)" }.joined(separator: ", ") }
        let now = (self.nodes.count == 1 ? "node " : "nodes ") + text(self.nodes)
        guard self.settled == false, let wanted else { return now }
        let away = self.awaits.flatMap { $0.isEmpty ? nil : "; away: \(text($0))" } ?? ""
        let state = wanted != self.nodes ? "to be on \(text(wanted))" : away.isEmpty ? "still copying" : "not in sync"
        return "\(now) (\(state)\(away))"
    }
}

private func show(_ request: SpaceRequest, _ target: Target, line: ((SpaceInfo) -> String)?) throws {
    try target.show(.space(request)) { (list: SpaceList) in
        guard let line, let space = list.spaces.first else { return SpaceCommand.table(list.spaces) }
        return line(space)
    }
}

private func ask(_ request: SpaceRequest, _ target: Target) throws -> SpaceList {
    try decoded(SpaceList.self, target.ask(.space(request)).text)
}
