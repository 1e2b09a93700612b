import PostgresAccess
import PostgresMessages
import Testing

@Suite struct StreamTests {
    private static func command(_ text: String) -> StreamCommand { StreamCommand(query: (Array(text.utf8) + [0])[...]) }

    @Test func theCommandsOfConsumersPass() {
        let known: [(String, StreamCommand)] = [
            ("IDENTIFY_SYSTEM", .harmless), ("SHOW wal_level", .harmless), ("SELECT pg_is_in_recovery()", .harmless),
            ("", .harmless), (#"CREATE_REPLICATION_SLOT "a_1" LOGICAL "pgoutput" (FAILOVER)"#, .create(slot: "a_1")),
            ("CREATE_REPLICATION_SLOT Feed TEMPORARY LOGICAL wal2json;", .create(slot: "feed")),
            (#" START_REPLICATION SLOT "feed" LOGICAL 0/0"#, .use(slot: "feed")),
            ("DROP_REPLICATION_SLOT pg_1_sync_2 WAIT", .drop(slot: "pg_1_sync_2")),
        ]
        for (text, command) in known { #expect(Self.command(text) == command, "\(text)") }
    }

    @Test(arguments: [
        "BASE_BACKUP", "\u{b}\n BASE_BACKUP(WAL)", "START_REPLICATION 0/0", "START_REPLICATION SLOT a 0/0",
        "START_REPLICATION SLOT a PHYSICAL 0/0", "TIMELINE_HISTORY 2", "UPLOAD_MANIFEST", "NEXT_VERSIONS_COMMAND",
        "CREATE_REPLICATION_SLOT a PHYSICAL", #"CREATE_REPLICATION_SLOT a LOGICAL "/tmp/pgoutput""#,
        #"CREATE_REPLICATION_SLOT a LOGICAL "pgoutput""x""#, "CREATE_REPLICATION_SLOT a LOGICAL pgoutput\u{e9}",
        #"CREATE_REPLICATION_SLOT a LOGICAL "pgoutput"#, "DROP_REPLICATION_SLOT KINTSUGI_node_1",
        #"CREATE_REPLICATION_SLOT "pg_walreceiver_7" LOGICAL pgoutput"#, "DROP_REPLICATION_SLOT",
    ])
    func allOthersAreRefused(text: String) {
        guard case .refused = Self.command(text) else {
            Issue.record("it passes as \(Self.command(text))")
            return
        }
    }

    @Test(arguments: ["", "BASE", "CREATE_REPLICATION_SLOT a LOGICAL pgoutput"])
    func aCommandThatHidesBehindBlanksIsRefused(visible: String) {
        let inspected = [UInt8](repeating: 0x20, count: 1000) + visible.utf8
        #expect(StreamCommand(query: inspected[...]) == .refused(reason: "the command is too long"))
    }

    @Test func aLostSlotIsRefusedUntilItsConsumerDropsIt() {
        var ledger = SlotLedger(promised: [], present: ["feed"])
        ledger.note(.create(slot: "feed"))
        ledger.note(.drop(slot: "feed"))
        var afterFailover = SlotLedger(promised: ledger.promised, present: [])
        #expect(afterFailover.replacement(for: .create(slot: "feed"))?.contains("was lost") == true)
        #expect(afterFailover.replacement(for: .use(slot: "feed"))?.contains("was lost") == true)
        afterFailover.note(.drop(slot: "feed"))
        #expect(afterFailover.replacement(for: .create(slot: "feed")) == nil)
    }

    @Test func slotsHaveALimit() {
        let ledger = SlotLedger(promised: Set((0..<SlotLedger.maxSlots).map { "s\($0)" }), present: ["s0"])
        #expect(ledger.replacement(for: .create(slot: "other"))?.contains("at most") == true)
        #expect(ledger.replacement(for: .create(slot: "s0")) == nil)
    }

    @Test func aRefusalGetsItsHintWhereverTheStreamIsCut() throws {
        let error = MessageEditor.message("E", Array("SERROR\0Mpermission denied to create role\0\0".utf8))
        for cut in error.indices {
            var hints = RefusalHints(allowsRoles: false)
            let passed = try hints.serverSent(Array(error[..<cut])) + hints.serverSent(Array(error[cut...]))
            #expect(String(decoding: passed, as: UTF8.self).hasSuffix("--allow-roles`.\0\0"))
        }
        var allowed = RefusalHints(allowsRoles: true)
        #expect(try allowed.serverSent(error) == error)
    }
}
