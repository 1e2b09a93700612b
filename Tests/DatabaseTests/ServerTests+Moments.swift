import Testing

/// Expressions and their answers as texts, or the SQLSTATE: all are PostgreSQL 15's.
extension ServerTests {
    private static let moments: [(String, String?)] = [
        ("date '2024-02-29'", "2024-02-29"),
        ("date 'Jan 8, 1999'", "1999-01-08"),
        ("date '8 January 1999'", "1999-01-08"),
        ("date '1/8/1999'", "1999-01-08"),
        ("date '01/02/03'", "2003-01-02"),
        ("date '19990108'", "1999-01-08"),
        ("date '1999-Jan-08'", "1999-01-08"),
        ("date '99-01-08'", "error 22008"),
        ("date '2023-02-29'", "error 22008"),
        ("date '2024-13-01'", "error 22008"),
        ("date 'infinity'", "infinity"),
        ("date '2024-01-31' + 1", "2024-02-01"),
        ("date '2024-03-01' - 1", "2024-02-29"),
        ("date '2024-03-01' - date '2024-02-28'", "2"),
        ("date 'infinity' + 1", "infinity"),
        ("date '2024-01-31' + interval '1 month'", "2024-02-29 00:00:00"),
        ("date '2024-01-31' + time '03:00'", "2024-01-31 03:00:00"),
        ("timestamp '2024-02-29 12:30:45.123456'", "2024-02-29 12:30:45.123456"),
        ("timestamp '2024-02-29 12:30:45.1234567'", "2024-02-29 12:30:45.123457"),
        ("timestamp '2024-02-29 12:30 PM'", "2024-02-29 12:30:00"),
        ("timestamp '2024-02-29T12:30:45'", "2024-02-29 12:30:45"),
        ("timestamp 'Feb 29 2024 1:30PM'", "2024-02-29 13:30:00"),
        ("timestamp 'Mon Feb 10 17:32:01 1997'", "1997-02-10 17:32:01"),
        ("timestamp 'infinity'", "infinity"),
        ("timestamp '-infinity'", "-infinity"),
        ("timestamp 'infinity' > timestamp '9999-12-31'", "t"),
        ("timestamp '-infinity' < timestamp '0001-01-01'", "t"),
        ("timestamp 'infinity' + interval '1 day'", "infinity"),
        ("timestamp 'infinity' - timestamp '2024-01-01'", "error 22008"),
        ("timestamptz 'infinity'", "infinity"),
        ("to_json(timestamptz 'infinity')", #""infinity""#),
        ("to_jsonb(array[timestamptz '-infinity'])", #"["-infinity"]"#),
        ("timestamptz '2024-02-29 12:00:00+02'", "2024-02-29 10:00:00+00"),
        ("timestamptz '2024-02-29 12:00 Europe/Berlin'", "2024-02-29 11:00:00+00"),
        ("'2024-02-29 12:30:45.678'::timestamp(0)", "2024-02-29 12:30:46"),
        ("'2024-02-29 12:30:45.678'::timestamp(2)", "2024-02-29 12:30:45.68"),
        ("'2024-02-29 12:30:45.678+00'::timestamptz(1)", "2024-02-29 12:30:45.7+00"),
        ("time '12:30:45.6789'", "12:30:45.6789"),
        ("time '04:05 PM'", "16:05:00"),
        ("'12:30:45.678'::time(0)", "12:30:46"),
        ("time '12:30' + interval '2 hours'", "14:30:00"),
        ("time '23:00' + interval '2 hours'", "01:00:00"),
        ("time '12:30' - time '10:00'", "02:30:00"),
        ("interval '1.5 weeks'", "10 days 12:00:00"),
        ("interval '1.5 months'", "1 mon 15 days"),
        ("interval '1.5 days'", "1 day 12:00:00"),
        ("interval '1 year 2 mons 3 days 04:05:06.7'", "1 year 2 mons 3 days 04:05:06.7"),
        ("interval '-1 day 02:03'", "-1 days +02:03:00"),
        ("interval '1 day ago'", "-1 days"),
        ("interval '1 decade 2 centuries'", "210 years"),
        ("interval '1 day 1 day'", "error 22007"),
        ("interval 'P1Y2M3DT4H5M6S'", "1 year 2 mons 3 days 04:05:06"),
        ("interval '1-2'", "1 year 2 mons"),
        ("interval '1' day", "1 day"),
        ("interval '1.5' hour", "01:00:00"),
        ("interval '90' minute", "01:30:00"),
        ("interval '1 day 02:03:04' hour", "1 day 02:00:00"),
        ("interval '1 2:03:04' day to second", "1 day 02:03:04"),
        ("interval '3' month", "3 mons"),
        ("interval(0) '1.6 seconds'", "00:00:02"),
        ("interval '1 month' = interval '30 days'", "t"),
        ("interval '1 day' * 1.5", "1 day 12:00:00"),
        ("interval '1 month' / 2", "15 days"),
        ("interval '1 day' - interval '1 hour'", "1 day -01:00:00"),
        ("- interval '1 day'", "-1 days"),
        ("justify_hours(interval '27 hours')", "1 day 03:00:00"),
        ("justify_days(interval '35 days')", "1 mon 5 days"),
        ("justify_interval(interval '1 mon -1 hour')", "29 days 23:00:00"),
        ("extract(epoch from timestamp '2024-02-29 12:30:45.5')", "1709209845.500000"),
        ("extract(epoch from date '2024-02-29')", "1709164800"),
        ("extract(epoch from interval '1 day 2 hours')", "93600.000000"),
        ("extract(year from date '2024-02-29')", "2024"),
        ("extract(second from timestamp '2024-02-29 12:30:45.5')", "45.500000"),
        ("extract(milliseconds from timestamp '2024-02-29 12:30:45.5')", "45500.000"),
        ("extract(microseconds from timestamp '2024-02-29 12:30:45.5')", "45500000"),
        ("extract(dow from date '2024-02-29')", "4"),
        ("extract(isodow from date '2024-03-03')", "7"),
        ("extract(week from date '2024-12-30')", "1"),
        ("extract(isoyear from date '2024-12-30')", "2025"),
        ("extract(doy from date '2024-12-30')", "365"),
        ("extract(quarter from date '2024-12-30')", "4"),
        ("extract(century from date '2000-12-30')", "20"),
        ("extract(decade from date '2000-12-30')", "200"),
        ("extract(year from timestamp 'infinity')", "Infinity"),
        ("extract(month from timestamp 'infinity')", nil),
        ("extract(hour from interval '25:30')", "25"),
        ("date_part('second', timestamp '2024-02-29 12:30:45.5')", "45.5"),
        ("date_trunc('month', timestamp '2024-02-29 12:30:45')", "2024-02-01 00:00:00"),
        ("date_trunc('week', timestamp '2024-02-29 12:30:45')", "2024-02-26 00:00:00"),
        ("date_trunc('quarter', date '2024-02-29')", "2024-01-01 00:00:00+00"),
        ("date_bin('15 minutes', timestamp '2024-02-29 12:37', timestamp '2024-01-01')", "2024-02-29 12:30:00"),
        ("date_bin('1 hour', timestamp '2024-02-29 12:37', timestamp '2024-01-01 00:30')", "2024-02-29 12:30:00"),
        ("age(timestamp '2024-03-01', timestamp '2023-01-31')", "1 year 1 mon 1 day"),
        ("age(timestamp '2001-04-10', timestamp '1957-06-13')", "43 years 9 mons 27 days"),
        ("isfinite(date 'infinity')", "f"),
        ("isfinite(date '2024-01-01')", "t"),
        ("isfinite(interval '1 day')", "t"),
        ("make_date(2024, 2, 29)", "2024-02-29"),
        ("make_time(8, 15, 23.5)", "08:15:23.5"),
        ("make_time(9223372036854775807, 0, 0)", "error 22008"),
        ("make_time(0, -9223372036854775807, 0)", "error 22008"),
        ("make_timestamp(2013, 7, 15, 8, 15, 23.5)", "2013-07-15 08:15:23.5"),
        ("make_timestamptz(2013, 7, 15, 8, 15, 23.5, '+2')", "2013-07-15 06:15:23.5+00"),
        ("make_interval(days => 10, hours => 2)", "10 days 02:00:00"),
        ("to_char(timestamp '2024-02-29 15:04:05.678', 'YYYY-MM-DD HH24:MI:SS.MS')", "2024-02-29 15:04:05.678"),
        (
            "to_char(timestamp '2024-02-29 15:04:05.678', 'Day, DD Mon YYYY, HH12:MI AM')",
            "Thursday , 29 Feb 2024, 03:04 PM"
        ),
        (
            "to_char(timestamp '2024-02-29 15:04:05.678', 'FMDay, FMDDth FMMonth Y,YYY')",
            "Thursday, 29th February 2,024"
        ),
        (
            "to_char(timestamp '2024-02-21 15:04:05.678', 'DDth DDTH YYY YY Y CC Q WW IW IYYY IDDD DDD D ID J')",
            "21st 21ST 024 24 4 21 1 08 08 2024 052 052 4 3 2460362"
        ),
        (
            "to_char(timestamp '2024-02-29 15:04:05.678', 'RM rm FF1 FF3 FF6 US SSSS A.M. B.C. ad')",
            "II   ii   6 678 678000 678000 54245 P.M. A.D. ad"
        ),
        ("to_char(timestamp '2024-02-29 15:04:05.678', '\"at \\\"noon\\\"\" HH')", "at \"noon\" 03"),
        ("to_char(interval '15h 2m 12s', 'HH24:MI:SS')", "15:02:12"),
        ("to_char(timestamp 'infinity', 'YYYY')", nil),
        ("to_char(1234.5, '9,999.99')", " 1,234.50"),
        ("to_char(1234.5, 'FM9,999.00')", "1,234.50"),
        ("to_char(-1234.5, '9999.9')", "-1234.5"),
        ("to_char(0.5, '9.99')", "  .50"),
        ("to_char(0.5, '0.99')", " 0.50"),
        ("to_char(0.5, 'FM9.99')", ".5"),
        ("to_char(0, 'FM999.99')", "0."),
        ("to_char(12345, '999')", " ###"),
        ("to_char(485, '999')", " 485"),
        ("to_char(-485, '999')", "-485"),
        ("to_char(485, 'S999')", "+485"),
        ("to_char(-485, '999S')", "485-"),
        ("to_char(-485, '999MI')", "485-"),
        ("to_char(485, 'SG999')", "+485"),
        ("to_char(-485, '999PR')", "<485>"),
        ("to_char(485, '00000')", " 00485"),
        ("to_char(1485, '9,999')", " 1,485"),
        ("to_char(148.5, '999D999')", " 148.500"),
        ("to_char(3148.5, '9G999D999')", " 3,148.500"),
        ("to_char(482, '999th')", " 482nd"),
        ("to_char(485, 'FMRN')", "CDLXXXV"),
        ("to_char(5.2, 'FMRN')", "V"),
        ("to_char(0.0004859, '9.99EEEE')", " 4.86e-04"),
        ("to_char(485.8, '\"Pre:\"999\" Post:\" .999')", "Pre: 485 Post: .800"),
        ("to_char(1234.567::float8, '9999.99')", " 1234.57"),
        ("to_char(12, '99')", " 12"),
        ("to_char(1000000, 'FM9,999,999')", "1,000,000"),
        ("to_date('05 Dec 2000', 'DD Mon YYYY')", "2000-12-05"),
        ("to_date('2024-02-29', 'YYYY-MM-DD')", "2024-02-29"),
        ("to_timestamp('05 Dec 2000', 'DD Mon YYYY')", "2000-12-05 00:00:00+00"),
        ("to_timestamp(1284352323)", "2010-09-13 04:32:03+00"),
        ("to_timestamp('2024-02-29 03:04 PM', 'YYYY-MM-DD HH:MI AM')", "2024-02-29 15:04:00+00"),
        ("timestamp '2024-02-29 12:00' at time zone 'UTC'", "2024-02-29 12:00:00+00"),
        ("timestamptz '2024-02-29 12:00+00' at time zone 'Europe/Berlin'", "2024-02-29 13:00:00"),
        ("(date '2024-01-01', date '2024-02-01') overlaps (date '2024-01-15', date '2024-03-01')", "t"),
        ("timestamp '2024-02-29 12:00'::date", "2024-02-29"),
        ("timestamp '2024-02-29 12:00'::time", "12:00:00"),
        ("date '2024-02-29'::timestamp", "2024-02-29 00:00:00"),
        ("date 'infinity'::timestamp", "infinity"),
        ("date '2024-02-29' = timestamp '2024-02-29 00:00'", "t"),
        ("to_json(timestamptz '2024-02-29 12:00:00+00')", "\"2024-02-29T12:00:00+00:00\""),
        ("to_json(timestamp 'infinity')", "\"infinity\""),
        ("array[timestamp '2024-02-29 12:00']", "{\"2024-02-29 12:00:00\"}"),
    ]

    @Test func datesAndTimesAnswerAsPostgreSQLs() async throws { try await Self.expect(Self.moments) }

    /// What comes out of a query has the form of the column that it goes to.
    @Test func storedValuesHaveTheFormOfTheirColumn() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            let columns = "n numeric(10,1), v varchar(3), d date, j jsonb, c char(4), t timestamp(0), f real, a int[]"
            #expect(try client.query("create table s(\(columns), e timestamp(0) default now())").errors == [])
            let query = """
                select 26.55, 'ab', timestamp '2024-02-29 12:00', '{"b":1,"a":2}', 'x', '2024-01-01 10:00:00.7', 1.1, \
                '{1, 2}'
                """
            let insert = "insert into s(n, v, d, j, c, t, f, a) \(query) returning n, v, d, j, c, t, f, a"
            #expect(
                try client.query(insert).rows == [
                    [
                        "26.6", "ab", "2024-02-29", "{\"a\": 2, \"b\": 1}", "x   ", "2024-01-01 10:00:01", "1.1",
                        "{1,2}",
                    ]
                ])
            #expect(
                try client.query("select j = '{\"a\": 2, \"b\": 1.0}', c = 'x', f = 1.1, e = e::timestamp(0) from s")
                    .rows
                    == [["t", "t", "f", "t"]])
            for (value, code) in [("'{'", "22P02"), ("'{\"a\": 01}'", "22P02")] {
                #expect(try client.query("insert into s(j) values (\(value))").errors == [code])
            }
            #expect(try client.query("insert into s(a) values ('{1,a}')").errors == ["22P02"])
            #expect(
                try client.query("create table i(n numeric, f float8); insert into i values ('-infinity', 'infinity')")
                    .errors == [])
            #expect(try client.query("select n, f from i").rows == [["-Infinity", "Infinity"]])
            let records = """
                select r.a + 1, r.b, r.c from jsonb_to_recordset('[{"a": 1, "b": "x", "c": [1]}, {"a": 2}]') \
                as r(a int, b text, c jsonb)
                """
            #expect(try client.query(records).rows == [["2", "x", "[1]"], ["3", nil, nil]])
        }
    }
}
