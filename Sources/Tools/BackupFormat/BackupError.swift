/// Why a backup or a restore failed, in lower case and without a full stop. It never quotes a secret.
package struct BackupError: Error, Equatable, CustomStringConvertible {
    package var description: String
    /// A piece is corrupt or missing. The target itself works.
    package var isDamage: Bool

    package init(_ description: String, isDamage: Bool = false) {
        self.description = description
        self.isDamage = isDamage
    }
}

/// The target does not allow a deletion, as one that is protected against intruders should not.
package struct DeletionRefused: Error, CustomStringConvertible {
    package var description: String

    package init(_ description: String) { self.description = description }
}

/// A backup was deleted after a reader had listed it, and before the reader's mark could keep it.
package struct BackupDeleted: Error, CustomStringConvertible {
    package var description: String

    package init(_ backup: BackupName) { self.description = "backup \(backup.id) has just been deleted" }
}
