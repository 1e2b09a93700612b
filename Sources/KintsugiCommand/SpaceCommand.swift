import AdminAPI
import ArgumentParser
import ByteText
import Client
import Glibc
import Platform
import Replication
import Terminal

struct SpaceCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "space",
        abstract: "Make, list, change, back up, recover and drop datasets.",
        discussion: """
            A space is a dataset of its own, replicated and recovered for itself. `default` is there from the beginning: \
            Redis's databases 0 to 15. Each further cache has a number from 16 on.
              kintsugi space create sessions --dir /tmp/k
              redis-cli -p 7001 -n 16 set hello world
              kintsugi space list --dir /tmp/k
              kintsugi space export sessions sessions.backup --dir /tmp/k
              kintsugi space import sessions sessions.backup --replace --dir /tmp/k
              kintsugi space drop sessions --dir /tmp/k
            """,
        subcommands: [
            Create.self, Alter.self, List.self, Export.self, Import.self, Recover.self, Drop.self,
        ])

    struct Create: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Make a space; returns when it serves.",
            discussion: """
                  kintsugi space create sessions --dir /tmp/k
                  kintsugi space create carts --strategy in-sync --copies 2 --dir /tmp/k
                  kintsugi space create clicks --strategy primary-backup --max-lag 1000,1mb,100ms --dir /tmp/k
                """)

        @Argument(help: "1 to 63 of a-z 0-9 . _ -") var name: String
        @Option(help: "cache, database or files.") var kind = "cache"
        @Option(
            help: """
                How it commits and recovers. consensus: a majority of the copies has each write before it is acknowledged. \
                in-sync: every copy that counts has it; one that is lost or slow stops counting, down to min-copies. \
                primary-backup: the primary has it; what a crash cuts off, max-lag at most, is kept (`kintsugi quarantine`).
                """)
        var strategy = "consensus"
        @Option(help: "Nodes that keep a cache; all nodes serve it. Default: 3, or as many as there are.")
        var copies: Int?
        @Option(help: "With fewer copies writes stop. Default: by the strategy.") var minCopies: Int?
        @Option(
            help: ArgumentHelp(
                "How far a backup may lag behind, under primary-backup.", valueName: "entries,bytes,time"))
        var maxLag: String?
        @OptionGroup var target: Target

        func validate() throws {
            guard ["cache", "database", "files"].contains(self.kind) else {
                throw ValidationError("--kind is cache, database or files, not '\(self.kind)'.")
            }
            guard self.copies ?? 1 > 0, self.minCopies ?? 1 > 0 else {
                throw ValidationError("--copies and --min-copies are 1 or more.")
            }
            guard Strategy(name: self.strategy) != nil else {
                throw ValidationError("--strategy is consensus, in-sync or primary-backup, not '\(self.strategy)'.")
            }
        }

        func run() throws {
            let settings = SpaceSettings(
                strategy: self.strategy, copies: self.copies, minCopies: self.minCopies,
                maxLag: try self.maxLag.map(SpaceCommand.maxLag))
            try show(.create(name: self.name, kind: self.kind, settings: settings), self.target) { space in
                let way = space.number.map { ": SELECT \($0), or redis-cli -n \($0)" } ?? ""
                let promise = Strategy(name: space.strategy).map { "\n\($0.name): \($0.promise)" } ?? ""
                return "\(space.name) is there\(way)\(promise)"
            }
        }
    }

    struct Alter: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Change a space's strategy, its copies or its limits while it is used.",
            discussion: """
                A change of strategy loses nothing: writes wait for some milliseconds. All copies have to be there.
                  kintsugi space alter clicks --strategy in-sync --dir /tmp/k
                  kintsugi space alter sessions --copies 5 --dir /tmp/k
                  kintsugi space alter clicks --max-lag 100,64kb,20ms --dir /tmp/k
                """)

        @Argument(help: "The space's name.") var name: String
        @Option(help: "consensus, in-sync or primary-backup.") var strategy: String?
        @Option(help: "Nodes that keep a cache. Returns when the new copies count.") var copies: Int?
        @Flag(help: "Also where the space survives the loss of fewer nodes afterwards.") var force = false
        @Option(help: "With fewer copies writes stop.") var minCopies: Int?
        @Option(
            help: ArgumentHelp(
                "How far a backup may lag behind, under primary-backup.", valueName: "entries,bytes,time"))
        var maxLag: String?
        @OptionGroup var target: Target

        func run() throws {
            if let strategy, Strategy(name: strategy) == nil {
                throw CommandFailure.usage("--strategy is consensus, in-sync or primary-backup, not '\(strategy)'.")
            }
            if let copies { try self.check(copies) }
            let settings = SpaceSettings(
                strategy: self.strategy, copies: self.copies, minCopies: self.minCopies,
                maxLag: try self.maxLag.map(SpaceCommand.maxLag))
            guard settings != SpaceSettings() else {
                throw CommandFailure.usage("Say what to change: --strategy, --copies, --min-copies or --max-lag.")
            }
            var answer = try ask(.alter(name: self.name, settings: settings), self.target)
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
                        message: "\(self.name) is to change, and has not yet: `kintsugi space list` tells when it has. "
                            + "Who asks for what it had takes that back.")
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
            if space.awaits?.isEmpty == false {
                note("It is on \(space.place). The rest is done when who is away is back, or removed.")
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
            let votes = self.strategy ?? space.strategy == Strategy.consensus.name
            let before = space.copies - space.min_copies
            let after = copies - max(self.minCopies ?? 0, votes ? copies / 2 + 1 : (copies + 1) / 2)
            guard after >= 0, after < before else { return }
            throw CommandFailure(
                code: 1,
                message:
                    "After this \(self.name) survives the loss of \(after) of its nodes, not of \(before) as now: say --force."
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
            abstract: "Show all spaces: copies and where, who leads, keys, bytes, what each survives.")
        @OptionGroup var target: Target

        func run() throws { try show(.list, self.target, line: nil) }
    }

    struct Drop: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Drop a space and all that is in it, for good. Its number is not given out again.")
        @Argument(help: "The space's name.") var name: String
        @Flag(name: .shortAndLong, help: "Do not ask, as where nobody sits at a terminal.") var yes = false
        @OptionGroup var target: Target

        func run() throws {
            if !self.yes, isatty(0) == 1, isatty(1) == 1 {
                print("Drop \(self.name) and all that is in it? Its name, to do so: ", terminator: "")
                fflush(nil)
                guard readLine() == self.name else { throw CommandFailure(code: 1, message: "Nothing is dropped.") }
            }
            try show(.drop(name: self.name), self.target) { "\($0.name) is dropped" }
        }
    }

    static func table(_ spaces: [SpaceInfo]) -> String {
        let heading =
            "space             kind      number  strategy        copies  leader        keys         bytes  survives  on"
        let rows = spaces.map { space in
            space.name.padded(to: 18) + space.kind.padded(to: 10)
                + (space.number.map { "\($0)" } ?? "-").padded(to: 8) + space.strategy.padded(to: 16)
                + "\(space.copies)".padded(to: 8) + (space.leader.map { "\($0)" } ?? "-").padded(to: 6)
                + (space.keys.map { "\($0)" } ?? "-").leftPadded(to: 12) + "\(space.bytes)".leftPadded(to: 14)
                + "\(space.survives)".leftPadded(to: 10) + "  \(space.place)"

        }
        return ([heading] + rows).joined(separator: "\n")
    }
}

extension SpaceCommand {
    static func space(named name: String, _ target: Target) throws -> SpaceInfo? {
        try ask(.list, target).spaces.first { $0.name == name }
    }

    /// The space of this name; a new cache where there is none. Whose wish made it is of no matter:
    ///
    /// 1. Node 1 passes the wish on, and dies. Node 2 knows no such space.
    /// 2. The first wish takes effect, and the second is refused.
    static func space(making name: String, _ target: Target) throws -> SpaceInfo {
        var failures: [CommandFailure] = []
        while true {
            if let space = try Self.space(named: name, target) { return space }
            if let failure = failures.last, failure.code != 75 || failures.count == 3 { throw failure }
            do { _ = try ask(.create(name: name, kind: nil, settings: SpaceSettings()), target) } catch let failure
                as CommandFailure
            {
                failures.append(failure)
            }
        }
    }
}

extension SpaceInfo {
    fileprivate var place: String {
        func text(_ nodes: [Int]) -> String { nodes.map { "\($0)" }.joined(separator: ", ") }
        let now = (self.nodes.count == 1 ? "node " : "nodes ") + text(self.nodes)
        guard self.settled == false, let wanted else { return now }
        let away = self.awaits.flatMap { $0.isEmpty ? nil : "; away: \(text($0))" } ?? ""
        return "\(now) (\(wanted == self.nodes ? "not all count" : "to be on \(text(wanted))")\(away))"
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
