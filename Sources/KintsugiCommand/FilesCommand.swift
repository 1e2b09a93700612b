import AdminAPI
import ArgumentParser
import ByteText
import Client
import Glibc
import LocalCluster
import Platform
import Terminal

struct FilesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "files",
        abstract: "Reach spaces of files, which are S3 buckets.",
        discussion: """
            Any client of S3 will do: awscli, boto3, rclone and others take address and key from the environment.
              kintsugi space create photos --kind files --dir /tmp/k
              eval "$(kintsugi files env --dir /tmp/k)"
              aws s3 cp film.mkv s3://photos/2026/
              kintsugi files check photos --dir /tmp/k
            """,
        subcommands: [Environment.self, Check.self, Repair.self, Usage.self, Key.self, FilesSnapshotCommand.self])

    struct Check: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Count the copies of a space's contents on all nodes.",
            discussion: """
                Small files are in the log and in the state, as many times as there are nodes; larger ones lie in chunks beside it,
                which are counted here. Missing copies are made by themselves, and all are read and checked within `scrub.interval`. \
                Ends with 1 where a chunk has no copy within reach.
                """)
        @Argument(help: "The space.") var space: String
        @OptionGroup var target: Target

        func run() throws {
            var copies = try FileCopies(of: self.space, self.target)
            let view = try self.target.view()
            copies.note(ScrubCommand.ask(view.addresses, now: false, view.access))
            print(self.target.json ? encoded(copies) : copies.text)
            if copies.with_copies[0] > 0 { throw ExitCode(1) }
        }
    }

    struct Repair: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Read all copies now, replace what is damaged or missing, and wait for it.",
            discussion: """
                Nodes do so by themselves within `scrub.interval` (7 days); this reads at up to 100 MB/s on each node. Ends with 1 \
                where copies are still missing, be it that a node is away.
                """)
        @Argument(help: "The space.") var space: String
        @OptionGroup var target: Target

        /// How long nothing may get better.
        private static let patience = 60.0

        func run() throws {
            var copies = try FileCopies(of: self.space, self.target)
            var view = try self.target.view()
            _ = view.statuses()
            let before = ScrubCommand.ask(view.addresses, now: true, view.access)
            let after = ScrubCommand.follow(view.addresses, before, view.access, isSilent: self.target.json)
            var (missing, since) = (Int.max, monotonicNow())
            while true {
                copies = try FileCopies(of: self.space, self.target)
                if copies.missing < missing { (missing, since) = (copies.missing, monotonicNow()) }
                let isHopeless = !copies.away.isEmpty || Double(monotonicNow() - since) / 1e9 > Self.patience
                if missing == 0 || isHopeless { break }
                usleep(500_000)
            }
            copies.note(after)
            func sum(_ count: (ScrubStatus) -> Int?) -> Int {
                after.reduce(0) { $0 + (count($1) ?? 0) } - before.reduce(0) { $0 + (count($1) ?? 0) }
            }
            copies.damaged = sum(\.damaged)
            copies.repaired = sum(\.repaired)
            print(self.target.json ? encoded(copies) : copies.text)
            if missing > 0 { throw ExitCode(1) }
        }
    }

    struct Usage: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "df", abstract: "Show what the spaces of files hold, and take on a node's disk.")
        @OptionGroup var target: Target

        func run() throws {
            try self.target.show(.files(.usage)) { (reply: FilesUsage) in
                reply.spaces.isEmpty
                    ? "No spaces of files."
                    : reply.spaces.map {
                        let kept = $0.snapshot_bytes > 0 ? "  \(size($0.snapshot_bytes)) in snapshots alone" : ""
                        return
                            "\($0.space)  \($0.files) files  \(size($0.bytes))\(kept)  \(size($0.disk_bytes)) beside the log on this node"
                    }.joined(separator: "\n")
            }
        }
    }

    /// The cluster's own, which opens all buckets.
    static func rootKey(_ target: Target) throws -> (access: String, secret: String) {
        let reply = try decoded(FilesEnvironment.self, target.ask(.files(.environment)).text)
        return (reply.access_key, reply.secret_key)
    }

    struct Environment: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "env",
            abstract: "Print address and key of the cluster for the shell; this key opens all buckets.")
        @OptionGroup var target: Target

        func run() throws {
            let (text, address) = try self.target.ask(.files(.environment))
            if self.target.json { return print(text) }
            let reply = try decoded(FilesEnvironment.self, text)
            // Who listens everywhere is reached where it was asked.
            let endpoint = reply.endpoint.replacing("//0.0.0.0:", with: "//\(address.host):")
            var variables = [
                ("AWS_ENDPOINT_URL", endpoint), ("AWS_ACCESS_KEY_ID", reply.access_key),
                ("AWS_SECRET_ACCESS_KEY", reply.secret_key), ("AWS_DEFAULT_REGION", reply.region),
            ]
            if let tls = try self.target.view().access.tls { variables.append(("AWS_CA_BUNDLE", tls.authority)) }
            for (name, value) in variables { print("export \(name)=\(value.shellQuoted)") }
        }
    }

    struct Key: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Keys that open one bucket.",
            discussion: """
                kintsugi files key create photos --can read --dir /tmp/k
                  kintsugi files key list --dir /tmp/k
                """,
            subcommands: [Create.self, List.self, Drop.self])

        struct Create: ParsableCommand {
            static let configuration = CommandConfiguration(abstract: "Make a key. Its secret is shown this once.")
            @Argument(help: "The space.") var space: String
            @Option(help: "read or write.") var can = "write"
            @OptionGroup var target: Target

            func run() throws {
                guard ["read", "write"].contains(self.can) else {
                    throw CommandFailure.usage("--can is read or write.")
                }
                let request = FilesRequest.createKey(space: self.space, mayWrite: self.can == "write")
                try self.target.show(.files(request)) { (key: AccessKeyInfo) in
                    "access key \(key.access_key)\nsecret key \(key.secret_key ?? "")"
                }
            }
        }

        struct List: ParsableCommand {
            static let configuration = CommandConfiguration(abstract: "Show the keys of all spaces.")
            @OptionGroup var target: Target

            func run() throws {
                try self.target.show(.files(.listKeys)) { (keys: AccessKeyList) in
                    keys.keys.isEmpty
                        ? "No keys."
                        : keys.keys.map { "\($0.access_key)  \($0.can)  \($0.space)" }.joined(separator: "\n")
                }
            }
        }

        struct Drop: ParsableCommand {
            static let configuration = CommandConfiguration(
                abstract: "Drop a key. Nodes that know it refuse it 5 s later at most.")
            @Argument(help: "The access key.") var key: String
            @OptionGroup var target: Target

            func run() throws {
                try self.target.show(.files(.dropKey(id: self.key))) { (key: AccessKeyInfo) in
                    "\(key.access_key) is dropped"
                }
            }
        }
    }
}

extension FileCopies {
    fileprivate init(of space: String, _ target: Target) throws {
        self = try decoded(Self.self, target.ask(.files(.check(space: space))).text)
    }

    fileprivate var missing: Int {
        self.with_copies.enumerated().reduce(0) { $0 + (self.copies - $1.offset) * $1.element }
    }

    fileprivate mutating func note(_ scrubs: [ScrubStatus]) {
        let ages = scrubs.filter { $0.state != "down" }.map(\.oldest_unverified_seconds)
        self.oldest_unverified_seconds = ages.contains(nil) ? nil : ages.compactMap { $0 }.max()
    }

    fileprivate var text: String {
        let whole = self.with_copies[self.copies]
        var text = "\(self.files) files, \(size(self.bytes)), "
        if self.snapshot_bytes > 0 { text += "\(size(self.snapshot_bytes)) in snapshots alone, " }
        text += "\(self.copies) copies wanted: "
        if self.chunks == whole {
            text += self.chunks == 0 ? "all is in the log" : "all \(whole) chunks have them"
        } else {
            let rest = (0..<self.copies).reversed().filter { self.with_copies[$0] > 0 }
                .map { "\(self.with_copies[$0]) have \($0)" }
            text += "\(whole) of \(self.chunks) chunks have them, \(rest.joined(separator: ", "))"
        }
        for node in self.away { text += "; node \(node) is away" }
        for part in self.lost.prefix(20) {
            let place = part.snapshot.map { " in the snapshot \($0)" } ?? ""
            text +=
                "\nno copy within reach: \(part.file.escapedForTerminal())\(place), \(size(Int(part.length))) at \(part.offset)"
        }
        if self.lost.count > 20 { text += "\nand \(self.lost.count - 20) more parts: --json shows them" }
        if let damaged { text += "\n\(damaged) damaged places were found, \(self.repaired ?? 0) are repaired" }
        text +=
            self.oldest_unverified_seconds.map { "\nall was read and checked within the last \(Self.age($0))" }
            ?? "\nnot all was read since the nodes' start: `kintsugi scrub` shows how far they are"
        return text
    }

    private static func age(_ seconds: UInt64) -> String {
        switch seconds {
        case ..<120: "\(seconds) s"
        case ..<7200: "\(seconds / 60) min"
        case ..<172_800: "\(seconds / 3600) h"
        default: "\(seconds / 86_400) days"
        }
    }
}
