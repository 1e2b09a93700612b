import AdminAPI

/// A restore could come from another history than the obvious one, so the operator has to choose.
package struct HistoryDoubt: Error, CustomStringConvertible {
    /// The latest suitable backup of a history.
    package struct Choice {
        var backup: BackupName
        var history: HistoryName?
        var cluster: String?
        var spaces: [String]
    }

    package var description: String

    package init(_ reason: String, _ choices: [Choice]) {
        let listed = choices.map { choice in
            let history = choice.history.map { "history \($0)" } ?? "an unknown cluster"
            return "\(choice.backup.id) of \(history), with \(choice.spaces.joined(separator: ", "))"
        }
        self.description =
            "\(reason): \(listed.joined(separator: "; ")). Choose one with --id; `kintsugi backup list` shows them all"
    }
}

extension Repository {
    /// The histories outside a series that have data in one of these spaces. A base is taken to have some, since only a replay
    /// could tell.
    ///
    /// - Parameter names: empty for any space.
    package func alternatives(to series: String?, for names: [String], holdsData: (Manifest.Space) throws -> Bool)
        throws -> [HistoryDoubt.Choice]
    {
        func isWanted(_ space: String) -> Bool { names.isEmpty || names.contains(space) }
        // A backup of unknown origin may be another cluster's.
        var settled: Set<String?> = series.map { [$0] } ?? []
        var choices: [HistoryDoubt.Choice] = []
        for name in try self.backups().reversed()
        where name.isFinished && !settled.contains(BackupName.stem(of: name.series)) {
            guard let other = try self.intactManifest(of: name), !settled.contains(other.origin(as: name)),
                try name.isBase
                    ? other.spaceNames.contains(where: isWanted)
                    : other.spaces.filter({ isWanted($0.definition.name) }).contains(where: holdsData)
            else { continue }
            settled.insert(other.origin(as: name))
            choices.append(
                .init(backup: name, history: other.history(as: name), cluster: other.cluster, spaces: other.spaceNames))
        }
        return choices
    }

    /// The latest ordinary backup of a history or its predecessors. A corrupt one is not passed over, as it may be theirs.
    package func latestBackup(of own: HistoryName) throws -> BackupName? {
        try self.backups().last { name in
            guard name.isFinished, [own.series, BackupName.manualSeries].contains(name.series) else { return false }
            return try self.intactManifest(of: name).map { $0.history(as: name).map(own.includes) == true } ?? true
        }
    }
}
