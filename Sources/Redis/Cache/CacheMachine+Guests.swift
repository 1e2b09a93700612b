import Replication

/// For nodes that serve a cache without a copy of it. A key that is waited for travels as u8 database, key.
extension CacheMachine: HostedState {
    /// What a node watches whose clients track keys. No database has this number.
    private static let allChanges: [UInt8] = [0xff]

    package func takeWatched() -> Set<[UInt8]>? {
        guard self.hasAwaitedChanged else { return nil }
        self.hasAwaitedChanged = false
        let keys = Set(self.awaited.lazy.map { [UInt8($0.database)] + $0.key })
        return self.tracksChanges ? keys.union([Self.allChanges]) : keys
    }

    package func watch(_ subject: [UInt8], isWatched: Bool) {
        guard subject != Self.allChanges else { return self.tracking.otherNodes += isWatched ? 1 : -1 }
        guard let database = subject.first else { return }
        let key = DatabaseKey(database: Int(database), key: Array(subject.dropFirst()))
        let nodes = self.awaitedElsewhere[key, default: 0] + (isWatched ? 1 : -1)
        self.awaitedElsewhere[key] = nodes > 0 ? nodes : nil
    }

    package var hasExpiringFields: Bool { self.expiringHashes > 0 }

    package var summaryVersion: UInt64 { self.definitionsVersion << 1 | (self.hasExpiringFields ? 1 : 0) }

    /// As text, with a zero between them: the settings' values, the number of evicted keys, and then, unless both are 0, the
    /// version of the definitions and whether any field expires.
    package var summary: [UInt8] {
        get {
            let settings = self.settingsSummary ?? CacheSetting.allCases.flatMap { self.value(of: $0) + [0] }
            self.settingsSummary = settings
            let news = self.summaryVersion == 0 ? "" : "\0\(self.definitionsVersion)\0\(min(self.expiringHashes, 1))"
            return settings + String(self.evictedKeys).utf8 + news.utf8
        }
        set {
            let isFirst = self.settingsSummary == nil
            if !(self.settingsSummary.map(newValue.starts) ?? false) {
                let values = newValue.split(separator: 0, omittingEmptySubsequences: false)
                for (setting, value) in zip(CacheSetting.allCases, values) {
                    _ = value.withUnsafeBytes { self.follow(setting, $0) }
                }
                // A leader of an earlier version sends fewer.
                guard values.count > CacheSetting.allCases.count else { return }
                self.settingsSummary = Array(newValue[..<values[CacheSetting.allCases.count].startIndex])
            }
            var numbers = newValue.dropFirst(self.settingsSummary!.count).split(separator: 0)[...]
            func next() -> UInt64 { UInt64(clamping: numbers.popFirst()?.withUnsafeBytes(integer) ?? 0) }
            let evicted = next()
            self.definitionsVersion = next()
            self.expiringHashes = next() == 0 ? 0 : 1
            if !isFirst, evicted > self.evictedKeys { self.statistics?.evicted(evicted - self.evictedKeys) }
            self.evictedKeys = evicted
        }
    }
}
