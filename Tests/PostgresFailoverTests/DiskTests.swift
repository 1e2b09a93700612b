import PostgresFailover
import Replication
import Testing

extension DiskBudget {
    fileprivate init(free: Int, total: Int, margin: Int = 0) {
        self.init(DiskRoom(free: free, total: total, wantedMargin: margin))
    }
}

@Suite struct DiskBudgetTests {
    @Test func aLargeDiskLeavesTheSettingsAlone() {
        let limits = DiskBudget(free: 100 << 30, total: 200 << 30).limits(within: ["max_wal_size": "1.5 GB"])
        #expect(limits["max_wal_size"] == "1536MB")
        #expect(limits["wal_keep_size"] == "512MB")
    }

    @Test func aSmallDiskCutsThemToWhatStillStarts() {
        let wanted = ["max_wal_size": "4", "wal_keep_size": "1GB"]
        #expect(DiskBudget(free: 176 << 20, total: 250 << 20).limits(within: wanted)["wal_keep_size"] == "32MB")
        let full = DiskBudget(free: 0, total: 250 << 20).limits(within: wanted)
        #expect([full["max_wal_size"], full["min_wal_size"], full["wal_keep_size"]] == ["8MB", "8MB", "8MB"])
    }

    @Test func theReserveCoversTheNodesMargin() {
        #expect(DiskBudget(free: 0, total: 200 << 30, margin: 1 << 30).reserve == 2 << 30)
        #expect(DiskBudget(free: 0, total: 200 << 30, margin: 8 << 30).reserve == 6 << 30)
    }

    @Test func scarcityEndsOnlyWithAMargin() {
        let budget = DiskBudget(free: 50 << 20, total: 500 << 20)
        #expect(budget.room(after: .ample) == .tight)
        #expect(budget.room(after: .scarce) == .scarce)
    }

    @Test func aCloneFitsBesideInsteadOrNot() {
        let budget = DiskBudget(free: 200 << 20, total: 500 << 20)
        let rooms = [100, 300, 500].map { budget.roomForClone(of: $0 << 20, replacing: 250 << 20) }
        #expect(rooms == [.beside, .instead, .none])
    }
}

@Suite struct GrowthGuardTests {
    func message(_ kind: Unicode.Scalar, _ body: String) -> [UInt8] {
        [UInt8(ascii: kind), 0, 0, 0, UInt8(body.utf8.count + 4)] + body.utf8
    }

    @Test(arguments: [
        ("/* drop */ INSERT into t values (1)", StatementEffect.grows), ("select 1; create table t ()", .grows),
        ("with x as (update t set a = 1) table x", .grows), ("copy t (a) from stdin", .grows),
        ("explain analyze insert into t default values", .grows),
        ("select * into u from t", .grows), ("select E'\\'; ', 1; update t set a = 1", .grows),
        ("copy (select a from t) to stdout", .unknown), ("with x as (select from t for update) table x", .unknown),
        ("select '; insert', $a$; insert $$ $a$, \"; insert\" -- ; insert", .unknown), ("select $1; '", .unknown),
        ("begin; drop table t; commit", .frees), ("delete from t", .reclaims), ("", .frees),
    ])
    func statementsAreJudgedByTheirKeywords(sql: String, effect: StatementEffect) {
        #expect(StatementEffect(sql: Array(sql.utf8)[...]) == effect)
    }

    @Test(arguments: ["begin;", "delete from t; commit;; begin;", "select ';' /* /* */ ; insert */;"])
    func theStatementsBeforeARefusedOneStay(before: String) throws {
        var session = GrowthGuard()
        let passed = try session.clientSent(self.message("Q", before + " update t set a = 1; end\0"), isRefusing: true)
        #expect(passed == self.message("Q", before + "\n;SELECT kintsugi_disk_full\0"))
    }

    @Test(arguments: [1, 7, 1000])
    func onlyWhatAddsDataIsReplacedWhereverTheStreamIsCut(step: Int) throws {
        var session = GrowthGuard()
        func pass(_ bytes: [UInt8], isRefusing: Bool) throws -> [UInt8] {
            try stride(from: 0, to: bytes.count, by: step).flatMap {
                try session.clientSent(Array(bytes.dropFirst($0).prefix(step)), isRefusing: isRefusing)
            }
        }
        let insert = self.message("Q", "insert into t default values\0")
        let early = self.message("P", "add\0insert into t default values\0\0\0") + insert
        #expect(try pass(early, isRefusing: false) == early)

        let read = self.message("P", "\0table t\0\0\0") + self.message("B", "\0\0") + self.message("S", "")
        let marker = "kintsugi_disk_full\0"
        let expected =
            self.message("Q", "\n;SELECT " + marker) + read + self.message("P", marker + marker + "\0\0") + read
        #expect(try pass(insert + read + self.message("B", "\0add\0") + read, isRefusing: true) == expected)

        let other = self.message("E", "C22012\0\0")
        let replies = try session.serverSent(other + self.message("E", "M\(marker)\0"), hasCancelled: false)
        #expect(replies.starts(with: other) && replies.contains("C53100\0".utf8))
    }
}
