import Accounts
import ArgumentParser
import Catalog
import Client
import Formats
import Journal
import LocalCluster
import Node
import Replication
import StockPostgres
import Terminal

struct RecoverCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract:
            "Create a new cluster from the surviving disks or from a continuous archive, after a majority is lost.",
        discussion: """
            As root on a surviving host, this replaces its node, and ends with the service running:
              kintsugi recover --accept-loss --stopped
            With --dir it only fills that directory, from stopped nodes' directories or lost-... folders in them:
              kintsugi recover --dir /var/lib/new --survivors /var/lib/kintsugi

            The most recent replica of each space is used; the survivors are not changed. The new cluster has one node and a new \
            key: no node of the old one can rejoin. Users, S3 keys and the certificate authority stay. Writes that only the lost nodes had are missing, \
            and the command names each space or shard that no survivor has. With --accept-loss --stopped, the new node \
            fences each node of the old cluster that calls its address. Leave those flags out of a rehearsal.
            If no disk is left, use the archive. This fences the old cluster for good; rehearse with `backup open`:
              kintsugi recover --from /backups --host 10.1.0.1 \\
                --key-file backup.key --accept-loss --stopped
            """)

    @Option(
        help: ArgumentHelp(
            "An empty directory for the new cluster's node. Default: replace this host's node.", valueName: "path"))
    var dir: String?
    @Option(help: ArgumentHelp("Without --dir: this host's address, if it is new.", valueName: "address"))
    var host: String?
    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp("Data directories of the surviving nodes, all stopped.", valueName: "path"))
    var survivors: [String] = []

    @OptionGroup var archive: ArchiveRecovery
    @Flag(help: "Print one JSON object.") var json = false

    func validate() throws {
        if let host, self.dir != nil || PeerList.address(host) == nil {
            throw ValidationError("--host takes HOST or HOST:PORT, and does not go with --dir.")
        }
        guard self.survivors.isEmpty == (self.archive.from != nil) || self.survivors.isEmpty && self.dir == nil else {
            throw ValidationError("Give either --survivors or --from.")
        }
        guard self.archive.from != nil || !self.archive.moment.isGiven && !self.archive.noFence else {
            throw ValidationError("--at, --before and --no-fence need --from.")
        }
    }

    func run() throws {
        let site =
            try self.dir.map(RecoverySite.path) ?? .host(HostRecovery(host: self.host.flatMap(PeerList.address)))
        do {
            if self.dir == nil, HostRecovery.isInterrupted(in: site.directory) {
                note("Finishing the recovery that was interrupted.")
                try site.start("", json: self.json)
                if self.json { print(encoded(["dir": site.directory])) }
            } else if self.archive.from != nil {
                try self.archive.recover(at: site, json: self.json)
            } else {
                try self.salvage(at: site)
            }
        } catch let refused as DirectoryRefused {
            throw CommandFailure(code: 73, message: refused.description)
        } catch let code as ExitCode {
            throw code
        } catch let failure as CommandFailure {
            throw failure
        } catch {
            throw CommandFailure(
                code: self.archive.from == nil ? 73 : 1,
                message: "The new cluster cannot be made in \(site.directory): \(error).")
        }
    }

    /// Otherwise it may be a rehearsal on a copy, which must not stop the cluster that serves.
    private var isConfirmed: Bool { self.archive.acceptLoss && self.archive.stopped }

    private func salvage(at site: RecoverySite) throws {
        guard self.dir != nil || self.isConfirmed else {
            throw CommandFailure.usage(
                "Nothing was changed. A recovery gives up the writes that only the other nodes have. Make sure that those stay stopped, and confirm with --accept-loss --stopped."
            )
        }
        let own =
            self.dir == nil && (self.survivors.isEmpty || LocalCluster.isNodeDirectory(site.directory))
            ? [site.directory] : []
        let paths = own + self.survivors.filter { !own.contains($0) }
        let (best, node, findings) = try site.build(from: paths) { path in
            let disks = try paths.map { try Survivor(at: $0) }
            let found = disks.map { $0.mended(from: disks) }
            guard Set(found.map(\.identity.cluster)).count == 1 else {
                throw CommandFailure.usage("The directories are of different clusters, or none is named.")
            }
            guard self.dir != nil || found.contains(where: { $0.end(of: .system).1 > 0 }) else {
                throw CommandFailure(
                    code: 73, message: "This host has none of the cluster's data: use another, or --survivors.")
            }
            // A recovery keeps the cluster's ID, but its terms do not compare with the old cluster's.
            let founders = paths.compactMap { DataDirectory.seed(path: $0)?.seed.peers.map(\.member) }
            guard self.dir != nil || Set(founders).count <= 1 else {
                throw CommandFailure.usage(
                    "These directories and this host's are of different histories: `recover` was run in between.")
            }
            let best = found.max { $0.end(of: .default) < $1.end(of: .default) }!
            // A host keeps its number.
            let heir = own.isEmpty ? best : found[0]
            var findings = Findings()
            try Salvage.make(
                at: path, gather: { try Salvage.gather(from: heir, beside: found, into: path) },
                complete: { draft in
                    findings = try Self.complete(&draft, of: heir, beside: found)
                    if self.isConfirmed, !draft.fenceCluster(of: heir, beside: found) {
                        findings.warnings.append("No survivor has the old key, so the old nodes cannot be fenced.")
                    }
                })
            // Applications find it where they had it. What was put aside within a directory left its settings there.
            KeptSettings.write(
                [heir.path, heir.path + "/.."].map(KeptSettings.read).first { !$0.isEmpty } ?? [:], to: path)
            return (best, heir.identity.node, findings)
        }
        self.report(best, findings, node: node, in: site.directory, of: paths)
        let address = KeptSettings.read(site.directory)[.redisListen]
        try site.start(address.map { ", which serves at \($0) as before" } ?? "", json: self.json)
    }

    private struct Findings {
        /// The spaces and shards that no survivor has.
        var missing: [String] = []
        var warnings: [String] = []
    }

    private static func complete(_ draft: inout Salvage.Draft, of best: Survivor, beside all: [Survivor]) throws
        -> Findings
    {
        var findings = Findings()
        let masterKey = ([best] + all).compactMap(\.clusterKey).first.map(S3Key.init(clusterKey:))
        for survivor in all { draft.offer(survivor.authority) }
        let founders: [MemberID] = ([best] + all).compactMap(\.founders).first ?? [best.identity.member]
        let catalog = try CatalogSalvage(
            draft, strategy: best.strategy, founders: founders, derivedMasterKey: masterKey)
        let backups = SurvivorBackups(catalog.backups)
        findings.warnings = backups.warnings(for: all, of: best.identity.cluster)
        try catalog.complete(
            &draft, loss: "recovered from the surviving disks: writes that only the lost nodes had are missing",
            then: [backups.command()])
        if !catalog.keepsMasterKey {
            findings.warnings.append(
                "No survivor's seed can be read, so the S3 master key changes: see `kintsugi files env`.")
        }
        for survivor in all {
            guard let damage = survivor.damage else { continue }
            findings.warnings.append(
                "The journal in \(survivor.path) is damaged (\(damage)), so any space may lack changes that no other survivor has."
            )
        }
        func checkLog(of group: GroupID, named name: String) {
            guard all.contains(where: { $0.hidesEntries(of: group, among: all) }) else { return }
            findings.warnings.append(
                "The log of \(name) is corrupt, so changes from that point on may be missing: add a survivor, or use a backup."
            )
        }
        checkLog(of: .system, named: "the catalog of spaces and users")
        for space in catalog.spaces where !space.isStaged {
            checkLog(of: space.group.id, named: space.name)
            // A copy that was still waiting for its snapshot would serve as an empty space.
            if space.kind != .postgres, all.allSatisfy({ $0.end(of: space.group.id).1 == 0 }) {
                try draft.remove(space.group.id)
            }
            if !draft.has(space.group.id) {
                findings.missing.append(space.name)
            } else if space.kind == .postgres {
                guard let postgres = PostgresSalvage(space.group.id, among: all) else {
                    findings.missing.append(space.name)
                    continue
                }
                try postgres.complete(&draft)
                if postgres.isDamaged {
                    findings.warnings.append(
                        "The copy of \(space.name) in \(postgres.source) has a page that is corrupt, or newer than its WAL."
                    )
                }
                if postgres.leavesWAL {
                    findings.warnings.append(
                        "The latest WAL of \(space.name) is corrupt or in a damaged copy, so commits may be missing: add a survivor, or use a backup."
                    )
                }
            }
        }
        return findings
    }

    /// The receipt: up to where the data are whole, and what nobody can know.
    private func report(
        _ survivor: Survivor, _ findings: Findings, node: NodeID, in directory: String, of paths: [String]
    ) {
        for warning in findings.warnings { note("Warning: \(warning)") }
        let (term, index) = survivor.end(of: .default)
        let group = survivor.groups.first { $0.group == .default }
        let time = timestamp(group?.readable.last?.time ?? group?.snapshot?.time ?? WallTime(nanoseconds: 0))
        let missing = group?.holes.count ?? 0
        if self.json {
            print(
                """
                {"node":\(node),"dir":\(Self.quoted(directory)),"from":\(Self.quoted(survivor.path)),\
                "missing":[\(findings.missing.map(Self.quoted).joined(separator: ","))],\
                "warnings":\(encoded(findings.warnings)),\
                "groups":[{"group":"default","term":\(term),"index":\(index),"time":"\(time)","unreadable":\(missing)}]}
                """)
            return
        }
        print("A new cluster of one node is in \(directory), made of \(paths.joined(separator: ", ")).")
        let extent = group == nil ? "is empty, as no survivor has a copy" : "up to entry \(index), of \(time)"
        print("Each space is as its most recent copy had it; `default` \(extent).")
        if missing > 0 {
            print("From there on \(missing) entries were unreadable: they, and what came after them, are missing.")
        }
        print("Writes that only the lost nodes had are missing.")
        if !findings.missing.isEmpty {
            print("No survivor has a copy of: \(findings.missing.joined(separator: ", ")).")
            print("Restore these from a backup, or remove them with `kintsugi space drop`.")
            print("If a cache lacks only some shards, `kintsugi space export --partial` saves the others.")
        }
        print("Objects whose contents none of these disks had are lost: `kintsugi files check` lists them.")
    }

    private static func quoted(_ text: String) -> String {
        "\"" + text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"") + "\""
    }
}
