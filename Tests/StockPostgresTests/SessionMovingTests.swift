import PostgresMessages
import PostgresRelay
import Testing

private func message(_ kind: Unicode.Scalar, _ texts: String...) -> [UInt8] {
    PostgresMessage(kind: kind, body: PostgresMessage.strings(texts)).bytes
}

private func ready(_ status: Unicode.Scalar) -> PostgresMessage {
    PostgresMessage(kind: "Z", body: [UInt8(ascii: status)])
}

@Suite struct SettingNamesTests {
    /// Nil if a name may be missing. The text is given whole, and in pieces behind a long comment.
    func names(in sql: String) -> [String]? {
        var whole = SettingNames()
        whole.scan(Array(sql.utf8)[...], isLast: true)
        var cut = SettingNames()
        let padding = [UInt8](repeating: UInt8(ascii: " "), count: 5000)
        let bytes = padding + sql.utf8 + ";".utf8 + padding
        for start in stride(from: 0, to: bytes.count, by: 37) { cut.scan(bytes[start...].prefix(37), isLast: false) }
        cut.scan([], isLast: true)
        #expect(cut.isComplete == whole.isComplete && cut.names == whole.names)
        return whole.isComplete ? whole.names.sorted() : nil
    }

    @Test(arguments: [
        "SET app.x = 1", "set session App.X to 1", "set local app.x=1", "SET \"app\" . \"x\" TO 1", "reset app.x",
        "set /* a /* b */ */ -- c\n app.x = 1", "select pg_catalog.set_config('app.x', $1, false)",
        "select current_setting('app.x'::text, true)", "execute 'select set_config(''app.x'', ''1'', false)'",
        "execute E'\\nset app.x = ' || quote_literal(v)", "execute 'set app.x ' || '= 4'",
        "do $$ begin execute 'select 1; s' || 'et app' || '.x = 1'; end $$",
    ])
    func aNameIsFound(sql: String) { #expect(self.names(in: sql) == ["app.x"]) }

    @Test(arguments: [
        "select set_config($1, $2, false)", "select set_config('app.' || k, 'v', $1)",
        "select set_config(k, ', true)', false)", "execute 'set ' || name || ' = 1'",
        "execute format('SET app.%I = 1', k)", "if op = 'UPDATE' then execute 'SET app.k_' || n; end if",
        "set U&\"app.\\0078\" = 1", "set app.a$b = 1", "set app.é = 1",
        "do $$ declare q text; begin select sql into q from jobs; execute q; end $$",
        "do $$ begin execute format(E'-- the tenant\\nSET app.%I = 1', k); end $$",
        "DO LANGUAGE plpgsql 'begin execute (table jobs); end'", "select query_to_xml($1, true, true, '')",
        (0...SettingNames.maxNames).map { "set a.n\($0) = 1;" }.joined(),
    ])
    func aComputedNameIsNoticed(sql: String) {
        var names = SettingNames()
        names.scan(Array(sql.utf8)[...], isLast: true)
        #expect(!names.isComplete)
    }

    @Test(arguments: [
        "select set_config($1, lower($2), TRUE)", "execute 'set local ' || name", "set search_path = a.b",
        "execute 'update ' || t || ' set ' || c", "q := q || ' SET ' || c; execute q",
        "insert into t values ('we set sail. Then', 'set ')", "select set_config('work_mem', '1MB', false)",
        "select 'Please execute the test set'", "begin; insert into t values (1) on conflict do nothing; execute q(1)",
        "do $$ begin create trigger a after insert on t execute function f(); execute format('drop table %I', n); end $$",
        "select query_to_xml(format('table %I', n), true, true, '')",
    ])
    func ordinarySQLHasNone(sql: String) { #expect(self.names(in: sql) == []) }
}

@Suite struct StoredCodeTests {
    /// Whether a session that has called a function with this statement has to be closed. Other sessions never have to.
    func isDoubtful(_ statement: String) -> Bool {
        let body = Array("begin \(statement); end".utf8)
        var code = StoredCode()
        code.scan(body.prefix(9), isLast: false, function: 7)
        code.scan(body.dropFirst(9), isLast: true, function: 7)
        #expect(code.names.isComplete)
        return code.doubtfulFunctions == [7]
    }

    @Test(arguments: [
        "execute $1", "EXECUTE 'select ' || expression INTO result", "execute format('select %1$s', e)",
        "execute format('select ' || e, 1)", "return query execute sql", "x := '--'; execute sql",
        "x := E'\\''; execute sql; x := E'\\''", "execute 'select ' || tg_argv[0]", "execute replace('a', 'a', e)",
        "perform set_config(name, 'v', false)", "execute format('set app.%I = 1', name)", "x := $a$ no end",
        "execute format('-- the tenant\n set app.%I = 1', k)", "execute format('/* update it */ set %I = 1', k)",
        "execute 'analyze t; ' || 'set app.' || quote_ident(k) || ' = 1'",
        "execute 'select 1;' || ' set session ' || quote_ident(k) || ' = 1'", "execute format('reset app.%I', k)",
        "execute format('do %L', code)",
    ])
    func dataThatRunsAsSQLIsNoticed(statement: String) { #expect(self.isDoubtful(statement)) }

    @Test(arguments: [
        "execute format('insert into %I values (%2$L, ''100%%'')', lower(t), v) using new",
        "execute 'insert into ' || quote_ident(t || '_log') || $q$ select ($1).* $q$ using new",
        "execute 'analyze ' || tg_relid::regclass", "for r in execute 'select '\n'1' loop null; end loop",
        "raise 'name is not set'; execute format('create table %I ()', name)", "raise 'cannot execute %', name",
        "execute format('set local app.%I = 1; set role %I; update %I set %I = 1', k, r, t, c)",
        "execute format('set search_path = %I', s)",
        "-- execute it \(String(repeating: "now ", count: 500))\n grant execute on function f to public",
    ])
    func aFixedCommandIsHarmless(statement: String) { #expect(!self.isDoubtful(statement)) }
}

@Suite struct SessionTrailTests {
    var trail = SessionTrail()

    @discardableResult
    mutating func send(_ bytes: [UInt8]) throws -> Int { try self.trail.clientSent(bytes, stopsAfterRequest: true) }

    mutating func answer(_ status: Unicode.Scalar) throws {
        try self.trail.serverSent(message("C", "OK") + ready(status).bytes)
    }

    @Test mutating func aPipelineIsCutBetweenTransactions() throws {
        let (first, second) = (message("Q", "begin"), message("Q", "commit"))
        #expect(try self.send(first + second) == first.count)
        #expect(self.trail.mayHoldRequests && !self.trail.isAtRest)
        try self.answer("T")
        #expect(!self.trail.mayHoldRequests)
        try self.send(second)
        try self.answer("I")
        #expect(self.trail.isAtRest)
    }

    @Test mutating func whatTheServerStillNeedsIsNotHeld() throws {
        let query = message("Q", "copy t from stdin")
        try self.send(Array(query.prefix(3)))
        #expect(!self.trail.mayHoldRequests && !self.trail.isAtRest)
        try self.send(Array(query.dropFirst(3)))
        try self.trail.serverSent(message("G"))
        #expect(!self.trail.mayHoldRequests)
        try self.answer("I")
        try self.send(message("P", "", "select 1"))
        #expect(!self.trail.mayHoldRequests)
    }

    /// Answers the question with one prepared statement, which has these columns.
    func answer(_ inquiry: inout SessionInquiry, columns: UInt8) throws {
        let fields = ["parse", "s", "table t"].flatMap { PostgresMessage.bytes(Int32($0.utf8.count)) + $0.utf8 }
        let rounds: [[(Unicode.Scalar, [UInt8])]] = [
            [("1", []), ("D", [0, 3] + fields)], [("t", [0, 0]), ("T", [columns])],
        ]
        for replies in rounds {
            #expect(inquiry.takeRequest() != nil)
            for (kind, body) in replies { try inquiry.take(PostgresMessage(kind: kind, body: body)) }
            try inquiry.take(ready("I"))
        }
    }

    @Test func aLateAnswerGoesToTheClientAndOtherColumnsCloseTheSession() throws {
        var old = try SessionInquiry(of: self.trail, stored: StoredCode())
        try old.take(ready("I"))
        try self.answer(&old, columns: 1)
        #expect(old.clientsReplies == ready("I").bytes)

        var new = SessionInquiry(restoring: try #require(old.state))
        for _ in ["settings", "statements"] {
            try new.take(PostgresMessage(kind: "1", body: []))
            try new.take(ready("I"))
        }
        var same = new
        try self.answer(&same, columns: 1)
        #expect(same.state != nil)
        #expect(throws: SessionInquiry.Obstacle.differs) { try self.answer(&new, columns: 2) }
    }

    @Test mutating func anUnnamedStatementThatMayHaveBeenSkippedIsNotRestored() throws {
        try self.send(message("P", "", "select 2") + message("S"))
        try self.trail.serverSent(message("E", "Mskipped") + ready("I").bytes)
        var inquiry = try SessionInquiry(of: self.trail, stored: StoredCode())
        try inquiry.take(PostgresMessage(kind: "1", body: []))
        try inquiry.take(ready("I"))
        #expect(throws: SessionInquiry.Obstacle.unknownStatement) {
            try inquiry.take(PostgresMessage(kind: "t", body: [0, 0]))
        }
    }
}
