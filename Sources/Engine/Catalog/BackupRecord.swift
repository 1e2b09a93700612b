/// The backup schedule and its progress. The catalog orders the changes, and does not interpret them.
package struct BackupRecord: Equatable, Sendable {
    /// Of each of the two texts.
    package static let maxBytes = 16 << 10

    /// Counts the changes. In a command: the version that the change was made from.
    package var version: UInt64
    package var status: [UInt8]
    /// The target's credentials and the encryption key, which no request returns.
    package var secrets: [UInt8]

    package init(version: UInt64 = 0, status: [UInt8] = [], secrets: [UInt8] = []) {
        self.version = version
        self.status = status
        self.secrets = secrets
    }

    /// Compares and sets, so two nodes cannot both claim a backup. Returns the reply.
    mutating func apply(_ command: UnsafeRawBufferPointer) -> [UInt8] {
        var reader = FieldReader(UnsafeRawBufferPointer(rebasing: command.dropFirst()))
        guard let change = BackupRecord(&reader), reader.isAtEnd, change.version == self.version else {
            var reply = FieldWriter()
            reply.put(UInt8(0))
            reply.put("the status of backups has changed meanwhile: try again")
            return reply.bytes
        }
        self = change
        self.version += 1
        return [1]
    }

    func encode(into out: inout FieldWriter) {
        out.put(self.version)
        out.put(bytes: self.status)
        out.put(bytes: self.secrets)
    }

    init?(_ reader: inout FieldReader) {
        guard let version = reader.take(UInt64.self), let status = reader.bytes(), let secrets = reader.bytes() else {
            return nil
        }
        self.init(version: version, status: status, secrets: secrets)
    }
}
