/// The backups in one target. Any number of processes may use it at once, without a lock or a clock.
package struct Repository {
    let store: any ObjectStore
    package let seal: Seal
    /// Pruning, a replay and `verify` list this many names of batches at once.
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

    func load(_ piece: Piece) throws -> [UInt8] { try self.load([[piece]])[0][0].get() }

    /// - Parameter wave: each element has pieces of one pack, and takes one request.
    func load(_ wave: [[Piece]]) throws -> [[Result<[UInt8], BackupError>]] {
        let parts = wave.map { (name: $0[0].pack.name, range: Piece.span(of: $0)) }
        return try self.store.get(parts, in: .packs).enumerated().map { at, bytes in
            wave[at].map {
                self.open($0, in: (bytes ?? []).dropFirst($0.range.lowerBound - parts[at].range.lowerBound))
            }
        }
    }

    private func open(_ piece: Piece, in bytes: ArraySlice<UInt8>) -> Result<[UInt8], BackupError> {
        if let plain = self.seal.open(Array(bytes.prefix(piece.range.count)), tag: piece.tag) { return .success(plain) }
        let fault =
            bytes.count < piece.range.count ? "missing or truncated" : "corrupt near byte \(piece.range.lowerBound)"
        return .failure(BackupError("packs/\(piece.pack.name) is \(fault)", isDamage: true))
    }
}
