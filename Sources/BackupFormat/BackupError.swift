/// Why a backup or a restore failed, in lower case and without a full stop. It never quotes a secret.
package struct BackupError: Error, Equatable, CustomStringConvertible {
    package var description: String

    package init(_ description: String) { self.description = description }
}

/// The target does not allow a deletion, as one that is protected against intruders should not.
package struct DeletionRefused: Error, CustomStringConvertible {
    package var description: String

    package init(_ description: String) { self.description = description }
}
