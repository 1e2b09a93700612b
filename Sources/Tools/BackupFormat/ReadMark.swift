import ByteText

/// `reading.ID.EXPIRY.READER`, an empty object that keeps a backup from being deleted. Times are seconds since 1970.
package struct ReadMark: Equatable, Sendable, CustomStringConvertible {
    /// A backup may be pruned if its reader has not renewed the mark for this long.
    package static let lifetimeSeconds: UInt32 = 600
    /// A time further ahead was set by a wrong clock, and must not suspend retention.
    private static let maxAheadSeconds = 86_400

    var id: BackupID
    private var expiry: UInt32
    private var reader: UInt32

    /// - Parameter reader: random.
    package init(on name: BackupName, at now: UInt32, reader: UInt32) {
        self.id = name.id
        self.expiry = now &+ Self.lifetimeSeconds
        self.reader = reader
    }

    init?(_ text: String) {
        guard let rest = text.removing(prefix: "reading."), let id = BackupID(owning: rest),
            case let parts = rest.fields("."), parts.count == 3, let expiry = UInt32(parts[1]),
            let reader = UInt32(parts[2])
        else { return nil }
        self.id = id
        self.expiry = expiry
        self.reader = reader
    }

    package var description: String { "reading.\(self.id).\(self.expiry).\(self.reader)" }

    func holds(at now: UInt32) -> Bool { (1...Self.maxAheadSeconds).contains(Int(self.expiry) - Int(now)) }
}

extension Repository {
    /// It protects the backup's packs if the backup is still listed afterwards.
    package func place(_ mark: ReadMark) throws { try self.store.put([], as: "\(mark)", in: .backups) }

    package func lift(_ mark: ReadMark) throws { try self.store.delete("\(mark)", in: .backups) }
}
