package import AdminAPI
import ByteText

/// The identity of a schedule's target: a random text, which the catalog records and a sealed object in the target has for its
/// name. A target may have several, for example one for each key.
extension Repository {
    private static let identityPrefix = "identity."
    private static let maxNoteBytes = 1024
    private static let advice = "mount it again, or run `kintsugi backup schedule` to start anew there"

    /// The same target, for as long as it has this identity. Otherwise every write, and every answer that something is
    /// missing, is an error.
    ///
    /// - Parameter isMounted: it is a directory, so another can take its place at any instant.
    package func requiring(identity: String, isMounted: Bool) -> Repository {
        let store = IdentifiedStore(self.store, isMounted: isMounted) { try self.confirm(identity: identity) }
        return Repository(store, seal: self.seal)
    }

    /// Throws unless this is the target of the status's schedule. It writes nothing.
    package func confirm(isTargetOf status: BackupStatus, _ history: HistoryName) throws {
        if let identity = status.target_id { return try self.confirm(identity: identity) }
        // A schedule of an earlier release knows its target by what it has stored last. A new one takes any.
        if let batch = status.archive?.batch {
            var isFound = false
            try self.forEachPage(of: history, in: batch ... .max) { names in
                isFound = !names.isEmpty
                return !isFound
            }
            guard isFound else { throw Self.loss(of: "batch \(batch)") }
        } else if let backup = status.last_written.flatMap({ BackupID(owning: $0 + ".") }) {
            guard try self.listing().hasTrace(of: backup, in: history.series) else {
                throw Self.loss(of: "backup \(backup)")
            }
        }
    }

    /// The identity for a schedule that has recorded none: one that the target has, or else a new one.
    ///
    /// - Parameter nonce: random.
    package func adopt(for status: BackupStatus, _ history: HistoryName, nonce: UInt64) throws -> String {
        try self.confirm(isTargetOf: status, history)
        let names = try self.store.list(.backups, NameRange(prefix: Self.identityPrefix)).keys.sorted()
        let present = try names.first { try self.isSealed($0) == true }?.removing(prefix: Self.identityPrefix)
        let identity = present ?? String(nonce, radix: 16)
        if present == nil {
            let name = Self.identityPrefix + identity
            try self.store.put(self.sealed([], named: name), as: name, in: .backups)
        }
        // The share may have gone since the first look.
        try self.requiring(identity: identity, isMounted: true).confirm(isTargetOf: status, history)
        return identity
    }

    package static func loss(of subject: String) -> BackupError {
        BackupError("the target has lost \(subject): \(Self.advice)")
    }

    private func confirm(identity: String) throws {
        let name = Self.identityPrefix + identity
        guard let isSealed = try self.isSealed(name) else { throw Self.loss(of: "its identity") }
        guard isSealed else {
            throw BackupError(
                "backups/\(name) needs another key, or is corrupt: if the key is right, run `kintsugi backup schedule` again"
            )
        }
    }

    /// Whether an object without contents has this key's seal. Nil if it is missing.
    func isSealed(_ name: String) throws -> Bool? {
        try self.store.get(name, in: .backups, range: 0..<Self.maxNoteBytes).map {
            self.unsealed($0, named: name) != nil
        }
    }
}
