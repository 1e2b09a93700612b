import Testing

@testable import RedisServer

/// What operators ask of a node: SLOWLOG, INFO commandstats and errorstats, LATENCY HISTOGRAM.
@Suite struct StatisticsTests {
    private static func words(_ text: String) -> [UInt8] { encode(text.split(separator: " ").map { Array($0.utf8) }) }

    /// Entries of both servers, without their times and the clients' ports.
    private static func entries(_ socket: ClientSocket) throws -> [[String]] {
        try Reply(socket.replies(to: Self.words("SLOWLOG GET -1"), count: 1)[0]).elements.map { entry in
            let fields = entry.elements
            return fields[3].elements.map { String(decoding: $0.bytes, as: UTF8.self) }
                + [
                    String(decoding: fields[4].bytes.prefix(10), as: UTF8.self),
                    String(decoding: fields[5].bytes, as: UTF8.self),
                ]
        }
    }

    @Test(arguments: [false, true])
    func slowCommandsAreKeptWithWhoSentThem(isDeferred: Bool) throws {
        let reference = try ReferenceServer()
        let server = try TestServer(isDeferred: isDeferred)
        defer { try? server.stop() }
        let sockets = (try reference.connect(), try server.connect())
        let many = (1...40).map(String.init).joined(separator: " ")
        for command in [
            "CLIENT SETNAME one", "CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 5", "SLOWLOG RESET",
            "SET a \(String(repeating: "x", count: 200))", "GET a", "RPUSH l \(many)",
            "CONFIG SET slowlog-log-slower-than -1",
            "GET a", "CONFIG SET slowlog-max-len -1", "CONFIG SET slowlog-log-slower-than x",
            "CONFIG GET slowlog-max-len",
            "CONFIG GET slowlog-log-slower-than",
        ] {
            let expected = try sockets.0.replies(to: Self.words(command), count: 1)
            #expect(try sockets.1.replies(to: Self.words(command), count: 1) == expected, "\(command)")
        }
        // What goes through the log is known by its name, not as it was spelt.
        let (expected, found) = (try Self.entries(sockets.0), try Self.entries(sockets.1))
        #expect(found.map { [$0[0].uppercased()] + $0.dropFirst() } == expected && found.count == 4)
        _ = try sockets.1.ask("CONFIG", "SET", "slowlog-max-len", "1")
        #expect(try sockets.1.ask("SLOWLOG", "LEN") == ":1\r\n")
        #expect(try sockets.1.ask("SLOWLOG", "RESET") == "+OK\r\n")
        #expect(try sockets.1.ask("SLOWLOG", "LEN") == ":0\r\n")
    }

    /// The same counts as in Redis: of calls, of those refused before they ran, of those that failed.
    @Test func commandsAndErrorsAreCounted() throws {
        let reference = try ReferenceServer()
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        let sockets = [try reference.connect(), try server.connect()]
        func lines(_ socket: ClientSocket, _ section: String) throws -> [String] {
            try socket.ask("INFO", section).split(separator: "\r\n").filter { $0.contains("stat_") }.map { line in
                line.split(separator: ",").filter { !$0.hasPrefix("usec") }.joined(separator: ",")
            }.filter { !$0.contains("_info") }.sorted()
        }
        var counts: [[[String]]] = []
        for socket in sockets {
            _ = try socket.ask("CONFIG", "RESETSTAT")
            for command in [
                "SET a 1", "SET a 2", "SET a", "GET a", "LPUSH a 1", "PING", "NOSUCH", "MULTI", "INCR a", "LPUSH a 1",
                "EXEC",
                "XGROUP CREATE s g 0 MKSTREAM", "XGROUP CREATE s g 0", "OBJECT ENCODING a",
                "EVAL return{err='MINE'} 0", "EVAL return(redis.call('get','a')) 0",
            ] { _ = try socket.replies(to: Self.words(command), count: 1) }
            counts.append([try lines(socket, "commandstats"), try lines(socket, "errorstats")])
        }
        #expect(counts[1][0] == counts[0][0])
        #expect(counts[1][1] == counts[0][1])
        let histogram = try Reply(sockets[1].replies(to: Self.words("LATENCY HISTOGRAM set"), count: 1)[0]).elements
        #expect(histogram.count == 2 && histogram[0].bytes == Array("set".utf8))
        #expect(histogram[1].elements[1] == .integer(2))
        #expect(try !sockets[1].ask("INFO").contains("cmdstat_"))
    }

    private static func fields(_ socket: ClientSocket) throws -> [String: String] {
        let lines = try socket.ask("INFO", "everything").split(separator: "\r\n").dropFirst()
        return Dictionary(
            lines.compactMap { line in
                line.firstIndex(of: ":").map { (String(line[..<$0]), String(line[line.index(after: $0)...])) }
            }, uniquingKeysWith: { $1 })
    }

    /// What Redis's exporter reads, and its dashboards show: the same numbers, where they can be the same.
    @Test func theExporterFindsWhatItReads() throws {
        let reference = try ReferenceServer(["--maxclients", "4"])
        let server = try TestServer(maxClients: 4, isDeferred: true)
        defer { try? server.stop() }
        var found: [[String: String]] = []
        for port in [reference.port, server.port] {
            let first = try ClientSocket(port: port)
            _ = try first.ask("CONFIG", "RESETSTAT")
            let others = try (0..<3).map { _ in try ClientSocket(port: port) }
            #expect(try others[2].ask("PING") == "+PONG\r\n")
            #expect(try ClientSocket(port: port).ask("PING").hasPrefix("-ERR max number of clients"))
            for command in [
                "SET a 1", "GET a", "GET b", "MGET a b c", "HSET h f 1", "HGET h f", "HGET i f", "EXISTS a a b",
                "TTL b",
                "STRLEN a", "PSETEX t 1 x",
            ] { _ = try first.replies(to: Self.words(command), count: 1) }
            _ = try others[0].replies(to: Self.words("SUBSCRIBE one two"), count: 2)
            _ = try others[0].replies(to: Self.words("PSUBSCRIBE *"), count: 1)
            var fields = try Self.fields(first)
            while fields["expired_keys"] == "0" { fields = try Self.fields(first) }
            found.append(fields)
        }
        let (theirs, ours) = (found[0], found[1])
        #expect(ours["redis_version"] == "7.4.0")
        for field in [
            "redis_mode", "os", "arch_bits", "connected_clients", "maxclients", "blocked_clients",
            "total_system_memory", "total_system_memory_human", "maxmemory_policy", "loading", "aof_last_write_status",
            "total_connections_received", "rejected_connections", "expired_keys", "evicted_keys", "keyspace_hits",
            "keyspace_misses", "pubsub_channels", "pubsub_patterns", "pubsubshard_channels", "role", "connected_slaves",
            "cluster_enabled", "db0",
        ] { #expect(ours[field] == theirs[field], "\(field)") }
        for field in [
            "process_id", "uptime_in_seconds", "used_memory", "used_memory_rss", "used_memory_peak", "maxmemory",
            "mem_fragmentation_ratio", "rdb_last_save_time", "rdb_changes_since_last_save", "instantaneous_ops_per_sec",
            "total_commands_processed", "total_net_input_bytes", "total_net_output_bytes", "master_repl_offset",
            "used_cpu_sys", "used_cpu_user", "used_cpu_sys_children", "used_cpu_user_children",
            "latency_percentiles_usec_get",
        ] { #expect(theirs[field] != nil && ours[field] != nil, "\(field)") }
        #expect(ours["latency_percentiles_usec_get"]!.hasPrefix("p50="))
        #expect(Int(ours["total_net_input_bytes"]!)! > 300 && Int(ours["total_net_output_bytes"]!)! > 100)
    }

    @Test func keysHaveRedisFlags() throws {
        let reference = try ReferenceServer()
        let server = try TestServer()
        defer { try? server.stop() }
        let (theirs, ours) = (try reference.connect(), try server.connect())
        for command in [
            "MSET a 1 b 2", "LMOVE a b LEFT RIGHT", "EVAL x 2 a b", "EVAL x 0", "SORT a STORE b",
            "SORT a BY store GET x STORE b STORE c", "SORT a", "GEORADIUS g 1 1 1 km STORE d", "ZUNIONSTORE d 2 a b",
            "SET a 1",
            "SET a 1 GET", "BITFIELD a GET u8 0", "BITFIELD a SET u8 0 1", "XREAD STREAMS a b 0 0",
            "XREADGROUP GROUP g c STREAMS a >",
            "DEL a b c", "BLPOP a b 0", "OBJECT ENCODING a", "GET", "PING", "NOSUCH", "ZINTER 2 a b", "RENAME a b",
            "GETEX a",
            "BITOP AND d a b", "XGROUP CREATE s g 0",
        ] {
            let request = Self.words("COMMAND GETKEYSANDFLAGS " + command)
            let expected = try theirs.replies(to: request, count: 1)[0]
            let found = try ours.replies(to: request, count: 1)[0]
            #expect(found == expected, "\(command): \(String(decoding: found, as: UTF8.self))")
        }
    }
}
