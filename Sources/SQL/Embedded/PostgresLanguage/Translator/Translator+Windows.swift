import CPgQuery

/// OVER and WINDOW. A named window is written out wherever it is used.
extension Translator {
    func defineWindows(_ nodes: [Node]) throws {
        self.windows = [:]
        for var window in nodes.map(\.window) {
            let name = text(window.name)
            window.name = nil
            self.windows[name] = try self.resolved(window)
        }
    }

    /// With what it takes from the window that it names.
    private func resolved(_ window: PgQuery__WindowDef) throws -> PgQuery__WindowDef {
        let isNameAlone = !text(window.name).isEmpty
        let name = text(isNameAlone ? window.name : window.refname)
        guard !name.isEmpty else { return window }
        guard let base = self.windows[name] else { throw LanguageError("42704", "window \"\(name)\" does not exist") }
        guard !isNameAlone else { return base }
        guard window.n_partition_clause == 0, window.n_order_clause == 0 || base.n_order_clause == 0,
            base.frame_options & 0x1 == 0
        else {
            throw LanguageError("42P20", "cannot override a clause of window \"\(name)\"")
        }
        var result = window
        result.refname = nil
        result.partition_clause = base.partition_clause
        result.n_partition_clause = base.n_partition_clause
        if window.n_order_clause == 0 {
            result.order_clause = base.order_clause
            result.n_order_clause = base.n_order_clause
        }
        return result
    }

    /// - Parameter isRecomputed: each frame is summed anew. Subtracting the rows that leave it would keep their rounding errors.
    func window(_ definition: PgQuery__WindowDef, isRecomputed: Bool) throws -> String {
        let window = try self.resolved(definition)
        var parts: [String] = []
        let partition = try list(window.partition_clause, window.n_partition_clause).map {
            Self.sorting(try self.expression($0))
        }
        if !partition.isEmpty { parts.append("PARTITION BY " + partition.joined(separator: ", ")) }
        let scale = try self.rangeScale(window)
        let order = try self.order(
            list(window.order_clause, window.n_order_clause), form: { scale > 0 ? "round(\($0) * 1e\(scale))" : $0 })
        if !order.isEmpty { parts.append(order) }
        if let frame = try self.frame(window, scale: scale, isRecomputed: isRecomputed) { parts.append(frame) }
        return "(\(parts.joined(separator: " ")))"
    }

    /// `RANGE 1 PRECEDING` adds to the sort key, which SQLite can do for its own numbers only.
    /// - Returns: the digits by which key and offsets are shifted, so that decimal fractions add up exactly.
    private func rangeScale(_ window: PgQuery__WindowDef) throws -> Int {
        guard window.frame_options & 0x2 != 0, window.start_offset != nil || window.end_offset != nil,
            let key = list(window.order_clause, window.n_order_clause).first,
            let type = try self.expression(key.sortKey.node).type
        else { return 0 }
        guard type.isNumber, !type.isLong else {
            throw LanguageError.unsupported("RANGE with an offset over a value of type \(type.description)")
        }
        return type.scale ?? 0
    }

    /// The bits are those of PostgreSQL's `FRAMEOPTION_…`.
    private func frame(_ window: PgQuery__WindowDef, scale: Int, isRecomputed: Bool) throws -> String? {
        let options = Int(window.frame_options)
        guard options & 0x1 != 0 else { return nil }
        let unit = options & 0x2 != 0 ? "RANGE" : options & 0x4 != 0 ? "ROWS" : "GROUPS"
        func bound(_ preceding: Int, _ following: Int, _ current: Int, _ offsetPreceding: Int, _ offset: Node?) throws
            -> String
        {
            if options & preceding != 0 { return "UNBOUNDED PRECEDING" }
            if options & following != 0 { return "UNBOUNDED FOLLOWING" }
            guard options & current == 0, let offset else { return "CURRENT ROW" }
            let value = try self.withoutOverflowChecks { try self.expression(offset).sql }
            // The addend makes up for a product that falls just short of a whole number.
            let shifted = scale > 0 ? "CAST(\(value) * 1e\(scale) + 1e-6 AS INTEGER)" : value
            return "\(shifted) \(options & offsetPreceding != 0 ? "PRECEDING" : "FOLLOWING")"
        }
        let start = try bound(0x20, 0x80, 0x200, 0x800, window.start_offset)
        let end = try bound(0x40, 0x100, 0x400, 0x1000, window.end_offset)
        // With any EXCLUDE clause SQLite reads the whole frame for each row.
        let exclusion =
            options & 0x8000 != 0
            ? " EXCLUDE CURRENT ROW"
            : options & 0x10000 != 0
                ? " EXCLUDE GROUP"
                : options & 0x20000 != 0
                    ? " EXCLUDE TIES" : isRecomputed && options & 0x20 == 0 ? " EXCLUDE NO OTHERS" : ""
        return "\(unit) BETWEEN \(start) AND \(end)\(exclusion)"
    }
}
