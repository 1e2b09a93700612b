import Testing

/// What a session's time zone changes. Answers are those of PostgreSQL 15.
extension ServerTests {
    private static let inBerlin = [
        ("timestamptz '2024-07-31 10:00'", "2024-07-31 10:00:00+02"),
        ("timestamptz '2024-07-31 10:00+00'", "2024-07-31 12:00:00+02"),
        ("timestamp '2024-07-31 10:00+05'", "2024-07-31 10:00:00"),
        ("(timestamptz '2024-07-31 23:30+00')::date", "2024-08-01"),
        ("(timestamptz '2024-07-31 10:00+00')::timestamp", "2024-07-31 12:00:00"),
        ("(timestamptz '2024-07-31 10:00+00')::text || '!'", "2024-07-31 12:00:00+02!"),
        ("date '2024-07-31'::timestamptz", "2024-07-31 00:00:00+02"),
        ("timestamptz '2024-07-31 10:00+00' = timestamp '2024-07-31 12:00'", "t"),
        ("timestamptz '2024-10-26 12:00' + interval '1 day'", "2024-10-27 12:00:00+01"),
        ("timestamptz '2024-10-26 12:00' + interval '24 hours'", "2024-10-27 11:00:00+01"),
        ("date_trunc('day', timestamptz '2024-07-31 23:30+00')", "2024-08-01 00:00:00+02"),
        ("date_trunc('hour', timestamptz '2024-10-27 01:30+00')", "2024-10-27 02:00:00+01"),
        ("extract(hour from timestamptz '2024-07-31 10:00+00')", "12"),
        ("extract(timezone from timestamptz '2024-07-31 10:00+00')", "7200"),
        ("to_char(timestamptz '2024-07-31 10:00+00', 'HH24:MI TZ OF')", "12:00 CEST +02"),
        ("to_timestamp('2024-07-31 12:00', 'YYYY-MM-DD HH24:MI')", "2024-07-31 12:00:00+02"),
        ("make_timestamptz(2024, 7, 31, 12, 0, 0)", "2024-07-31 12:00:00+02"),
        ("to_json(timestamptz '2024-07-31 10:00+00')", "\"2024-07-31T12:00:00+02:00\""),
        ("array[timestamptz '2024-07-31 10:00+00']", "{\"2024-07-31 12:00:00+02\"}"),
        ("'{2024-07-31 10:00}'::timestamp[]::timestamptz[]", "{\"2024-07-31 10:00:00+02\"}"),
        ("now()::date = current_date and localtimestamp = now()::timestamp", "t"),
        ("greatest(timestamptz '2024-07-31 10:00+00', timestamp '2024-07-31 12:01')", "2024-07-31 12:01:00+02"),
        ("age(timestamptz '2024-07-31 10:00+00', date '2024-07-30')", "1 day 12:00:00"),
    ]

    @Test func aSessionHasATimeZone() async throws {
        try await Self.withServer { _, ports in
            let client = try WireClient(port: ports[0], options: "-c timezone=europe/berlin")
            #expect(try client.answer().status == "I")
            #expect(try client.query("show timezone").rows == [["Europe/Berlin"]])
            for (expression, expected) in Self.inBerlin {
                #expect(try client.query("select \(expression)").rows == [[expected]], "\(expression)")
            }
            // The same moment for a session that has another one.
            _ = try client.query(
                "create table z(t timestamptz, l timestamp default now(), d date default current_date)")
            _ = try client.query("insert into z(t) values ('2024-07-31 12:00')")
            let other = try Self.connect(ports[0])
            #expect(
                try other.query("select t from z where t = '2024-07-31 10:00'").rows == [["2024-07-31 10:00:00+00"]])
            // A column without a time zone has what the clocks of the session showed that made the row.
            let difference = "select round(extract(epoch from l - (now() at time zone 'Europe/Berlin')) / 3600) from z"
            #expect(try other.query(difference).rows == [["0"]])
        }
    }

    @Test func timeZonesAreSet() async throws {
        let moment = "select timestamptz '2024-07-31 10:00+00'"
        try await Self.withServer { _, ports in
            let client = try WireClient(port: ports[0], options: "--timezone=Asia/Tokyo")
            _ = try client.answer()
            for (text, name, expected) in [
                ("set time zone 'America/St_Johns'", "America/St_Johns", "2024-07-31 07:30:00-02:30"),
                ("set time zone 5", "<+05>-05", "2024-07-31 15:00:00+05"),
                ("set time zone interval '-02:00' hour to minute", "<-02>+02", "2024-07-31 08:00:00-02"),
                ("select set_config('timezone', 'utc', false)", "UTC", "2024-07-31 10:00:00+00"),
                ("reset time zone", "Asia/Tokyo", "2024-07-31 19:00:00+09"),
                ("set time zone 'CET'; reset all", "Asia/Tokyo", "2024-07-31 19:00:00+09"),
            ] {
                #expect(try client.query(text).errors == [], "\(text)")
                #expect(try client.query("show timezone").rows == [[name]], "\(text)")
                #expect(try client.query(moment).rows == [[expected]], "\(text)")
            }
            #expect(try client.query("set time zone 'Mars/Base'").errors == ["22023"])
        }
    }

    /// What drivers say when they connect.
    @Test(arguments: [
        "-c client_encoding='utf-8'", "-c datestyle=ISO,MDY -c extra_float_digits=3", "-c jit=off -c pool.of=x",
    ])
    func whatDriversAskForIsTaken(options: String) async throws {
        try await Self.withServer { _, ports in
            let taken = try WireClient(port: ports[0], options: options)
            #expect(try taken.answer().status == "I")
            let refused = try WireClient(port: ports[0], options: "-c client_encoding=latin1")
            #expect(try refused.answer(until: "E").errors == ["22023"])
        }
    }

    @Test func settingsEndWithTheirTransaction() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            let show = "show statement_timeout"
            _ = try client.query("begin; set local statement_timeout = '5s'")
            #expect(try client.query(show).rows == [["5s"]])
            _ = try client.query("set statement_timeout = '7s'; set local statement_timeout = '6s'; commit")
            #expect(try client.query(show).rows == [["7s"]])
            for end in ["rollback", "select 1/0; commit"] {
                _ = try client.query("begin; set statement_timeout = '9s'")
                _ = try client.query(end)
                _ = try client.query("rollback")
                #expect(try client.query(show).rows == [["7s"]], "\(end)")
            }
            // It would end at once.
            _ = try client.query("set local statement_timeout = '8s'")
            #expect(try client.query(show).rows == [["7s"]])
        }
    }
}
