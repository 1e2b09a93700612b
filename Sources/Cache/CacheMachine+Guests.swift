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

    /// The settings' values, with a zero between them.
    package var summary: [UInt8] {
        get { Array(CacheSetting.allCases.map(self.value).joined(separator: [0])) }
        set {
            let values = newValue.split(separator: 0, omittingEmptySubsequences: false)
            for (setting, value) in zip(CacheSetting.allCases, values) {
                _ = value.withUnsafeBytes { self.follow(setting, $0) }
            }
        }
    }
}
