import Database
import Pages
import PostgresLanguage

enum AdvisoryCall {
    case lock(ofTransaction: Bool, waits: Bool)
    case unlock
}

/// A lock that a session has, and how often it took it: each has to be given back.
struct HeldLock {
    let number: UInt64
    var session = 0
    var transaction = 0
}

/// The node was cut off from the others for so long that they gave its sessions' locks away.
struct LocksLost: Error {}

/// `pg_advisory_lock` and its relatives.
extension PostgresSession {
    func carryOut(_ call: AdvisoryCall, _ hold: AdvisoryLocks.Hold) throws -> Bool {
        let database = self.sql.database
        switch call {
        case .lock(let isOfTransaction, let waits):
            try self.requireWriter()
            var held = self.locks[hold]
            if held == nil {
                let limit = waits ? self.settings.advisoryDeadline : .now
                let number = try database.lock(
                    hold, session: self.id, until: limit, isCancelled: self.sql.isCancelled,
                    isInTheWay: { self.sql.isWriting && database.isWaitedFor })
                guard let number else {
                    if waits { throw DatabaseError.lockTimeout }
                    return false
                }
                held = HeldLock(number: number)
            }
            if isOfTransaction { held!.transaction += 1 } else { held!.session += 1 }
            self.locks[hold] = held
        case .unlock:
            guard self.locks[hold]?.session ?? 0 > 0 else {
                self.notice("01000", "you don't own a lock of type \(hold.isShared ? "ShareLock" : "ExclusiveLock")")
                return false
            }
            self.locks[hold]!.session -= 1
            self.isPastReturn = true
            self.giveBack()
        }
        return true
    }

    /// Those that are held no more.
    private func giveBack(waits: Bool = true) {
        let free = self.locks.filter { $0.value.session + $0.value.transaction == 0 }
        guard !free.isEmpty else { return }
        for hold in free.keys { self.locks[hold] = nil }
        self.sql.database.unlock(free.values.map(\.number), waits: waits)
    }

    /// - Parameter isEnd: of the session, whose client waits for nothing any more.
    func unlockAll(isEnd: Bool = false) {
        for hold in Array(self.locks.keys) {
            self.locks[hold]!.session = 0
            self.isPastReturn = true
            if isEnd { self.locks[hold]!.transaction = 0 }
        }
        self.giveBack(waits: !isEnd)
    }

    /// Of the transaction that is over.
    func endLocks() {
        guard !self.locks.isEmpty else { return }
        for hold in Array(self.locks.keys) { self.locks[hold]!.transaction = 0 }
        self.giveBack()
    }

    /// 1. A job takes a lock at node 1, which is cut off. After some seconds another one is given it, at node 2.
    /// 2. Node 1 is back. The first job must not go on as if it were alone.
    func checkLocks() throws {
        for held in self.locks.values where !self.sql.database.holds(held.number) { throw LocksLost() }
    }
}

extension Functions {
    func addLocks(_ connection: SQLiteConnection) throws {
        let facts = self.facts
        func define(_ name: String, _ call: AdvisoryCall) throws {
            for isShared in [false, true] {
                try self.strict(connection, isShared ? name + "_shared" : name, nil, atLeast: 1, isConstant: false) {
                    arguments in
                    let numbers = arguments.map { Int64(Self.integer($0)) }
                    let isPair = numbers.count > 1
                    let number = isPair ? numbers[0] << 32 | numbers[1] & 0xffff_ffff : numbers[0]
                    let isDone = try facts.lock?(call, .init(.init(isPair: isPair, number: number), isShared: isShared))
                    if case .lock(_, waits: true) = call { return .text("") }
                    return .integer(isDone ?? false ? 1 : 0)
                }
            }
        }
        for (part, isOfTransaction) in [("advisory_lock", false), ("advisory_xact_lock", true)] {
            try define("pg_" + part, .lock(ofTransaction: isOfTransaction, waits: true))
            try define("pg_try_" + part, .lock(ofTransaction: isOfTransaction, waits: false))
        }
        try define("pg_advisory_unlock", .unlock)
        try connection.define("pg_advisory_unlock_all", arguments: 0, isConstant: false) { _ in
            facts.unlockAll?()
            return .text("")
        }
    }
}
