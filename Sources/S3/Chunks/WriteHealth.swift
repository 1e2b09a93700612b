import Formats
import Glibc
import Platform

/// Whether a disk takes chunks. One failure raises a doubt, and a second in a row is a fault.
struct WriteHealth {
    private(set) var isInDoubt = false
    private(set) var fault: JournalFault?

    /// A lack of room has an account of its own, and the others say nothing about the disk.
    private static let shortages = [ENOSPC, EDQUOT, EMFILE, ENFILE, ENOMEM]

    /// - Parameter failure: nil for a write that is durable.
    mutating func note(_ failure: FileError?) {
        guard let failure else { return self = WriteHealth() }
        guard !Self.shortages.contains(failure.code) else { return }
        if self.isInDoubt { self.fault = failure.code == EROFS ? .readOnly : .inputOutput }
        self.isInDoubt = true
    }
}
