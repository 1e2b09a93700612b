package import Replication

/// Where a disk's log of a group ends.
package struct DiskLog: Sendable, Equatable {
    package var group: GroupID
    package var holder: MemberID
    package var position: LogPosition
    /// Of the latest term that was adopted in the group.
    package var era: UInt32

    package init(group: GroupID, holder: MemberID, position: LogPosition, era: UInt32) {
        self.group = group
        self.holder = holder
        self.position = position
        self.era = era
    }
}

/// How a cluster continues after a majority of its disks went back to earlier copies: each group from its most advanced log.
/// Every node whose disk went back keeps this in a file until all groups have caught up.
package struct Restoration: Sendable, Equatable {
    /// The most advanced log of each group, sorted by group.
    package private(set) var logs: [DiskLog]
    /// The disks that went back.
    package var restored: [MemberID]
    /// Voters that an operator chose not to wait for. Their disks are retired.
    package var absent: [MemberID]

    package static let fileName = "restoration"

    /// - Parameter logs: of all voters, in any order.
    package init(logs: [DiskLog], restored: [MemberID], absent: [MemberID]) {
        var best: [GroupID: DiskLog] = [:]
        for log in logs {
            var winner = best[log.group].map { ($0.position, $0.holder) > (log.position, log.holder) ? $0 : log } ?? log
            winner.era = max(log.era, best[log.group]?.era ?? 0)
            best[log.group] = winner
        }
        self.logs = best.values.sorted { $0.group < $1.group }
        self.restored = restored
        self.absent = absent
    }

    package subscript(group: GroupID) -> DiskLog? { self.logs.first { $0.group == group } }

    // MARK: Bytes

    /// The logs, the restored members, the absent members; each a u32 count and its items.
    func encode(into out: inout [UInt8]) {
        out.append(self.logs)
        for members in [self.restored, self.absent] {
            out.append(littleEndian: UInt32(members.count))
            for member in members { out.append(member) }
        }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.logs = try reader.diskLogs()
        self.restored = []
        self.absent = []
        for _ in 0..<(try reader.read(UInt32.self)) { self.restored.append(try reader.member()) }
        for _ in 0..<(try reader.read(UInt32.self)) { self.absent.append(try reader.member()) }
    }

    private static let magic: UInt32 = 0x5453_524b

    /// u32 checksum of what follows, "KRST", the restoration.
    package var file: [UInt8] { CheckedFile.bytes(magic: Self.magic, self.encode) }

    /// Nil if the file is corrupt.
    package init?(file bytes: [UInt8]) {
        let found = CheckedFile.read(bytes, magic: Self.magic) { try Restoration(&$0) }
        guard let found else { return nil }
        self = found
    }
}

extension [UInt8] {
    /// u32 count, then for each u64 group, member, u64 term, u64 index, u32 era.
    mutating func append(_ logs: [DiskLog]) {
        self.append(littleEndian: UInt32(logs.count))
        for log in logs {
            self.append(littleEndian: log.group.rawValue)
            self.append(log.holder)
            self.append(littleEndian: log.position.term)
            self.append(littleEndian: log.position.index)
            self.append(littleEndian: log.era)
        }
    }
}

extension ByteReader {
    mutating func diskLogs() throws(MalformedBytes) -> [DiskLog] {
        var logs: [DiskLog] = []
        for _ in 0..<(try self.read(UInt32.self)) {
            let group = GroupID(rawValue: try self.read(UInt64.self))
            let holder = try self.member()
            let position = LogPosition(term: try self.read(UInt64.self), index: try self.read(UInt64.self))
            logs.append(DiskLog(group: group, holder: holder, position: position, era: try self.read(UInt32.self)))
        }
        return logs
    }
}
