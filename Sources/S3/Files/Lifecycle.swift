internal import Replication

/// A bucket's rules for deleting what is old. Times are seconds since 1970. As in S3, a period ends at the following midnight UTC.
package struct Lifecycle: Hashable, Sendable {
    package struct Rule: Hashable, Sendable {
        package var id: [UInt8] = []
        package var isEnabled = true
        /// It was written in S3's older form, with a prefix and no filter, and is shown in that form.
        package var hasBarePrefix = false

        package var prefix: [UInt8] = []
        /// Each is `name=value`, percent-encoded.
        package var tags: [[UInt8]] = []
        package var largerThan: UInt64?
        package var smallerThan: UInt64?

        /// When current objects expire.
        package var days: UInt32?
        package var date: UInt64?
        /// Whether a delete marker is removed once it is its key's only version.
        package var removesLoneMarkers: Bool?
        package var noncurrentDays: UInt32?
        /// So many noncurrent versions stay, however old they are.
        package var keptVersions: UInt32?
        package var uploadDays: UInt32?

        package init() {}

        fileprivate func covers(_ record: FileRecord, at key: [UInt8]) -> Bool {
            guard self.isEnabled, key.starts(with: self.prefix) else { return false }
            if let largerThan, record.size <= largerThan { return false }
            if let smallerThan, record.size >= smallerThan { return false }
            return self.tags.isEmpty || Set(self.tags).isSubset(of: Self.tags(in: record.metadata))
        }

        private static func tags(in metadata: [UInt8]) -> [[UInt8]] {
            let name = "x-amz-tagging:".utf8
            let line = metadata.split(separator: UInt8(ascii: "\n")).first { $0.starts(with: name) } ?? []
            return line.dropFirst(name.count).split(separator: UInt8(ascii: "&")).map { Array($0) }
        }
    }

    package struct Expiry: Hashable, Sendable {
        package var time: UInt64
        package var rule: [UInt8]
    }

    /// A bucket may have 100 rules. A configuration with more is refused with 400.
    package static let maxRules = 100
    /// A rule's `NewerNoncurrentVersions` may be at most 100. A configuration with more is refused with 400.
    package static let maxKeptVersions: UInt32 = 100
    private static let day: UInt64 = 86_400

    package var rules: [Rule]

    package init(rules: [Rule] = []) { self.rules = rules }

    static func midnight(days: UInt32, after time: WallTime) -> UInt64 {
        (time.wholeSeconds / Self.day + UInt64(days) + 1) * Self.day
    }

    private static func havePassed(_ days: UInt32?, since start: WallTime, at now: WallTime) -> Bool {
        days.map { Self.midnight(days: $0, after: start) <= now.wholeSeconds } ?? false
    }

    /// Of a current object: the earliest of all rules.
    func expiry(of record: FileRecord, at key: [UInt8]) -> Expiry? {
        self.rules.compactMap { rule -> Expiry? in
            guard rule.covers(record, at: key) else { return nil }
            let time = rule.days.map { Self.midnight(days: $0, after: record.modified) } ?? rule.date
            return time.map { Expiry(time: $0, rule: rule.id) }
        }.min { $0.time < $1.time }
    }

    /// How many newer noncurrent versions there must be for this one to expire; nil if it stays in any case.
    func versionsNeeded(toExpire entry: HistoryEntry, _ record: FileRecord, now: WallTime) -> Int? {
        self.rules.filter {
            Self.havePassed($0.noncurrentDays, since: entry.noncurrentSince, at: now)
                && $0.covers(record, at: entry.key)
        }.map { Int($0.keptVersions ?? 0) }.min()
    }

    func expires(loneMarker: FileRecord, at key: [UInt8], now: WallTime) -> Bool {
        self.rules.contains {
            $0.covers(loneMarker, at: key)
                && ($0.removesLoneMarkers == true || Self.havePassed($0.days, since: loneMarker.modified, at: now))
        }
    }

    func aborts(uploadTo key: [UInt8], begun: WallTime, now: WallTime) -> Bool {
        !key.starts(with: MountRequest.uploadPrefix)
            && self.rules.contains {
                $0.isEnabled && key.starts(with: $0.prefix) && Self.havePassed($0.uploadDays, since: begun, at: now)
            }
    }
}

extension WallTime {
    /// Before everything that has happened.
    static let never = WallTime(nanoseconds: 0)

    var wholeSeconds: UInt64 { self.nanoseconds / 1_000_000_000 }
}
