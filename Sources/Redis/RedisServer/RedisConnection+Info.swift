import AdminAPI
import Cache
import Glibc
import NIOCore
import Replication

/// INFO. Fields have Redis's names where they mean the same here, so that its exporters and dashboards find them; what has no
/// meaning here is not there.
extension RedisConnection {
    func info(_ arguments: RedisArguments) {
        guard let node = self.describeNode() else { return }
        let wanted = (1..<arguments.count).map { arguments.text($0).lowercased() }
        let isAll = wanted.contains { ["all", "everything"].contains($0) }
        let isDefault = isAll || wanted.isEmpty || wanted.contains("default")
        var text = ""
        func section(_ name: String, _ lines: @autoclosure () -> [String], always: Bool = true) {
            guard always && isDefault || isAll || wanted.contains(name.lowercased()) else { return }
            if !text.isEmpty { text += "\r\n" }
            text += "# \(name)\r\n" + lines().map { $0 + "\r\n" }.joined()
        }
        section("Server", self.serverLines(node))
        section(
            "Clients",
            [
                "connected_clients:\(self.server.connections.count)", "maxclients:\(self.server.options.maxClients)",
                "blocked_clients:\(self.server.waitingCount)",
                "tracking_clients:\(self.server.connections.values.count { $0.state.tracking != nil })",
                "total_blocking_keys:\(self.server.countAwaitedKeys { _ in true })",
                "total_blocking_keys_on_nokey:\(self.server.countAwaitedKeys { $0.isOfGroup })",
            ])
        section("Memory", self.memoryLines(node))
        // Each write is on the disks of a majority before it is acknowledged: nothing waits for a save.
        section(
            "Persistence",
            [
                "loading:0", "rdb_changes_since_last_save:0", "rdb_last_save_time:\(Glibc.time(nil))", "aof_enabled:1",
                "aof_last_write_status:\(node.isDiskWell ? "ok" : "err")",
            ])
        section("Stats", self.statisticsLines)
        section("Replication", Self.replicationLines(node))
        section(
            "Kintsugi",
            [
                "cluster:\(node.cluster)", "node:\(node.node)", "run:\(node.run)", "term:\(node.term)",
                "commit_index:\(node.commitIndex)", "applied_index:\(node.appliedIndex)",
                "leader:\(self.server.discovery.source?.topology(of: .default).availableLeader?.rawValue ?? 0)",
            ])
        section("Scrub", node.scrub)
        section("Events", node.events, always: false)
        section("CPU", Self.processorLines)
        section("Commandstats", self.commandLines, always: false)
        section("Latencystats", self.latencyLines, always: false)
        section("Errorstats", self.errorLines)
        section("Cluster", ["cluster_enabled:\(self.port == .cluster ? 1 : 0)"])
        section("Spaces", self.spaceLines)
        section("Keyspace", self.keyspaceLines(node))
        self.answer { $0.verbatim(Array(text.utf8)) }
    }

    private var spaceLines: [String] {
        (self.server.backend?.describeSpaces() ?? []).map { space, _ in
            "space_\(space.name):kind=\(space.kind),strategy=\(space.strategy),leader=\(space.leader ?? 0),"
                + "copies=\(space.copies),survives=\(space.survives),bytes=\(space.bytes)"
        }
    }

    /// The databases of `default`, then the other caches, by the numbers that select them.
    private func keyspaceLines(_ node: RedisNodeDescription) -> [String] {
        var databases = node.databases
        for (space, expiring) in self.server.backend?.describeSpaces() ?? [] {
            guard let number = space.number, !Self.databases.contains(Int64(number)) else { continue }
            databases.append((number, space.keys ?? 0, expiring))
        }
        return databases.filter { $0.keys > 0 }.map {
            "db\($0.database):keys=\($0.keys),expires=\($0.expiring),avg_ttl=0"
        }
    }

    private func serverLines(_ node: RedisNodeDescription) -> [String] {
        let uptime = (NIODeadline.now() - self.server.startedAt).nanoseconds / 1_000_000_000
        var system = utsname()
        uname(&system)
        func text(_ field: some Any) -> String {
            withUnsafeBytes(of: field) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
        }
        return [
            "redis_version:\(Self.redisVersion)", "redis_mode:\(self.port.mode)",
            "os:\(text(system.sysname)) \(text(system.release)) \(text(system.machine))", "server_name:kintsugi",
            "arch_bits:64", "process_id:\(getpid())", "run_id:\(node.incarnation)\(node.run)",
            "tcp_port:\(self.context?.localAddress?.port ?? self.server.port)", "uptime_in_seconds:\(uptime)",
            "uptime_in_days:\(uptime / 86400)",
        ]
    }

    private func memoryLines(_ node: RedisNodeDescription) -> [String] {
        let resident = Self.residentMemory
        let system = sysconf(Int32(_SC_PHYS_PAGES)) * Int(getpagesize())
        let space = self.server.backend?.memory(of: self.space)
        let (own, quota) = (space?.use.used ?? 0, space?.use.quota)
        // Monitors divide `used_memory` by `maxmemory`, so both are the space's or both are the node's.
        let sizes = [
            ("used_memory", quota == nil ? node.usedMemory : own), ("used_memory_rss", resident),
            ("used_memory_peak", node.peakMemory),
            ("total_system_memory", system), ("maxmemory", quota ?? node.maxMemory), ("space_used_memory", own),
            ("space_reserved_memory", space?.reserved ?? 0),
        ]
        let ratio = Double(resident) / Double(max(1, node.usedMemory))
        return sizes.flatMap { ["\($0.0):\($0.1)", "\($0.0)_human:\(Self.readable($0.1))"] } + [
            "number_of_cached_scripts:\(node.scripts)",
            "maxmemory_policy:\((space?.use.policy ?? .noEviction).rawValue)",
            "mem_fragmentation_ratio:\(Self.decimals(ratio, 2))",
            "mem_fragmentation_bytes:\(resident - node.usedMemory)", "mem_clients_normal:\(self.server.clientBytes)",
        ]
    }

    private var statisticsLines: [String] {
        let (traffic, statistics) = (self.server.traffic, self.server.statistics)
        let channels = self.server.spaces.values.flatMap(\.subscribers.wanted.keys)
        let prefixes = Set(self.server.connections.values.flatMap { $0.state.tracking?.prefixes ?? [] })
        return [
            "total_connections_received:\(traffic.connections)", "total_commands_processed:\(traffic.total.commands)",
            "instantaneous_ops_per_sec:\(traffic.perSecond.commands)",
            "total_net_input_bytes:\(traffic.total.inputBytes)", "total_net_output_bytes:\(traffic.total.outputBytes)",
            "instantaneous_input_kbps:\(Self.decimals(Double(traffic.perSecond.inputBytes) / 1024, 2))",
            "instantaneous_output_kbps:\(Self.decimals(Double(traffic.perSecond.outputBytes) / 1024, 2))",
            "rejected_connections:\(traffic.refused)", "expired_keys:\(statistics.expired)",
            "evicted_keys:\(statistics.evicted)",
            "keyspace_hits:\(statistics.hits)", "keyspace_misses:\(statistics.misses)",
            "pubsub_channels:\(channels.count { $0.kind == .channel })",
            "pubsub_patterns:\(channels.count { $0.kind == .pattern })",
            "pubsubshard_channels:\(channels.count { $0.kind == .shard })",
            "tracking_total_keys:\(self.server.trackers.keyCount)",
            "tracking_total_items:\(self.server.trackers.itemCount)", "tracking_total_prefixes:\(prefixes.count)",
            "total_error_replies:\(statistics.errors.values.reduce(0, +))",
        ]
    }

    private static func replicationLines(_ node: RedisNodeDescription) -> [String] {
        var lines = ["role:\(node.isLeader ? "master" : "slave")"]
        let peers = node.isLeader ? node.peers.filter(\.isUp) : []
        if !node.isLeader {
            // Who is up was heard within a fraction of a second.
            let isHeard = node.peers.contains { $0.isUp && $0.host == node.leaderHost && $0.port == node.leaderPort }
            lines += [
                "master_host:\(node.leaderHost)", "master_port:\(node.leaderPort)",
                "master_link_status:\(isHeard ? "up" : "down")", "master_last_io_seconds_ago:\(isHeard ? 0 : -1)",
                "slave_repl_offset:\(node.appliedIndex)", "slave_read_only:0",
            ]
        }
        lines.append("connected_slaves:\(peers.count)")
        for (at, peer) in peers.enumerated() {
            lines.append("slave\(at):ip=\(peer.host),port=\(peer.port),state=online,offset=\(peer.matchIndex),lag=0")
        }
        return lines + ["master_replid:\(node.cluster)", "master_repl_offset:\(node.appliedIndex)"]
    }

    private static var processorLines: [String] {
        var (own, children) = (rusage(), rusage())
        getrusage(RUSAGE_SELF.rawValue, &own)
        getrusage(RUSAGE_CHILDREN.rawValue, &children)
        func seconds(_ time: timeval) -> String { "\(time.tv_sec).\("\(1_000_000 + time.tv_usec)".dropFirst())" }
        return [
            "used_cpu_sys:\(seconds(own.ru_stime))", "used_cpu_user:\(seconds(own.ru_utime))",
            "used_cpu_sys_children:\(seconds(children.ru_stime))",
            "used_cpu_user_children:\(seconds(children.ru_utime))",
        ]
    }

    // MARK: Numbers

    /// As Redis writes them: `1.50M`.
    private static func readable(_ bytes: Int) -> String {
        let units = ["B", "K", "M", "G", "T", "P"]
        var (value, unit) = (Double(bytes), 0)
        while value >= 1024, unit + 1 < units.count { (value, unit) = (value / 1024, unit + 1) }
        return (unit == 0 ? "\(bytes)" : self.decimals(value, 2)) + units[unit]
    }

    /// Not below zero.
    static func decimals(_ value: Double, _ count: Int) -> String {
        let unit = (0..<count).reduce(1) { power, _ in power * 10 }
        let whole = Int((value * Double(unit)).rounded())
        return "\(whole / unit).\("\(unit + whole % unit)".dropFirst())"
    }

    /// Bytes of this process that are in memory; 0 where the system does not say.
    private static var residentMemory: Int {
        guard let file = fopen("/proc/self/statm", "r") else { return 0 }
        defer { fclose(file) }
        var line = [CChar](repeating: 0, count: 128)
        guard fgets(&line, Int32(line.count), file) != nil else { return 0 }
        let words = line.prefix { $0 != 0 }.split(separator: 0x20)
        guard words.count > 1, let pages = Int(String(decoding: words[1].map { UInt8(bitPattern: $0) }, as: UTF8.self))
        else {
            return 0
        }
        return pages * Int(getpagesize())
    }
}
