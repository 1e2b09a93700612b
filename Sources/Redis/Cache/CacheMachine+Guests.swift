import Replication

/// For nodes that serve a cache without a copy of it. A key that is waited for travels as u8 database, key.
extension CacheMachine: HostedState {
    package func takeWatched() -> Set<[UInt8]>? {
        guard self.hasAwaitedChanged else { return nil }
        self.hasAwaitedChanged = false
        return Set(self.awaited.lazy.map { [UInt8($0.database)] + $0.key })
    }

    package func watch(_ subject: [UInt8], isWatched: Bool) {
        guard let database = subject.first else { return }
        let key = DatabaseKey(database: Int(database), key: Array(subject.dropFirst()))
        let nodes = self.awaitedElsewhere[key, default: 0] + (isWatched ? 1 : -1)
        self.awaitedElsewhere[key] = nodes > 0 ? nodes : nil
    }

    /// The settings' values and then the number of evicted keys, as text, with a zero after each setting.
    package var summary: [UInt8] {
        get {
            let settings = self.settingsSummary ?? CacheSetting.allCases.flatMap { self.value(of: $0) + [0] }
            self.settingsSummary = settings
            return settings + String(self.evictedKeys).utf8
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
            let count = newValue.dropFirst(self.settingsSummary!.count).prefix { $0 != 0 }.withUnsafeBytes(integer)
            let evicted = UInt64(clamping: count ?? 0)
            if !isFirst, evicted > self.evictedKeys { self.statistics?.evicted(evicted - self.evictedKeys) }
            self.evictedKeys = evicted
        }
    }
}
