package import AdminAPI
import ByteText

/// One `--set name=value`. Only settings that are known to leave recovery alone are accepted.
package struct PostgresSetting: Sendable {
    /// A longer value is refused. With `Specification.maxSettings`, this bounds the settings in the replicated record.
    package static let maxValueBytes = 1024

    package let name: String
    /// Nil restores the default.
    package let value: String?

    package init(_ text: String) throws(AdminError) {
        guard let (given, value) = text.cut(at: "="), case let name = given.lowercased(), Self.isName(name),
            !name.contains("-"), name.fields(".", keepingEmpty: true).allSatisfy({ $0.utf8.first?.isLetter == true }),
            name.fields(".").count <= 2
        else { throw .refused("--set takes name=value, or name= for the default") }
        // A name with a dot belongs to an extension, or to `SessionPolicy`.
        guard name.contains(".") || Self.allowed.contains(where: name.hasPrefix) else {
            throw .refused(
                "'\(name)' cannot be set: recovery depends on it, or it is unknown. See docs/postgres.md#settings")
        }
        // The value goes into a configuration file, where a line break would begin another setting.
        guard !value.hasControlCharacters, value.utf8.count <= Self.maxValueBytes else {
            throw .refused("the value of '\(name)' must be one line of at most \(Self.maxValueBytes) bytes")
        }
        // A path could make the server load any file on the node as code.
        guard name != "shared_preload_libraries" || value.fields(",").map(\.trimmed).allSatisfy(Self.isName) else {
            throw .refused("shared_preload_libraries takes the names of installed libraries, without paths")
        }
        // PostgreSQL accepts a smaller WAL size at a reload, but would then fail at its next start.
        let isWALSize = ["max_wal_size", "min_wal_size"].contains(name) && !value.isEmpty
        guard !isWALSize || DiskBudget.megabytes(value) ?? 0 >= DiskBudget.leastWALMegabytes else {
            throw .refused("\(name) takes a size of at least \(DiskBudget.leastWALMegabytes)MB")
        }
        if !value.isEmpty { try SessionPolicy.check(name, value) }
        self.name = name
        self.value = value.isEmpty ? nil : value
    }

    /// Whether the setting must never be lowered. A standby cannot replay the WAL of a primary that had a greater
    /// value, and every copy starts as a standby.
    package var mayOnlyRise: Bool {
        ["max_connections", "max_worker_processes", "max_prepared_transactions", "max_locks_per_transaction"]
            .contains(self.name)
    }

    static func isName(_ name: String) -> Bool {
        (1...63).contains(name.utf8.count)
            && name.utf8.allSatisfy { $0.isLetter || $0.isDigit || "._-".utf8.contains($0) }
    }

    /// The settings that may be set, as whole names or as prefixes.
    private static let allowed = """
        autovacuum bgwriter_ bytea_output checkpoint_ client_connection_check_interval client_min_messages commit_ \
        compute_query_id constraint_exclusion cpu_ cursor_tuple_fraction datestyle deadlock_timeout \
        default_statistics_target default_text_search_config default_toast_compression default_transaction_ \
        effective_ enable_ extra_float_digits from_collapse_limit geqo gin_ hash_mem_multiplier huge_page idle_ \
        hot_standby_feedback max_standby_streaming_delay \
        intervalstyle io_ jit join_collapse_limit lc_monetary lc_numeric lc_time lock_timeout log_autovacuum_ \
        log_checkpoints log_connections log_disconnections log_duration log_error_verbosity log_line_prefix \
        log_lock_failures log_lock_waits log_min_ log_parameter_ log_statement log_temp_files log_timezone \
        logical_decoding_work_mem maintenance_ max_connections max_files_per_process max_locks_per_transaction \
        max_notify_queue_pages max_parallel_ max_pred_locks_ max_prepared_transactions max_slot_wal_keep_size \
        max_wal_size max_worker_processes min_dynamic_shared_memory min_parallel_ min_wal_size multixact_ \
        notify_buffers parallel_ plan_cache_mode random_page_cost recursive_worktable_factor search_path \
        seq_page_cost serializable_buffers shared_buffers shared_preload_libraries statement_timeout \
        subtransaction_buffers temp_buffers temp_file_limit timezone track_activity_query_size \
        track_commit_timestamp track_cost_delay_timing track_functions track_io_timing track_wal_io_timing \
        transaction_buffers transaction_timeout vacuum_ wal_buffers wal_compression wal_keep_size work_mem
        """.fields(" ")
}
