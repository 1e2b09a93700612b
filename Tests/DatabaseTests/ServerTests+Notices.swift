import Testing

/// LISTEN and NOTIFY.
extension ServerTests {
    @Test func whoListensHearsWhatIsCommitted() async throws {
        try await Self.withServer(nodes: 2) { _, ports in
            let (listener, speaker) = (try Self.connect(ports[0]), try Self.connect(ports[1]))
            #expect(try listener.query("listen jobs; listen \"Other\"").tags == ["LISTEN", "LISTEN"])
            _ = try speaker.query("begin; notify jobs, 'never'; rollback")
            _ = try speaker.query("begin; notify jobs, '1'; notify jobs, '1'; select pg_notify('Other', '2')")
            // Nothing is said before the commit: the next words are the answer to a query.
            #expect(try listener.query("select 1").notices == [])
            _ = try speaker.query("commit; notify nobody")
            // While the client says nothing.
            #expect(try listener.notice() == ["jobs", "1"])
            #expect(try listener.notice() == ["Other", "2"])
            // Nor within its own transaction.
            _ = try listener.query("begin")
            _ = try speaker.query("notify jobs, '3'")
            #expect(try listener.query("select 1").notices == [])
            #expect(try listener.query("commit").notices == [["jobs", "3"]])
            #expect(try listener.query("notify jobs, 'own'").notices == [["jobs", "own"]])
            _ = try listener.query("unlisten *; notify jobs")
            #expect(try listener.query("select 1").notices == [])
        }
    }

    @Test(arguments: [
        "begin; unlisten *; listen b; rollback", "begin; savepoint s; unlisten a; listen b; rollback to s; commit",
        "unlisten a; listen b; select 1 / 0",
    ])
    func aRollbackRestoresTheChannels(_ text: String) async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("listen a")
            _ = try client.query(text)
            let heard = try client.query("notify b; notify a, '\u{e9}'; notify a, 'e\u{301}'").notices
            #expect(heard == [["a", "\u{e9}"], ["a", "e\u{301}"]])
        }
    }
}
