/// What a node knows of a client's connection, as of the last request that was answered. It is kept as the requests that
/// make another node know the same.
struct ConnectionState {
    enum Setting {
        case database, version, versionAndName, name, libraryName, libraryVersion, noEvict, noTouch
    }

    enum Change: Equatable {
        case set(Setting)
        case watch, unwatch
        case begin, queue, execute, discard
    }

    /// Of the watched keys and the queued commands. A node refuses a transaction that is nearly as large.
    private static let maxTransactionBytes = 16 << 20

    /// The latest of each kind, in the order in which they were given.
    private var settings: [(setting: Setting, words: RequestWords)] = []
    private var watched: [[UInt8]] = []
    /// Nil outside a transaction.
    private var queued: [RequestWords]?
    private var transactionBytes = 0

    var isInTransaction: Bool { self.queued != nil }
    var isWatching: Bool { !self.watched.isEmpty }

    /// Gives a new connection this state. None of them may fail.
    var restoration: [RequestWords] {
        var requests = self.settings.map(\.words)
        if self.isWatching { requests.append(ProxyRequest.rewatch(keys: self.watched).words) }
        if let queued { requests += [[Array("MULTI".utf8)]] + queued }
        return requests
    }

    /// Follows a request that was answered.
    ///
    /// - Returns: false if the connection's state cannot be restored from now on.
    mutating func follow(_ change: Change, _ words: RequestWords, hasFailed: Bool) -> Bool {
        switch change {
        case .execute: self.endTransaction()
        case .set, .begin, .unwatch:
            if !hasFailed { self.apply(change, words) }
        case .watch, .queue, .discard:
            // The node remembers such a failure, and refuses the transaction for it.
            guard !hasFailed else { return false }
            self.apply(change, words)
        }
        return self.transactionBytes <= Self.maxTransactionBytes
    }

    private mutating func apply(_ change: Change, _ words: RequestWords) {
        switch change {
        case .set(let setting):
            self.settings.removeAll { $0.setting == setting }
            self.settings.append((setting, words))
        case .watch:
            self.watched += words.dropFirst()
            self.transactionBytes += words.heldBytes
        case .begin: self.queued = []
        case .queue:
            self.queued?.append(words)
            self.transactionBytes += words.heldBytes
        case .unwatch, .execute, .discard: self.endTransaction()
        }
    }

    private mutating func endTransaction() {
        self.watched = []
        self.queued = nil
        self.transactionBytes = 0
    }
}

extension RequestWords {
    /// About what they take in memory.
    var heldBytes: Int { self.reduce(0) { $0 + $1.count + 48 } }
}
