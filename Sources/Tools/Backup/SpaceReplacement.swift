import AdminAPI
import BackupFormat
import Client

/// Replaces live spaces, or adds a new one: builds them under temporary names, and swaps
/// (docs/decisions/0054-restore-beside-and-swap.md).
final class SpaceReplacement {
    private let orders: [SpaceRestorer.Order]
    private let restorer: SpaceRestorer
    /// The spaces that it may have created beside the live ones.
    private var temporaries: [String] = []

    init(_ orders: [SpaceRestorer.Order], by restorer: SpaceRestorer) {
        self.orders = orders
        self.restorer = restorer
    }

    func run() throws {
        // If this fails too, the next restore drops them.
        defer { try? self.dropTemporaries() }
        guard self.restorer.canSwap else { return try self.replaceInPlace(because: "not all nodes are upgraded") }
        guard let staged = try self.sparingLiveSpaces(self.buildBeside) else {
            guard self.orders.allSatisfy({ $0.source.replayed == nil }) else { throw CannotInstall.noRoom }
            return try self.replaceInPlace(because: "the nodes have no room for two copies of it")
        }
        try self.restorer.swap(staged)
        self.temporaries = []
        for order in self.orders { try self.restorer.protect(order.definition) }
    }

    /// Adds the spaces, which replace nothing. The temporary name tells each from one that somebody else creates.
    func create() throws {
        defer { try? self.dropTemporaries() }
        for order in self.orders { try self.create(order, by: self.restorer.fillWithinRoom) }
    }

    private func create(_ order: SpaceRestorer.Order, by fill: (SpaceInfo, SpaceRestorer.Order) throws -> Void) throws {
        guard self.restorer.canSwap else { return try self.restorer.createInPlace(order) }
        var flaw: PartlyRestored?
        let staged = try self.withTemporary(like: order.definition) { staged in
            do { try fill(staged, order) } catch let error as PartlyRestored { flaw = error }
            return staged.name
        }
        try self.restorer.swap([staged], into: order.definition.name)
        self.temporaries.removeAll { $0 == staged }
        try self.restorer.protect(order.definition)
        if let flaw { throw flaw }
    }

    /// Returns the names of the staged spaces, or nil if they do not fit.
    private func buildBeside() throws -> [String]? {
        do { return try self.orders.map(self.build) } catch is NoRoom { return nil } catch let flaw as PartlyRestored {
            throw BackupError("\(flaw.cause). --as restores the rest beside the live space")
        }
    }

    private func build(_ order: SpaceRestorer.Order) throws -> String {
        let need = order.source.need
        return try self.withTemporary(like: order.definition) { staged in
            let room = try self.restorer.room(for: staged) { $0.fitsBeside(need) && $0.hasMemoryBeside(need) }
            guard room.fitsBeside(need) else { throw NoRoom(description: "the nodes are too full") }
            try self.restorer.fill(staged, order, memory: room.quota)
            try self.restorer.warnOfRevivedRights(in: staged.name, replacing: order.definition.name)
            return staged.name
        }
    }

    private func replaceInPlace(because reason: String) throws {
        try self.sparingLiveSpaces {
            try self.dropTemporaries()
            // An empty trial shows that the nodes take the settings, and have PostgreSQL's version and extensions.
            for order in self.orders {
                let live = try self.restorer.space(named: order.definition.name)
                try self.withTemporary(like: order.definition) {
                    try self.restorer.checkRoom(for: order, placedLike: $0, insteadOf: live)
                }
                try self.dropTemporaries()
                try self.restorer.readLiveKeys(for: order)
            }
            for order in self.orders { try self.restorer.announceDeletion(of: order.definition.name, because: reason) }
        }
        for order in self.orders { try self.restorer.drop(order.definition.name) }
        var failures: [String] = []
        for order in self.orders {
            // The room was checked. With the live space gone, an estimate must no longer stop the restore.
            do { try self.create(order) { try self.restorer.fill($0, $1) } } catch {
                failures.append("\(phrase(for: error)). The former '\(order.definition.name)' is deleted already")
            }
        }
        guard failures.isEmpty else { throw BackupError(failures.joined(separator: "; ")) }
    }

    private func sparingLiveSpaces<Value>(_ body: () throws -> Value) throws -> Value {
        do { return try body() } catch  where !(error is CannotInstall) {
            throw BackupError("\(phrase(for: error)). \(SpaceRestorer.nothingReplaced)")
        }
    }

    /// Each attempt gets an empty space of a new name, so that nothing of an earlier one can arrive in it or be swapped
    /// in. If somebody else drops that space, no further attempt follows.
    private func withTemporary<Value>(like definition: SpaceDefinition, _ body: (SpaceInfo) throws -> Value) throws
        -> Value
    {
        var temporary = definition
        if self.restorer.canSwap {
            temporary.settings.replaces = definition.name
        } else {
            temporary.settings.number = nil
        }
        var created: String?
        return try self.restorer.cluster.retrying {
            if let created, try self.restorer.space(named: created) == nil { throw DropWatch.failure(created) }
            created = nil
            if temporary.name != definition.name { try self.restorer.drop(temporary.name) }
            temporary.name = "\(definition.name.prefix(40)).restore-\(String(UInt32.random(in: 0 ... .max), radix: 16))"
            self.temporaries.append(temporary.name)
            let space: SpaceInfo
            do { space = try self.restorer.createEmpty(temporary) } catch let error as ClientError {
                if (error.cause as? AdminError)?.code == .unready { created = temporary.name }
                throw error
            } catch let refusal as BackupError where temporary.settings.origin != nil {
                throw CannotInstall(description: refusal.description)
            }
            created = space.name
            return try DropWatch(space.name, in: self.restorer.cluster).run { try body(space) }
        }
    }

    private func dropTemporaries() throws {
        while let name = self.temporaries.last {
            try self.restorer.drop(name)
            self.temporaries.removeLast()
        }
    }
}
