package import Replication

/// What a recovered node needs to prove to the old cluster's nodes that they were replaced. Only a recovery that the
/// operator has confirmed leaves one (docs/decisions/0086-recover-fences.md).
package struct FenceOrder: Sendable, Equatable {
    package static let fileName = "fence.order"
    private static let magic: UInt32 = 0x4e45_464b

    /// Names the recovery: the incarnation of the new cluster's founder.
    package var recovery: Incarnation
    /// The old cluster's.
    package var key: [UInt8]
    /// The old cluster's disks, as far as the survivors knew them.
    package var members: [MemberID]

    package init(recovery: Incarnation, key: [UInt8], members: [MemberID]) {
        self.recovery = recovery
        self.key = key
        self.members = members
    }

    /// u32 checksum of what follows, "KFEN", the recovery, u32 length and the key, u32 count and the members.
    package var file: [UInt8] {
        CheckedFile.bytes(magic: Self.magic) { out in
            out.append(self.recovery)
            out.append(littleEndian: UInt32(self.key.count))
            out.append(contentsOf: self.key)
            out.append(littleEndian: UInt32(self.members.count))
            for member in self.members { out.append(member) }
        }
    }

    /// Nil if the file is corrupt.
    package init?(file bytes: [UInt8]) {
        let order = CheckedFile.read(bytes, magic: Self.magic) { reader -> FenceOrder in
            let recovery = try reader.incarnation()
            let keyBytes = Int(try reader.read(UInt32.self))
            let key = Array(try reader.take(keyBytes))
            var members: [MemberID] = []
            for _ in 0..<(try reader.read(UInt32.self)) { members.append(try reader.member()) }
            return FenceOrder(recovery: recovery, key: key, members: members)
        }
        guard let order else { return nil }
        self = order
    }
}

extension [UInt8] {
    package mutating func append(_ incarnation: Incarnation) {
        self.append(littleEndian: incarnation.high)
        self.append(littleEndian: incarnation.low)
    }
}

extension ByteReader {
    package mutating func incarnation() throws(MalformedBytes) -> Incarnation {
        let high = try self.read(UInt64.self)
        return Incarnation(high: high, low: try self.read(UInt64.self))
    }
}
