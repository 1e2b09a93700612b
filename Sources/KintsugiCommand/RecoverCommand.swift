import ArgumentParser
import Catalog
import Formats
import Journal
import Replication
import Terminal

struct RecoverCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Create a new cluster from the surviving disks, after a majority of the nodes is permanently lost.",
        discussion: """
            Stop the nodes that are left, and name their data directories, or lost-... folders in them:
              kintsugi recover --dir /var/lib/new --survivors /var/lib/kintsugi
              kintsugi serve --dir /var/lib/new

            The most recent replica of each space is used; the survivors are not changed. The new cluster has one node and a new \
            key: no node of the old one can rejoin. Writes that only the lost nodes had are missing.
            """)

    @Option(help: ArgumentHelp("An empty directory for the new cluster's node.", valueName: "path"))
    var dir: String
    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp("Data directories of the surviving nodes, all stopped.", valueName: "path"))
    var survivors: [String]
    @Flag(help: "Print one JSON object.") var json = false

    func run() throws {
        do {
            let found = try self.survivors.map { try Survivor(at: $0) }
            guard Set(found.map(\.identity.cluster)).count == 1 else {
                throw CommandFailure.usage("The directories are of different clusters, or none is named.")
            }
            let best = found.max { $0.end(of: .default) < $1.end(of: .default) }!
            var generator = SystemRandomNumberGenerator()
            var key: [UInt8] = []
            for _ in 0..<32 { key.append(UInt8.random(in: 0...255, using: &generator)) }
            try Salvage.make(at: self.dir, of: best, beside: found, key: key, segmentBytes: 16 << 20) {
                generator.next()
            }
            // Applications find it where they had it. What was put aside within a directory left its settings there.
            let settings = [best.path, best.path + "/.."].map(KeptSettings.read).first { !$0.isEmpty } ?? [:]
            KeptSettings.write(settings, to: self.dir)
            self.report(best, address: settings[.redisListen])
        } catch let refused as DirectoryRefused {
            throw CommandFailure(code: 73, message: refused.description)
        }
    }

    /// The receipt: up to where the data are whole, and what nobody can know.
    private func report(_ survivor: Survivor, address: String?) {
        let node = survivor.identity.node
        let (term, index) = survivor.end(of: .default)
        let group = survivor.groups.first { $0.group == .default }
        let time = timestamp(group?.readable.last?.time ?? group?.snapshot?.time ?? WallTime(nanoseconds: 0))
        let missing = group?.holes.count ?? 0
        if self.json {
            print(
                """
                {"node":\(node),"dir":\(Self.quoted(self.dir)),"from":\(Self.quoted(survivor.path)),\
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
        print("A space that none of these nodes had a copy of has no leader: `kintsugi space drop` removes it.")
        print("If a cache lacks only some shards, `kintsugi space export --partial` saves the others.")
        print("Objects whose contents none of these disks had are lost: `kintsugi files check` lists them.")
        let place = address.map { ", which serves at \($0) as before" } ?? ""
        print("Start it: kintsugi serve --dir \(self.dir)\(place)")
    }

    private static func quoted(_ text: String) -> String {
        "\"" + text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"") + "\""
    }
}
