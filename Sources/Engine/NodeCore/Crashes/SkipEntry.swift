import Formats
package import Replication

/// A skip takes effect by an entry of the group's own log, after the command's. It is a checkpoint with this payload:
/// `u8 2, u32 origin, u64 run, u64 sequence`. A state that comes to it without having left the command out is wrong.
enum SkipPayload {
    fileprivate static let tag: UInt8 = 2

    static func encode(_ key: CommandKey) -> [UInt8] {
        var out = [Self.tag]
        out.append(littleEndian: key.origin.rawValue)
        out.append(littleEndian: key.run)
        out.append(littleEndian: key.sequence)
        return out
    }
}

extension Entry {
    /// Nil unless this is a skip entry.
    package var skippedCommand: CommandKey? {
        // An ordinary checkpoint has no payload, or another tag.
        guard self.kind == .checkpoint, self.payload.first == SkipPayload.tag else { return nil }
        return self.payload.dropFirst().withUnsafeBytes { bytes in
            var cursor = ByteCursor(bytes)
            guard let origin = cursor.u32(), let run = cursor.u64(), let sequence = cursor.u64() else { return nil }
            return CommandKey(origin: NodeID(origin), run: run, sequence: sequence)
        }
    }
}

extension Group {
    /// The index of the entry that skips a command, which may not be agreed yet. O(entries that are not applied).
    func skipEntry(of key: CommandKey) -> LogIndex? {
        stride(from: max(self.appliedIndex + 1, self.replica.log.firstIndex), through: self.replica.lastIndex, by: 1)
            // A hole has no payload to read.
            .first { self.replica.log.hole(at: $0) == nil && self.replica.entry(at: $0).skippedCommand == key }
    }

    /// An entry that is not agreed may still be cut off by a failover, after which other replicas would run the
    /// command.
    func hasAgreedToSkip(_ key: CommandKey) -> Bool {
        self.skipEntry(of: key).map { $0 <= self.replica.agreedIndex } ?? false
    }
}
