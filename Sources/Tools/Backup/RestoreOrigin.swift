import AdminAPI
import Archiving
package import BackupFormat

/// The cluster that a backup or an archive was made of.
package struct RestoreOrigin {
    /// Nil if the backup does not record it.
    private let history: HistoryName?
    /// With those that the restore leaves out.
    private let spaces: Set<String>

    package init(of choice: RestoreChoice) {
        self.history = choice.history
        self.spaces = Set(choice.manifest.existing)
    }

    package init(of archive: StoredArchive) {
        self.history = archive.name
        self.spaces = Set(archive.namedSpaces.map(\.name))
    }

    /// Whether that is a new cluster, which takes this one's place. It has not made the backup, and its only spaces are
    /// those that earlier restores may have brought.
    func isRebuilt(as cluster: ClusterClient) throws -> Bool {
        if let own = try cluster.history() {
            guard let history, history.series != own.series else { return false }
        }
        let present = try cluster.ask(.space(.list), for: SpaceList.self).spaces
        let names = Set(present.filter { $0.replaces == nil }.map(\.name))
        return names.subtracting([RestorePlan.defaultSpace]).isSubset(of: self.spaces)
    }
}
