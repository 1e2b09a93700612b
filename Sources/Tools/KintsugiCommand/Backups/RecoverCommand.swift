import Accounts
import ArgumentParser
import Catalog
import Formats
import Journal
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
            Stop the nodes that are left, and name their data directories, or lost-... folders in them:
              kintsugi recover --dir /var/lib/new --survivors /var/lib/kintsugi
              kintsugi serve --dir /var/lib/new

            The most recent replica of each space is used; the survivors are not changed. The new cluster has one node and a new \
            key: no node of the old one can rejoin. Users, S3 keys and the certificate authority stay. Writes that only the lost nodes had are missing, \
            and the command names each space or shard that no survivor has.
            If no disk is left, use the archive. This fences the old cluster for good; rehearse with `backup open`:
              kintsugi recover --dir /var/lib/new --from /backups \\
                --key-file backup.key --accept-loss --stopped
            """)

    @Option(help: ArgumentHelp("An empty directory for the new cluster's node.", valueName: "path"))
    var dir: String
    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp("Data directories of the surviving nodes, all stopped.", valueName: "path"))
    var survivors: [String] = []

    @OptionGroup var archive: ArchiveRecovery
    @Flag(help: "Print one JSON object.") var json = false

    func validate() throws {
        guard self.survivors.isEmpty == (self.archive.from != nil) else {
            throw ValidationError("Give either --survivors or --from.")
        }
        guard self.archive.from != nil || !self.archive.moment.isGiven && !self.archive.noFence else {
            throw ValidationError("--at, --before and --no-fence need --from.")
        }
    }

    func run() throws {
        do {
            if self.archive.from != nil { return try self.archive.recover(into: self.dir, json: self.json) }
            let found = try self.survivors.map { try Survivor(at: $0) }
            guard Set(found.map(\.identity.cluster)).count == 1 else {
                throw CommandFailure.usage("The directories are of different clusters, or none is named.")
            }
            let best = found.max { $0.end(of: .default) < $1.end(of: .default) }!
            var findings = Findings()
            try Salvage.make(
                at: self.dir, gather: { try Salvage.gather(from: best, beside: found, into: self.dir) },
                complete: { findings = try Self.complete(&$0, of: best, beside: found) })
            // Applications find it where they had it. What was put aside within a directory left its settings there.
            let settings = [best.path, best.path + "/.."].map(KeptSettings.read).first { !$0.isEmpty } ?? [:]
            KeptSettings.write(settings, to: self.dir)
            self.report(best, findings, address: settings[.redisListen])
        } catch let refused as DirectoryRefused {
            throw CommandFailure(code: 73, message: refused.description)
        } catch let code as ExitCode {
            throw code
        } catch let failure as CommandFailure {
            throw failure
        } catch {
            throw CommandFailure(
                code: self.archive.from == nil ? 73 : 1,
                message: "The new cluster cannot be made in \(self.dir): \(error).")
        }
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
        let catalog = try CatalogSalvage(draft, strategy: best.strategy, derivedMasterKey: masterKey)
        let backups = SurvivorBackups(catalog.backups)
        findings.warnings = backups.warnings(for: all, of: best.identity.cluster)
        catalog.complete(
            &draft, loss: "recovered from the surviving disks: writes that only the lost nodes had are missing",
            then: [backups.command()])
        if !catalog.keepsMasterKey {
            findings.warnings.append(
                "No survivor's seed can be read, so the S3 master key changes: see `kintsugi files env`.")
        }
        for space in catalog.spaces where !space.isStaged {
            if !draft.has(space.group.id) {
                findings.missing.append(space.name)
            } else if space.kind == .postgres {
                guard let postgres = PostgresSalvage(space.group.id, among: all) else {
                    findings.missing.append(space.name)
                    continue
                }
                try postgres.complete(&draft)
                if postgres.isDamaged {
                    findings.warnings.append("The copy of \(space.name) in \(postgres.source) has a corrupt page.")
                }
            }
        }
        return findings
    }

    /// The receipt: up to where the data are whole, and what nobody can know.
    private func report(_ survivor: Survivor, _ findings: Findings, address: String?) {
        for warning in findings.warnings { note("Warning: \(warning)") }
        let node = survivor.identity.node
        let (term, index) = survivor.end(of: .default)
        let group = survivor.groups.first { $0.group == .default }
        let time = timestamp(group?.readable.last?.time ?? group?.snapshot?.time ?? WallTime(nanoseconds: 0))
        let missing = group?.holes.count ?? 0
        if self.json {
            print(
                """
                {"node":\(node),"dir":\(Self.quoted(self.dir)),"from":\(Self.quoted(survivor.path)),\
                "missing":[\(findings.missing.map(Self.quoted).joined(separator: ","))],\
                "groups":[{"group":"default","term":\(term),"index":\(index),"time":"\(time)","unreadable":\(missing)}]}
                """)
            return
        }
        print("A new cluster of one node is in \(self.dir), made of \(self.survivors.joined(separator: ", ")).")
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
        let place = address.map { ", which serves at \($0) as before" } ?? ""
        print("Start it: kintsugi serve --dir \(self.dir)\(place)")
    }

    private static func quoted(_ text: String) -> String {
        "\"" + text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"") + "\""
    }
}
