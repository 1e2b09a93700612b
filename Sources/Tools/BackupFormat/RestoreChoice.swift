import AdminAPI

/// Which copy of each space a restore takes.
package struct RestoreChoice {
    package struct Source {
        package var backup: BackupName
        /// Seconds since 1970.
        package var started: UInt32
        package var space: Manifest.Space
    }

    /// Of the latest backup, or of the one that was asked for. The users come from here.
    package let manifest: Manifest
    package private(set) var sources: [Source] = []
    /// What cannot be restored, as phrases.
    package private(set) var gaps: [String] = []
    private let name: BackupName

    /// Of the cluster that has made the backup, if the backup records it.
    package var history: HistoryName? { self.manifest.history(as: self.name) }

    /// Those that the restore reads.
    package var backups: [BackupName] { Set(self.sources.map(\.backup) + [self.name]).sorted { $0.id < $1.id } }

    /// - Parameters:
    ///   - id: take everything from this backup. Otherwise each space comes from the latest whole copy that the cluster of the
    ///     latest backup has made, or else from the latest copy.
    ///   - names: if empty, the spaces that existed at the time of the backup.
    ///   - own: of the cluster that is restored to. If it has backups, the latest of those counts.
    ///   - holdsData: false for the copy of a space that nothing was written to.
    package init(
        from repository: Repository, id: String?, only names: [String], for own: HistoryName? = nil,
        holdsData: (Manifest.Space) throws -> Bool
    ) throws {
        let logical = try repository.backups().filter { $0.isFinished && !$0.isBase }
        let ownLatest = try id == nil ? own.flatMap(repository.latestBackup) : nil
        let name = try (id == nil ? ownLatest ?? repository.latestBackup() : nil) ?? repository.find(id)
        let manifest = try repository.manifest(of: name)
        self.name = name
        self.manifest = manifest
        let earlier = id != nil ? [] : logical.filter { $0.id < name.id }
        var wanted = manifest.existing.filter { names.isEmpty || names.contains($0) }
        for name in names where !wanted.contains(name) { wanted.append(name) }
        let copies = try self.copies(of: wanted, among: earlier, in: repository)
        if id == nil {
            let hasData = try wanted.compactMap { copies[$0]?.space }.contains(where: holdsData)
            try self.refuseIfInDoubt(about: names, isOwn: ownLatest != nil, hasData: hasData, in: repository, holdsData)
        }
        for space in wanted {
            if let source = copies[space] {
                self.sources.append(source)
                if let gap = source.space.gap { self.gaps.append(gap) }
            } else if let missing = manifest.missing?.first(where: { $0.name == space }) {
                self.gaps.append(missing.gap)
            } else if !names.isEmpty {
                let held = manifest.spaces.map(\.definition.name).joined(separator: ", ")
                throw BackupError("backup \(manifest.id) has no space '\(space)', only \(held)")
            }
        }
    }

    /// The latest backup of each other cluster, if it has spaces that this choice lacks. Unreadable ones are skipped.
    package func passedOver(in repository: Repository) throws -> [(backup: BackupName, spaces: [String])] {
        var seen: Set<String?> = [self.manifest.origin(as: self.name)]
        var others: [(backup: BackupName, spaces: [String])] = []
        for name in try repository.backups().reversed()
        where name.isFinished && !name.isBase && !seen.contains(name.series) {
            guard let other = try? repository.intactManifest(of: name), let origin = other.origin(as: name),
                seen.insert(origin).inserted
            else { continue }
            let spaces = other.spaces.map(\.definition.name).filter { !self.manifest.existing.contains($0) }
            if !spaces.isEmpty { others.append((name, spaces)) }
        }
        return others
    }

    private func refuseIfInDoubt(
        about names: [String], isOwn: Bool, hasData: Bool, in repository: Repository,
        _ holdsData: (Manifest.Space) throws -> Bool
    ) throws {
        guard !hasData || !isOwn && self.manifest.cluster != nil else { return }
        let others = try repository.alternatives(
            to: self.manifest.origin(as: self.name), for: names, holdsData: holdsData)
        // Nothing tells a rehearsal from the cluster that it was copied from.
        let rivals = others.filter { !hasData || $0.cluster == self.manifest.cluster }
        guard !rivals.isEmpty else { return }
        let reason =
            hasData ? "is of a cluster that has other histories" : "holds no data to restore, but another history may"
        throw HistoryDoubt("the latest backup, \(self.name.id), \(reason)", rivals)
    }

    private func copies(of wanted: [String], among earlier: [BackupName], in repository: Repository) throws
        -> [String: Source]
    {
        let origin = self.manifest.origin(as: self.name)
        var copies: [String: Source] = [:]
        for name in (earlier + [self.name]).reversed() {
            let open = wanted.filter { copies[$0]?.space.isWhole != true }
            if open.isEmpty { break }
            guard let manifest = name == self.name ? self.manifest : try repository.intactManifest(of: name),
                [nil, origin].contains(manifest.origin(as: name))
            else { continue }
            for space in open.compactMap(manifest.space) where space.isWhole || copies[space.definition.name] == nil {
                copies[space.definition.name] = Source(backup: name, started: manifest.started, space: space)
            }
        }
        return copies
    }
}
