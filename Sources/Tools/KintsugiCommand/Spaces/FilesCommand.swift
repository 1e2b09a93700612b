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
        abstract: "Manage spaces of files, which are S3 buckets.",
        discussion: """
            Any S3 client works: awscli, boto3 and rclone read the endpoint and key from the environment.
              kintsugi space create photos --kind files --dir /tmp/k
              eval "$(kintsugi files env --dir /tmp/k)"
              aws s3 cp film.mkv s3://photos/2026/
              kintsugi files check photos --dir /tmp/k
            """,
        subcommands: [Environment.self, Check.self, Repair.self, Usage.self, Key.self, FilesSnapshotCommand.self])

    struct Check: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "check",
            abstract: "Count the replicas of a space's chunks on all nodes.",
            discussion: """
                Small files are replicated through the log. Larger ones are stored in chunks, which this command \
                counts. Nodes restore missing replicas automatically. Exits 1 if a chunk has no reachable replica.
                """)
        @Argument(help: "The space.") var space: String
        @OptionGroup var target: Target

        func run() throws {
            var copies = try FileCopies(of: self.space, self.target)
            var view = try self.target.view()
            let dead = view.deadNodes()
            copies.note(ScrubCommand.ask(view.addresses.filter { !dead.contains($0.id) }, now: false, view.access))
            print(self.target.json ? encoded(copies) : copies.text)
            if copies.with_copies[0] > 0 { throw ExitCode(1) }
        }
    }

    struct Repair: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "repair",
            abstract: "Verify all replicas now, and repair those that are corrupt or missing.",
            discussion: """
                Nodes do this automatically within `scrub.interval` (7 days). This command reads up to 100 MB/s on \
                each node. Exits 1 if replicas are still missing, for example because a node is down.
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
            let dead = view.deadNodes()
            let living = after.filter { !dead.contains($0.id) }
            copies.note(living)
            func sum(_ count: (ScrubStatus) -> Int?) -> Int {
                after.reduce(0) { $0 + (count($1) ?? 0) } - before.reduce(0) { $0 + (count($1) ?? 0) }
            }
            copies.damaged = sum(\.damaged)
            copies.repaired = sum(\.repaired)
            print(self.target.json ? encoded(copies) : copies.text)
            let unverified = living.filter { !$0.isAnswer }
            for node in unverified {
                note("node \(node.id) was not verified: this needs its Redis port, and the right `admin` in '*'")
            }
            if missing > 0 || !unverified.isEmpty { throw ExitCode(1) }
        }
    }

    struct Usage: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "df", abstract: "Show the size and disk usage of the spaces of files.")
        @OptionGroup var target: Target

        func run() throws {
            try self.target.show(.files(.usage)) { (reply: FilesUsage) in
                reply.spaces.isEmpty
                    ? "No spaces of files."
                    : reply.spaces.map {
                        let kept = $0.snapshot_bytes > 0 ? "  \(size($0.snapshot_bytes)) in snapshots alone" : ""
                        return
                            "\($0.space)  \($0.files) files  \(size($0.bytes))\(kept)  \(size($0.disk_bytes)) in chunks on this node"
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
            abstract: "Print the S3 endpoint and the key for all buckets, as shell variables.")
        @OptionGroup var target: Target

        func run() throws {
            let (text, address) = try self.target.ask(.files(.environment))
            if self.target.json { return print(text) }
            let reply = try decoded(FilesEnvironment.self, text)
            let access = try self.target.view().access
            // Who listens everywhere is reached where it was asked, unless its certificate may not name that address.
            let isUnnamed = access.tls.map { $0.checksHost && !$0.checks(address.host) } ?? false
            let host = isUnnamed ? ClientAddresses.advertised(by: address, as: access).host : address.host
            let endpoint = reply.endpoint.replacing("//0.0.0.0:", with: "//\(host):")
            var variables = [
                ("AWS_ENDPOINT_URL", endpoint), ("AWS_ACCESS_KEY_ID", reply.access_key),
                ("AWS_SECRET_ACCESS_KEY", reply.secret_key), ("AWS_DEFAULT_REGION", reply.region),
            ]
            if let tls = access.tls { variables.append(("AWS_CA_BUNDLE", tls.authority)) }
            for (name, value) in variables { print("export \(name)=\(value.shellQuoted)") }
        }
    }

    struct Key: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "key",
            abstract: "Manage access keys for single buckets.",
            discussion: """
                kintsugi files key create photos --can read --dir /tmp/k
                  kintsugi files key list --dir /tmp/k
                """,
            subcommands: [Create.self, List.self, Drop.self])

        struct Create: ParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "create", abstract: "Create a key. Its secret is shown only once.")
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
            static let configuration = CommandConfiguration(
                commandName: "list", abstract: "Show the keys of all spaces.")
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
                commandName: "drop",
                abstract: "Revoke a key. Takes effect within 5 s.",
                discussion: "The master key is replaced with a new one, which `kintsugi files env` shows.")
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

extension ClusterView {
    /// Not those that only this command cannot reach, because their copies are counted.
    fileprivate mutating func deadNodes() -> [Int] { self.statuses().filter { $0.state == .down }.map(\.id) }
}

extension FileCopies {
    fileprivate init(of space: String, _ target: Target) throws {
        self = try decoded(Self.self, target.ask(.files(.check(space: space))).text)
    }

    fileprivate var missing: Int {
        self.with_copies.enumerated().reduce(0) { $0 + (self.copies - $1.offset) * $1.element }
    }

    fileprivate mutating func note(_ scrubs: [ScrubStatus]) {
        let ages = scrubs.map(\.oldest_unverified_seconds)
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
        for node in self.away { text += "; node \(node) is away, or is still listing its chunks" }
        for part in self.lost.prefix(20) {
            let place = part.snapshot.map { " in the snapshot \($0)" } ?? ""
            text +=
                "\nno reachable copy: \(part.file.escapedForTerminal())\(place), \(size(Int(part.length))) at \(part.offset)"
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
