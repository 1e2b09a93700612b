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

    /// The latest ordinary backup of a history, or else of its nearest predecessor, whose site may have gone on after the
    /// recovery. A corrupt one is not passed over, as it may be theirs.
    package func latestBackup(of own: HistoryName) throws -> BackupName? {
        var nearest: (name: BackupName, recoveries: Int)?
        for name in try self.backups().reversed()
        where name.isFinished && [own.series, BackupName.manualSeries].contains(name.series) {
            guard let manifest = try self.intactManifest(of: name) else { return name }
            guard let history = manifest.history(as: name), own.includes(history) else { continue }
            if history == own { return name }
            if history.recoveries > nearest?.recoveries ?? -1 { nearest = (name, history.recoveries) }
        }
        return nearest?.name
    }

    /// The latest ordinary backup of all, unless a successor of its history has one.
    package func latestBackup() throws -> BackupName? {
        guard let name = try self.backups().last(where: { $0.isFinished && !$0.isBase }) else { return nil }
        guard var history = try self.intactManifest(of: name)?.history(as: name) else { return name }
        history.recoveries = max(history.recoveries, try self.lastHistory(of: history.series))
        return try self.latestBackup(of: history) ?? name
    }
}
