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
        let seed = process.world.database!.random.next()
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
        while !threads.isDead, !self.process.isEnding, let next = demanded.last {
            threads.sleep(self.random.below(self.random.chance(1, in: 4) ? .milliseconds(200) : .milliseconds(20)))
            let isHealed = self.process.world.phase != .faults
            let drawn =
                self.random.chance(1, in: 100) ? .vacuum : Self.kinds[Int(self.random.below(UInt64(Self.kinds.count)))]
            do {
                if let stage = self.process.world.ballast?.stage, stage != .done, try self.moveBallast(at: stage) {
                    continue
                }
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
        let least = load.history.count
        var number: Int?
        self.session.readsStale = kind == .staleRead
        self.session.isPinned = kind == .serializable
        if self.bug == .keepsConnections { self.session.trustConnection() }
        do {
            guard kind != .vacuum else { return try self.session.vacuum() }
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
                guard try !self.rows("SELECT 1 FROM sqlite_schema").isEmpty else {
                    try self.makeTables()
                    return false
                }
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
            load.history.saw(list, after: kind == .staleRead ? 0 : least, at: self.process.node.number)
            return true
        } catch let thrown {
            guard let error = thrown as? DatabaseError ?? (thrown as? SQLiteError)?.cause else { throw thrown }
            self.session.abandon()
            if let number, error != .unknown, !threads.isDead { load.history.refused.insert(number) }
            if error == .damaged {
                throw Violation(.equalStates, "node \(self.process.node.number) has pages that no writer had")
            }
            if error == .unreadable, !self.process.node.hasPageRot {
                throw Violation(
                    .snapshotReadable, "node \(self.process.node.number) cannot read a page that never rotted")
            }
            return false
        }
    }

    /// Inserts a row of the `Ballast`, or deletes all. False if it is the bank's turn, whose tables come first.
    private mutating func moveBallast(at stage: Ballast.Stage) throws -> Bool {
        let world = self.process.world
        guard world.phase != .faults || self.random.chance(1, in: 3) else { return false }
        self.session.readsStale = false
        self.session.isPinned = false
        do {
            try self.session.beginWriting()
            guard try !self.rows("SELECT 1 FROM sqlite_schema").isEmpty else {
                try self.session.rollback()
                return false
            }
            _ = try self.rows("CREATE TABLE IF NOT EXISTS ballast(filler)")
            _ = try self.rows(
                stage == .deleting
                    ? "DELETE FROM ballast" : "INSERT INTO ballast VALUES (zeroblob(\(Ballast.rowBytes)))")
            try self.session.commit()
            if !self.process.threads.isDead { world.ballast?.committed(at: stage) }
        } catch let thrown {
            guard let error = thrown as? DatabaseError ?? (thrown as? SQLiteError)?.cause else { throw thrown }
            self.session.abandon()
            if error == .diskFull, world.phase != .faults { world.ballast?.refused() }
        }
        return true
    }

    /// Now and then for so long that others lose their patience.
    private mutating func think() {
        self.process.threads.sleep(self.random.below(self.random.chance(1, in: 100) ? .milliseconds(600) : 500_000))
    }

    // MARK: SQL

    private static func transfer(_ number: Int) -> (from: Int, to: Int) {
        (number % Self.accounts, number / Self.accounts % Self.accounts)
    }

    /// In a transaction of its own, as rows are not kept of one that makes tables.
    private func makeTables() throws {
        _ = try self.rows("CREATE TABLE entry(place INTEGER PRIMARY KEY, number)")
        _ = try self.rows("CREATE TABLE account(id PRIMARY KEY, balance, filler) WITHOUT ROWID")
        for id in 0..<Self.accounts {
            _ = try self.rows(
                "INSERT INTO account VALUES (\(id), 0, NULL), (\(id).3, NULL, zeroblob(900)), (\(id).6, NULL, zeroblob(900))"
            )
        }
        // The database grows, and has pages to spare. Rows that are kept have to fit into the smallest logs.
        let length = self.process.world.mayLoseTails ? 400 : 6000
        _ = try self.rows("CREATE TABLE remark(text)")
        _ = try self.rows(
            """
            CREATE TRIGGER remarks AFTER INSERT ON entry BEGIN DELETE FROM remark WHERE new.number % 16 = 8;
            INSERT INTO remark SELECT printf('%.\(length)c', char(65 + new.number % 26)) WHERE new.number % 16 = 0; END
            """)
        if self.load.attachments != nil { _ = try self.rows(Attachments.table) }
        try self.session.commit()
    }

    /// Of a transaction that was cut off.
    static func number(of transaction: KeptTransaction) -> Int? {
        guard let change = transaction.changes?.first(where: { $0.table == "entry" }),
            case .integer(let number) = change.new[1]
        else { return nil }
        return Int(number)
    }

    private func append(_ number: Int) throws {
        let (from, to) = Self.transfer(number)
        _ = try self.rows("UPDATE account SET balance = balance - \(number) WHERE id = \(from)")
        if self.bug == .sealsHalves, number % 16 == 0 {
            try self.session.commit()
            try self.session.beginWriting()
        }
        _ = try self.rows("UPDATE account SET balance = balance + \(number) WHERE id = \(to)")
        _ = try self.rows("INSERT INTO entry VALUES (NULL, \(number))")
        if let insert = self.load.attachments?.insert(for: number) { _ = try self.rows(insert) }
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
        let balances = try rows("SELECT balance FROM account WHERE filler ISNULL ORDER BY id")
        guard balances == expected else {
            throw Violation(
                .transactionsAreWhole, "after \(list.count) transfers the accounts have \(balances), not \(expected)")
        }
        return list
    }

    static func finalList(in pages: PageTable, with attachments: Attachments?) throws -> [Int] {
        let file = PageFile()
        file.show(pages, isWritable: false)
        do {
            let connection = try SQLiteConnection(file)
            guard try connection.isWell() else {
                throw Violation(.transactionsAreWhole, "SQLite finds the database damaged")
            }
            func rows(_ text: String) throws -> [Int] { try Self.rows(of: connection.prepare(text)!) }
            let list = try Self.list(by: rows)
            try attachments?.check(committed: list, by: rows)
            return list
        } catch let error as SQLiteError {
            throw Violation(.transactionsAreWhole, "SQLite says: \(error)")
        }
    }
}

/// What the clients of a database were told. It is strictly serializable where each list that one of them saw begins the final one,
/// and is no shorter than any that was seen before its transaction began. Where commits may be cut off, a list may end with such.
struct BankHistory {
    private var lastNumber = 0
    /// `after`: so many of those before it were seen when its transaction began.
    private var seen: [(list: [Int], after: Int, node: UInt32)] = []
    /// Transactions that never took effect, as their clients were told.
    var refused: Set<Int> = []

    var count: Int { self.seen.count }

    mutating func begin() -> Int {
        self.lastNumber += 1
        return self.lastNumber
    }

    /// By a transaction that has ended well; with its own number, where it wrote.
    mutating func saw(_ list: [Int], after: Int, at node: UInt32) { self.seen.append((list, after, node)) }

    /// - Parameters:
    ///   - kept: transactions in the quarantine. One that had no answer may have been sent again, and be in the final list too.
    ///   - isAllKept: else any may be lost.
    func check(final: [Int], kept: Set<Int>, isAllKept: Bool) throws {
        if let number = final.first(where: self.refused.contains) {
            throw Violation(
                .refusedNeverApplied, "transaction \(number) took effect, and its client was told that it did not")
        }
        guard Set(final).count == final.count else { throw Violation(.exactlyOnce, "a transaction took effect twice") }
        // For each count of lists, how long all later ones have to be.
        var least = [0]
        for (list, after, node) in self.seen {
            let common = zip(list, final).prefix(while: ==).count
            if isAllKept, let lost = list[common...].first(where: { !kept.contains($0) }) {
                throw Violation(
                    .noAcknowledgedWriteLost,
                    "a client of node \(node) saw transaction \(lost) at place \(list.firstIndex(of: lost)!): it is not there, and nobody keeps it"
                )
            }
            guard common >= least[after] || !isAllKept else {
                throw Violation(
                    .linearizability,
                    "a client of node \(node) sees \(common) transactions, after \(least[after]) were seen")
            }
            least.append(max(least.last!, (list[..<common].lastIndex { !kept.contains($0) } ?? -1) + 1))
        }
    }
}
