import Cache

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
        case subscribe(ChannelKind)
        case unsubscribe(ChannelKind)
        case track, endTracking, exceptFromTracking
        case learnID
    }

    /// Of the watched keys, the queued commands and the subscriptions. A node refuses a transaction that is nearly as large.
    private static let maxBytes = 16 << 20
    /// Each `CLIENT TRACKING ON` may add a prefix, and a node takes 256 of those.
    private static let maxTrackingRequests = 256

    /// The latest of each kind, in the order in which they were given.
    private var settings: [(setting: Setting, words: RequestWords)] = []
    private var watched: [[UInt8]] = []
    /// Nil outside a transaction.
    private var queued: [RequestWords]?
    private var transactionBytes = 0
    var subscriptions = Subscriptions()
    /// Each `CLIENT TRACKING ON` since tracking was last off.
    private var tracking: [RequestWords] = []
    /// A `CLIENT CACHING` that holds for the next command or transaction.
    private var trackingException: RequestWords?
    private var knowsID = false

    var isInTransaction: Bool { self.queued != nil }
    var isWatching: Bool { !self.watched.isEmpty }
    /// The argument of the last SELECT.
    var database: [UInt8] { self.settings.last { $0.setting == .database }?.words.last ?? Array("0".utf8) }

    /// Whether the client keeps values until the node tells it that they have changed. Only RESP3 can carry that.
    var hearsInvalidations: Bool {
        let hello = self.settings.last { $0.setting == .version || $0.setting == .versionAndName }
        return !self.tracking.isEmpty && hello?.words[1].spells("3") == true
    }

    /// Whether the client could not tell a move to another node, and would lose nothing by it.
    var movesFreely: Bool {
        !self.isWatching && !self.isInTransaction && self.subscriptions.isEmpty && self.tracking.isEmpty
            && !self.knowsID
    }

    /// Gives a new connection the settings, among them its cache. None of these requests may fail.
    var restorationOfSettings: [RequestWords] { self.settings.map(\.words) }

    /// Gives it the rest of this state, once its cache is known to be the same. None of these requests may fail.
    var restorationOfWork: [RequestWords] {
        var requests = self.subscriptions.restoration + self.tracking
        if let trackingException { requests.append(trackingException) }
        if self.isWatching { requests.append(ProxyRequest.rewatch(keys: self.watched).words) }
        if let queued { requests += [[Array("MULTI".utf8)]] + queued }
        return requests
    }

    /// Follows a request that was answered.
    ///
    /// - Returns: false if the connection's state cannot be restored from now on.
    mutating func follow(_ change: Change?, _ words: RequestWords, hasFailed: Bool) -> Bool {
        switch change {
        case nil: break
        case .execute?: self.endTransaction()
        case let change? where !hasFailed: self.apply(change, words)
        // The node remembers such a failure, and refuses the transaction for it.
        case .watch?, .queue?, .discard?: return false
        case .some: break
        }
        if !self.isInTransaction, !words[0].spells("client") { self.trackingException = nil }
        return self.transactionBytes + self.subscriptions.heldBytes <= Self.maxBytes
            && self.tracking.count <= Self.maxTrackingRequests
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
        case .subscribe(let kind): self.subscriptions.add(Array(words.dropFirst()), of: kind)
        case .unsubscribe(let kind): self.subscriptions.remove(Array(words.dropFirst()), of: kind)
        case .track: self.tracking.append(words)
        case .endTracking:
            self.tracking = []
            self.trackingException = nil
        case .exceptFromTracking: self.trackingException = words
        case .learnID: self.knowsID = true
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
