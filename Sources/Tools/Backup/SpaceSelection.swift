import AdminAPI
import BackupFormat

/// The spaces that a backup is asked to save.
package struct SpaceSelection: Sendable {
    /// Empty for all.
    package let only: [String]
    package let excluded: [String]

    package init(only: [String] = [], excluded: [String] = []) {
        self.only = only
        self.excluded = excluded
    }

    init(_ schedule: BackupStatus.Schedule) { self.init(only: schedule.spaces ?? [], excluded: schedule.exclude ?? []) }

    func contains(_ name: String) -> Bool {
        (self.only.isEmpty || self.only.contains(name)) && !self.excluded.contains(name)
    }

    /// A misspelled name must not pass for a good backup.
    func check(against existing: [String]) throws(BackupError) {
        if let unknown = (self.only + self.excluded).first(where: { !existing.contains($0) }) {
            throw BackupError("there is no space '\(unknown)': see `kintsugi space list`")
        }
        guard existing.contains(where: self.contains) else { throw BackupError("every space is excluded") }
    }
}
