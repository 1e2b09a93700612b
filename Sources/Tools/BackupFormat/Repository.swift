/// The backups in one target. Any number of processes may use it at once, without a lock or a clock.
package struct Repository {
    let store: any ObjectStore
    package let seal: Seal
    /// Of batches.
    package var namesPerPage = 50_000

    package init(_ store: any ObjectStore, seal: Seal) {
        self.store = store
        self.seal = seal
    }

    /// Oldest first, finished or not.
    package func backups() throws -> [BackupName] {
        try self.listing().backups
    }

    func listing() throws -> Listing { try Listing(self.store.list(.backups).keys.sorted()) }

    /// Throws if the target has lost this scheduled backup, as the empty mount point of a share has. A later backup of the series
    /// stands in for it, and so does the note that `remove` leaves.
    package func confirmPresence(of id: String, in series: String) throws {
        guard let expected = BackupID(owning: id + ".") else { return }
        let listing = try self.listing()
        let known = listing.backups.filter(\.isFinished).map(Removal.init(of:)) + listing.removals
        guard !known.contains(where: { BackupName.stem(of: $0.series) == series && $0.id >= expected }) else { return }
        throw BackupError(
            "the target has lost backup \(id): mount it again, or run `kintsugi backup schedule` to start anew there")
    }

    /// - Parameter id: nil for the latest finished backup.
    package func find(_ id: String?) throws -> BackupName {
        guard let name = try self.backups().last(where: { id == nil ? $0.isFinished : id == "\($0.id)" }) else {
            throw BackupError(
                id.map { "there is no backup '\($0)': see `kintsugi backup list`" }
                    ?? "the target holds no complete backup")
        }
        return name
    }

    package func manifest(of name: BackupName) throws -> Manifest {
        guard name.isFinished else { throw BackupError("backup \(name.id) is unfinished") }
        guard let manifest = try self.intactManifest(of: name) else {
            throw BackupError("backup \(name.id) \(Manifest.Refusal.corrupt.rawValue)")
        }
        return manifest
    }

    /// Nil if it is corrupt or gone. Throws if it needs another key or a newer program.
    package func intactManifest(of name: BackupName) throws -> Manifest? {
        guard let bytes = try self.store.get("\(name)", in: .backups, range: 0..<Manifest.maxBytes) else { return nil }
        do throws(Manifest.Refusal) { return try Manifest.open(bytes, of: name.id, by: self.seal) } catch {
            if error == .corrupt { return nil }
            throw BackupError("backup \(name.id) \(error.rawValue)")
        }
    }

    /// Reads and checks every byte.
    package func verify(_ space: Manifest.Space, progress: @escaping (Int) throws -> Void) throws {
        let reader = try SpaceReader(space, in: self, progress: progress)
        while try reader.next() != nil {}
    }

    func areIntact(_ pieces: [Piece], in pack: Pack) -> Bool {
        guard let bytes = try? self.store.get(pack.name, in: .packs, range: 0..<Pack.maxBytes) else { return false }
        return pieces.allSatisfy {
            $0.range.upperBound <= bytes.count && self.seal.open(Array(bytes[$0.range]), tag: $0.tag) != nil
        }
    }

    /// - Parameter pieces: adjacent in one pack.
    func load(_ pieces: [Piece]) throws -> [[UInt8]] {
        guard let first = pieces.first, let last = pieces.last else { return [] }
        let (name, range) = (first.pack.name, first.range.lowerBound..<last.range.upperBound)
        guard let bytes = try self.store.get(name, in: .packs, range: range), bytes.count == range.count else {
            throw BackupError("packs/\(name) is missing or truncated", isDamage: true)
        }
        return try pieces.map { piece in
            let stored = bytes.dropFirst(piece.range.lowerBound - range.lowerBound).prefix(piece.range.count)
            guard let plain = self.seal.open(Array(stored), tag: piece.tag) else {
                throw BackupError("packs/\(name) is corrupt near byte \(piece.range.lowerBound)", isDamage: true)
            }
            return plain
        }
    }
}
