import AdminAPI
import Archiving
import Backup
import BackupFormat
import Glibc
import PointInTime
import Replication

/// What a restore takes from one moment of an archive: the spaces that it installs as they were replayed, and an ordinary
/// backup of the others, which a temporary node serves for that.
struct PastMoment {
    /// It lists both.
    private(set) var manifest: Manifest
    /// Of the ordinary backup.
    private(set) var repository: Repository
    private(set) var ends: [PastCluster.SpaceEnd] = []
    /// What is not as the cluster had it, as phrases.
    private(set) var losses: [String] = []
    private var replayed: [ReplayedSpace] = []

    /// How the archive is read.
    struct Reading {
        let plan: ReplayPlan
        let repository: Repository
        let scratch: Scratch
        let progress: BackupProgress
        let warn: (String) -> Void

        /// - Parameter names: nil for all of the plan's spaces.
        func dump(_ names: [String]?) throws -> (past: PastCluster, manifest: Manifest, repository: Repository) {
            var plan = self.plan
            if let names {
                let parents = plan.spaces.filter { names.contains($0.name) }.map(\.parent) + [.system]
                plan.parts.removeAll { !parents.contains($0.chain.source.parent) }
            }
            let node = try TemporaryNode(
                plan, for: .reading, from: self.repository, in: self.scratch, progress: self.progress)
            node.caveats().forEach(self.warn)
            let (manifest, repository) = try node.backUp()
            return (node.past, manifest, repository)
        }
    }

    /// - Parameter kinds: those that the cluster can install.
    init(_ reading: Reading, installing kinds: Set<SpaceKind>) throws {
        let plan = reading.plan
        guard plan.spaces.contains(where: { $0.kind.map(kinds.contains) == true }) else {
            let dump = try reading.dump(nil)
            self.manifest = dump.manifest
            self.repository = dump.repository
            self.ends = dump.past.ends
            self.losses = dump.past.warnings
            return
        }
        let past = try PastSpaces(
            plan, ofKinds: kinds, from: reading.repository, in: reading.scratch, progress: reading.progress)
        past.caveats.forEach(reading.warn)
        self.manifest = Manifest(
            ofReplayFrom: "\(plan.parts[0].backup.name.id)", started: UInt32(clamping: time(nil)),
            cluster: "\(plan.archive.founding.cluster)", users: past.users)
        self.repository = reading.repository
        self.ends = past.ends
        self.losses = past.warnings
        self.replayed = past.spaces
        if !past.others.isEmpty {
            let dump = try reading.dump(past.others)
            self.manifest = dump.manifest
            self.repository = dump.repository
            self.ends += dump.past.ends
            self.losses += dump.past.warnings.filter { !past.warnings.contains($0) }
        }
        self.manifest.spaces += past.spaces.map { Manifest.Space(replayed: $0.definition) }
        let order = plan.spaces.sorted { $0.parent < $1.parent }.map(\.name)
        // Every cluster has that space, so a backup of a temporary node lists it too.
        self.manifest.excluded = order.contains(RestorePlan.defaultSpace) ? nil : [RestorePlan.defaultSpace]
        self.manifest.spaces.sort {
            order.firstIndex(of: $0.definition.name) ?? 0 < order.firstIndex(of: $1.definition.name) ?? 0
        }
    }

    /// Nil for a space of the ordinary backup.
    func replay(of space: Manifest.Space) -> ReplayedSpace? {
        self.replayed.first { $0.definition.name == space.definition.name }
    }

    func holdsData() throws -> Bool {
        try self.manifest.spaces.contains { try self.replay(of: $0)?.holdsData() ?? self.repository.holdsData($0) }
    }
}
