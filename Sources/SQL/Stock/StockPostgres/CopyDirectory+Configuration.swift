import Platform
import PostgresFailover
import SQLText

extension CopyDirectory {
    /// `--set` overrides these.
    private static let defaults = [
        "max_connections": "200", "jit": "off", "client_connection_check_interval": "2s",
        "max_standby_streaming_delay": "1s", "timezone": "UTC",
        "log_timezone": "UTC", "default_text_search_config": "pg_catalog.english",
    ]

    /// There is no `synchronous_standby_names`: the `CommitGate` waits for the standbys, and a client cannot cancel that.
    private static let fixed = [
        "data_directory": "\(ChildProcess.home)/data", "hba_file": "\(ChildProcess.home)/pg_hba.conf",
        "listen_addresses": "", "unix_socket_directories": "\(ChildProcess.home)/run", "port": "\(Self.serverPort)",
        "restart_after_crash": "off", "superuser_reserved_connections": "10", "max_wal_senders": "32",
        "max_logical_replication_workers": "0",
        "wal_receiver_status_interval": "1s", "wal_receiver_timeout": "15s", "wal_sender_timeout": "15s",
        // The primary keeps the WAL of a standby for as long as that is connected.
        "wal_receiver_create_temp_slot": "on", "max_replication_slots": "32",
        // A client's query delays the replay of a standby without a primary, and so a failover, by no more than this.
        "max_standby_archive_delay": "1s",
    ]

    /// The files lie outside `data`, so neither a clone nor a rewind brings another node's.
    func configure(_ settings: [String: String], primary: Uplink?) throws {
        var all = Self.defaults.merging(settings) { $1 }.merging(Self.fixed) { $1 }
        // The node reads the log of a standby that takes no connection.
        if ["fatal", "panic"].contains(all["log_min_messages"]?.lowercased()) { all["log_min_messages"] = "log" }
        all["primary_conninfo"] = primary?.connectionString ?? ""
        let lines = all.sorted { $0.key < $1.key }.map { name, value in
            let escaped = value.utf8.flatMap { $0 == UInt8(ascii: "\\") ? [$0, $0] : [$0] }
            return "\(name) = \(literal(String(decoding: escaped, as: UTF8.self)))\n"
        }
        let notice = "# Written by Kintsugi. Change settings with `kintsugi space alter --set`.\n"
        try self.write(notice + lines.joined(), to: "postgresql.conf", durably: false)
    }

    /// While the directory is locked, so no process owns the lock files.
    ///
    /// - Parameter keepsSlots: a server without logical decoding does not start with a logical slot.
    func prepareStandby(keepsSlots: Bool) throws {
        if !keepsSlots {
            for slot in Files.list(self.data + "/pg_replslot") { self.remove("data/pg_replslot/" + slot) }
        }
        for name in ["data/postmaster.pid", "data/promote"] { self.remove(name) }
        try self.write("", to: "data/postgresql.auto.conf", durably: false)
        try self.makeEmpty("run")
        try self.write("local all all trust\nlocal replication all trust\n", to: "pg_hba.conf", durably: false)
        try self.write("", to: "data/standby.signal", durably: false)
    }
}
