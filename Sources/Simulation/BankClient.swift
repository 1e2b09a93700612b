import Database
import Pages
import Replication

/// A client of the database, on a simulated thread. Each transaction that writes has a number, appends it to a list, and moves money
/// between accounts as that number says. So the list tells what the accounts have to be, and where in the order of all
/// transactions its reader stood.
struct BankClient {
    private let process: DatabaseProcess
    private let session: DatabaseSession
    private var random: Random
    private var load: DatabaseLoad { self.process.world.database! }
    private var bug: PlantedBug? { self.process.world.options.bug }

    private enum Kind {
        case read, staleRead, write
        /// Reads, and writes on the condition that nobody else has meanwhile.
        case serializable
        /// Reads with the right to write, so also what is not committed yet; and writes nothing.
        case lockedRead
        case vacuum
    }

    private static let kinds: [Kind] =
        [.read, .read, .staleRead, .serializable, .lockedRead, .lockedRead] + Array(repeating: .write, count: 8)
    /// On several pages.
    private static let accounts = 6

    static func start(in process: DatabaseProcess) {
        let seed = process.world.random.next()
        process.clients += 1
        process.threads.start {
            var client = BankClient(
                process: process, session: DatabaseSession(process.database), random: Random(seed: seed))
            client.run()
            process.clients -= 1
        }
    }

    private mutating func run() {
        let threads = self.process.threads
        var demanded: [Kind] = [.read, .write]
        while !threads.isDead, let next = demanded.last {
            threads.sleep(self.random.below(self.random.chance(1, in: 4) ? .milliseconds(200) : .milliseconds(20)))
            let isHealed = self.process.world.phase != .faults
            let drawn =
                self.random.chance(1, in: 100) ? .vacuum : Self.kinds[Int(self.random.below(UInt64(Self.kinds.count)))]
            do {
                if try self.transact(isHealed ? next : drawn), isHealed { demanded.removeLast() }
            } catch {
                threads.violation = error as? Violation ?? Violation(.transactionsAreWhole, "SQLite says: \(error)")
                break
            }
        }
        self.session.abandon()
    }

    /// - Returns: whether its client hears that all went well.
    private mutating func transact(_ kind: Kind) throws -> Bool {
        let (load, threads) = (self.load, self.process.threads)
        let least = load.history.longest
        var number: Int?
        self.session.readsStale = kind == .staleRead
        self.session.isPinned = kind == .serializable
        if self.bug == .keepsConnections { self.session.trustConnection() }
        do {
            guard kind != .vacuum else {
                try self.session.vacuum()
                return true
            }
            var list: [Int]
            if kind == .write || kind == .lockedRead {
                try self.session.beginWriting()
            } else {
                try self.session.beginReading()
            }
            list = try Self.list { try self.rows($0) }
            if kind == .write || kind == .serializable {
                self.think()
                try self.session.beginWriting()
                number = load.history.begin()
                try self.append(number!)
                list.append(number!)
            }
            self.think()
            if kind != .lockedRead {
                try self.session.commit()
            } else if self.bug == .answersBeforePredecessors {
                self.session.abandon()
            } else {
                try self.session.rollback()
            }
            guard !threads.isDead else { return false }
            try load.history.saw(list, atLeast: kind == .staleRead ? 0 : least, at: self.process.node.number)
            return true
        } catch let error as DatabaseError {
            self.session.abandon()
            if let number, error != .unknown, !threads.isDead { load.history.refused.insert(number) }
            if error == .damaged {
                throw Violation(.equalStates, "node \(self.process.node.number) has pages that no writer had")
            }
            return false
        }
    }

    /// Now and then for so long that others lose their patience.
    private mutating func think() {
        self.process.threads.sleep(self.random.below(self.random.chance(1, in: 100) ? .milliseconds(600) : 500_000))
    }

    // MARK: SQL

    private static func transfer(_ number: Int) -> (from: Int, to: Int) {
        (number % Self.accounts, number / Self.accounts % Self.accounts)
    }

    private func append(_ number: Int) throws {
        if try self.rows("SELECT 1 FROM sqlite_schema").isEmpty {
            _ = try self.rows("CREATE TABLE entry(place INTEGER PRIMARY KEY, number, remark)")
            _ = try self.rows("CREATE TABLE account(id INTEGER PRIMARY KEY, balance, remark)")
            for id in 0..<Self.accounts { _ = try self.rows("INSERT INTO account VALUES (\(id), 0, zeroblob(1500))") }
        }
        let (from, to) = Self.transfer(number)
        _ = try self.rows("UPDATE account SET balance = balance - \(number) WHERE id = \(from)")
        if self.bug == .sealsHalves, number % 16 == 0 {
            try self.session.commit()
            try self.session.beginWriting()
        }
        _ = try self.rows("UPDATE account SET balance = balance + \(number) WHERE id = \(to)")
        // The database grows, and has pages to spare.
        if number % 16 == 8 { _ = try self.rows("UPDATE entry SET remark = NULL WHERE remark NOTNULL") }
        let remark = number % 16 == 0 ? "printf('%.6000c', char(\(65 + number % 26)))" : "NULL"
        _ = try self.rows("INSERT INTO entry VALUES (NULL, \(number), \(remark))")
    }

    private func rows(_ text: String) throws -> [Int] { try Self.rows(of: self.session.statement(text)!) }

    private static func rows(of statement: SQLiteStatement) throws -> [Int] {
        defer { statement.reset() }
        var rows: [Int] = []
        while try statement.step() { if case .integer(let value) = statement[column: 0] { rows.append(Int(value)) } }
        return rows
    }

    /// Checked against the accounts.
    private static func list(by rows: (String) throws -> [Int]) throws -> [Int] {
        guard try !rows("SELECT 1 FROM sqlite_schema").isEmpty else { return [] }
        let list = try rows("SELECT number FROM entry ORDER BY place")
        var expected = [Int](repeating: 0, count: Self.accounts)
        for number in list {
            expected[Self.transfer(number).from] -= number
            expected[Self.transfer(number).to] += number
        }
        let balances = try rows("SELECT balance FROM account ORDER BY id")
        guard balances == expected else {
            throw Violation(
                .transactionsAreWhole, "after \(list.count) transfers the accounts have \(balances), not \(expected)")
        }
        return list
    }

    static func finalList(in pages: PageTable) throws -> [Int] {
        let file = PageFile()
        file.show(pages, isWritable: false)
        do {
            let connection = try SQLiteConnection(file)
            guard try connection.isWell() else {
                throw Violation(.transactionsAreWhole, "SQLite finds the database damaged")
            }
            return try Self.list { try Self.rows(of: connection.prepare($0)!) }
        } catch let error as SQLiteError {
            throw Violation(.transactionsAreWhole, "SQLite says: \(error)")
        }
    }
}

/// What the clients of a database were told. It is strictly serializable where each list that one of them saw begins all longer ones,
/// and is no shorter than any that was seen before its transaction began.
struct BankHistory {
    private var lastNumber = 0
    private var seen: [Int] = []
    /// Transactions that never took effect, as their clients were told.
    var refused: Set<Int> = []

    var longest: Int { self.seen.count }

    mutating func begin() -> Int {
        self.lastNumber += 1
        return self.lastNumber
    }

    /// By a transaction that has ended well; with its own number, where it wrote.
    mutating func saw(_ list: [Int], atLeast least: Int, at node: UInt32) throws {
        if let place = zip(list, self.seen).enumerated().first(where: { $0.element.0 != $0.element.1 })?.offset {
            throw Violation(
                .linearizability,
                "a client of node \(node) has transaction \(list[place]) at place \(place), another one had \(self.seen[place])"
            )
        }
        guard list.count >= least else {
            throw Violation(
                .linearizability, "a client of node \(node) sees \(list.count) transactions, after \(least) were seen")
        }
        if list.count > self.seen.count { self.seen = list }
    }

    func check(final list: [Int]) throws {
        guard list.starts(with: self.seen) else {
            throw Violation(
                .noAcknowledgedWriteLost,
                "the database ends with \(list.count) transactions, and not with the \(self.seen.count) that were seen")
        }
        if let number = list.first(where: self.refused.contains) {
            throw Violation(
                .refusedNeverApplied, "transaction \(number) took effect, and its client was told that it did not")
        }
        guard Set(list).count == list.count else { throw Violation(.exactlyOnce, "a transaction took effect twice") }
    }
}
