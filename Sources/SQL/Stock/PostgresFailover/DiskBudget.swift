import ByteText
package import Replication

/// How much a disk has left, measured in its reserve.
package enum Room: String, Codable, Sendable {
    /// Less than the reserve.
    case scarce
    /// Too little to take over from a primary whose disk is full.
    case tight
    case ample
}

package enum RoomForClone: Sendable {
    /// The clone fits beside the present copy.
    case beside
    /// The clone fits once the present copy is deleted.
    case instead
    case none
}

/// What a copy may take of its disk. The reserve is for the WAL of reads and deletions, and for the node's own log.
package struct DiskBudget: Equatable, Sendable {
    /// Two segments: PostgreSQL does not start with a smaller `max_wal_size` or `min_wal_size`.
    package static let leastWALMegabytes = 8
    private static let wantedMegabytes = ["max_wal_size": 1024, "min_wal_size": 80, "wal_keep_size": 512]

    package let free: Int
    package let reserve: Int

    /// The reserve is what the node keeps from all tables, or what PostgreSQL's own WAL needs if that is more.
    package init(_ room: DiskRoom) {
        self.free = room.free
        let shareOfDisk = max(room.total / 20, 48 << 20)
        // The reserve for WAL is at most 2 GB, and leaves three quarters of a small disk to the data.
        let reserveForWAL = min(shareOfDisk, 2 << 30, room.total / 4)
        self.reserve = max(room.floor(for: .tables), reserveForWAL)
    }

    package static let unlimited = DiskBudget(.unlimited)

    /// The disk's present level. A better level than `previous` is reached only with a margin, so that the level does
    /// not change with every WAL segment.
    package func room(after previous: Room) -> Room {
        let margin = self.reserve / 8
        let scarceBelow = self.reserve + (previous == .scarce ? margin : 0)
        if self.free < scarceBelow { return .scarce }
        let tightBelow = 2 * self.reserve + (previous == .ample ? 0 : margin)
        return self.free < tightBelow ? .tight : .ample
    }

    /// Whether less than half of the reserve is free. Even work that needs room in order to free some has to stop then.
    package var isCritical: Bool { self.free < self.reserve / 2 }

    /// How far a connected standby may be behind the quorum before it is disconnected. The primary keeps all WAL for a
    /// connected standby, so one that lags could fill the primary's disk. Nil while there is ample room.
    package var toleratedLag: LSN? { self.free < 2 * self.reserve ? LSN(self.reserve) : nil }

    /// What must be free for a clone of tables of this size.
    package func neededForClone(of bytes: Int) -> Int { bytes + self.reserve * 3 / 4 }

    package func roomForClone(of bytes: Int, replacing own: Int) -> RoomForClone {
        let needed = self.neededForClone(of: bytes)
        if self.free >= needed { return .beside }
        return self.free + own >= needed ? .instead : .none
    }

    /// The settings that decide how much WAL and how many temporary files there are, cut down to what the disk has.
    ///
    /// - Parameters:
    ///   - walBytes: what the copy's WAL takes now.
    ///   - awaitsCopy: a copy is away or behind. The whole `share` of WAL is then kept for it, unless the operator has
    ///     set `wal_keep_size`.
    package func limits(within settings: [String: String], walBytes: Int = 0, awaitsCopy: Bool = false) -> [String:
        String]
    {
        let share = self.share(walBytes: walBytes)
        var megabytes: [String: Int] = [:]
        for (name, usual) in Self.wantedMegabytes {
            let wanted = settings[name].flatMap(Self.megabytes) ?? usual
            megabytes[name] = min(share, max(wanted, name == "wal_keep_size" ? 0 : Self.leastWALMegabytes))
        }
        if awaitsCopy, settings["wal_keep_size"] == nil { megabytes["wal_keep_size"] = share }
        // One query's temporary files must not fill the disk. The limit is at least 1 MB, because 0 would forbid them.
        if settings["temp_file_limit"] == nil {
            megabytes["temp_file_limit"] = max(1, Self.roundedMegabytes(self.free - self.reserve / 2))
        }
        var limits = megabytes.mapValues { "\($0)MB" }
        // The first read of new rows writes their whole pages to the WAL, so even reads use up a tight disk.
        if self.free < 2 * self.reserve, settings["wal_compression"] == nil { limits["wal_compression"] = "on" }
        return limits
    }

    /// How much WAL a logical slot may hold back, in megabytes.
    package func slotLimit(within settings: [String: String], walBytes: Int) -> Int {
        min(self.share(walBytes: walBytes), settings[Specification.slotLimit].flatMap(Self.megabytes) ?? .max)
    }

    /// The most megabytes that any one WAL setting may claim: a quarter of the room above the reserve, so that kept WAL
    /// leaves most of that room to the tables. The present WAL counts as room, or the share would shrink as it is used.
    ///
    /// This also bounds the lag of an absent copy. A copy whose WAL the primary no longer has is cloned.
    private func share(walBytes: Int) -> Int {
        max(Self.leastWALMegabytes, Self.roundedMegabytes(max(0, self.free + walBytes - self.reserve) / 4))
    }

    /// Parses a size such as `64MB`, `1.5 GB` or `512` into megabytes.
    package static func megabytes(_ text: String) -> Int? {
        let text = text.trimmed
        let digits = String(decoding: text.utf8.prefix { $0.isDigit || $0 == UInt8(ascii: ".") }, as: UTF8.self)
        let shifts = ["B": 0, "kB": 10, "": 20, "MB": 20, "GB": 30, "TB": 40]
        guard let number = Double(digits), let unit = text.removing(prefix: digits), let shift = shifts[unit.trimmed]
        else { return nil }
        return Int(exactly: (number * Double(1 << shift) / Double(1 << 20)).rounded())
    }

    /// Rounds down to three significant bits, so that the settings seldom change. The result is at most 1 TB, which
    /// every such setting accepts.
    private static func roundedMegabytes(_ bytes: Int) -> Int {
        let megabytes = min(max(0, bytes) >> 20, 1 << 20)
        let dropped = max(0, megabytes.bitWidth - megabytes.leadingZeroBitCount - 3)
        return (megabytes >> dropped) << dropped
    }
}
