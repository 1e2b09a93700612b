import Cache

/// What a client has chosen for its connection, and the transaction that it is building.
final class ClientState {
    enum ReplyMode {
        case on, off, skipNext, skip
    }

    struct WatchedKey: Hashable {
        var database: Int
        var key: [UInt8]
    }

    struct Transaction {
        var commands: [Queued] = []
        /// That the next command will be on: SELECT is queued as well.
        var database: Int
        var bytes = 0
        var isBroken = false
    }

    enum Queued {
        /// For the node, in canonical form.
        case operation([UInt8])
        /// Of the connection, with its words.
        case local(CommandSpec, [[UInt8]])
    }

    var version = 2
    var name: [UInt8] = []
    var library: (name: [UInt8], version: [UInt8]) = ([], [])
    /// Nil for the user `default`, and before the login.
    var user: RedisUser?
    var replyMode = ReplyMode.on
    var noEvict = false
    /// Its reads do not count as uses of their keys.
    var noTouch = false
    var tracking: Tracking?
    /// The database selected, as SELECT named it; and as the space has it.
    var selected = 0
    var database = 0
    /// Its last SELECT named another number than 0, so a login leaves it where it is.
    var hasChosenSpace = false
    var transaction: Transaction?
    /// Watched keys, each with the index from which it counts as unchanged.
    private(set) var watched: [WatchedKey: WatchMark] = [:]
    private(set) var watchedBytes = 0
    var watchRequests = WatchRequests()
    /// `RedisBackend.rollbacks` before the first of the keys was watched.
    var rollbacksAtWatch: Int?

    /// A key that is watched already keeps its mark.
    func watch(_ key: [UInt8], from mark: WatchMark) {
        let watch = WatchedKey(database: self.database, key: key)
        guard self.watched[watch] == nil else { return }
        self.watched[watch] = mark
        self.watchedBytes += key.count + 16
    }

    func unwatch() {
        self.watched.removeAll()
        self.watchedBytes = 0
        self.watchRequests = WatchRequests()
    }

    func endCommand() {
        if self.replyMode == .skip { self.replyMode = .on }
        if self.replyMode == .skipNext { self.replyMode = .skip }
    }

    /// RESET. The connection ends the login and the tracking, which the server knows of too.
    func reset() {
        self.unwatch()
        (self.transaction, self.selected, self.database) = (nil, 0, 0)
        self.hasChosenSpace = false
        (self.version, self.name, self.replyMode, self.noTouch) = (2, [], .on, false)
    }
}
