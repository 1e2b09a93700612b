package import AdminAPI
import Terminal

extension Overview {
    /// The screen of `kintsugi top`.
    package var text: String {
        let sections = [
            [self.summary.headline], self.answerLines, self.nodeLines + self.holderLines, self.spaceLines,
            self.loadLines, self.incidentLines,
        ]
        return sections.filter { !$0.isEmpty }.map { $0.joined(separator: "\n") }.joined(separator: "\n\n")
    }

    /// What `kintsugi status` prints below its table: all that is wrong, and what to do.
    package var advice: [String] {
        let problems = self.verdict.findings.map { finding in
            let evidence = finding.evidence.map { ": \($0)" } ?? ""
            return finding.problem.prefix(1).uppercased() + finding.problem.dropFirst() + evidence + "."
        }
        let steps = self.summary.steps.map { "To do: \($0.text)" }
        return self.holderLines + [self.zoneTolerance].compactMap { $0 } + problems + steps
    }

    private var holderLines: [String] {
        self.nodes.filter { $0.holds_address == true }.map { "Node \($0.id) holds the floating address." }
    }

    private var answerLines: [String] {
        let summary = self.summary
        var answers = [
            ("Clients", summary.clients), ("Lost", summary.lost), ("Repair", summary.repair),
            ("Action", summary.action),
        ]
        answers += summary.steps.dropFirst().map { ("", $0) }
        return Self.table(answers.map { name, answer in [name, answer.text] })
    }

    private var nodeLines: [String] {
        var rows: [[String?]] = [["node", "state", "leads", "sync p99", "disk free", "memory", "scrub", "corrupt"]]
        for (node, scrub) in zip(self.nodes, self.data) {
            let memory = node.resources.map { "\(size($0.memory_bytes)) of \(size($0.memory_limit_bytes))" }
            let sync = node.resources?.sync_p99_ms.map(duration)
            let disk = node.resources?.disk_free_bytes.map(size)
            rows.append([
                "\(node.id)", node.state.text, "\(node.leads.count)", sync, disk, memory, scrub.state.text,
                scrub.open?.description,
            ])
        }
        return Self.table(rows)
    }

    private var spaceLines: [String] {
        var rows: [[String?]] = [["space", "kind", "strategy", "leader", "size", "on disk", "tolerates"]]
        for space in self.spaces {
            let tolerates = space.failures_tolerated < 0 ? "unavailable" : counted(space.failures_tolerated, "failure")
            rows.append([
                space.name, space.kind.text, space.strategy.text, space.leader?.description, size(space.bytes),
                space.disk_bytes.map(size), tolerates,
            ])
        }
        return Self.table(rows)
    }

    private var loadLines: [String] {
        let bars = Array("▁▂▃▄▅▆▇█")
        func row(_ name: String, _ figure: KeyPath<NodeReport.Load, Double>) -> [String?] {
            let values = self.last_hour.map { max(0, $0[keyPath: figure]) }
            let top = max(values.max() ?? 0, 1)
            return [name, fixed(self.load[keyPath: figure], 1), String(values.map { bars[Int($0 / top * 7)] })]
        }
        return Self.table([
            ["", "now", "last hour"], row("requests/s", \.requests_per_second), row("errors/s", \.errors_per_second),
            row("p99 ms", \.p99_ms),
        ])
    }

    private var incidentLines: [String] {
        var rows: [[String?]] = [["incident", "detected", "node", "kind", "cause", "R", "D", "state"]]
        for entry in (self.incidents ?? []).suffix(5).reversed() {
            let recovery = entry.recovery_ms?.last.map(duration)
            let delay = entry.delay_ms.values.max().map(duration)
            rows.append([
                entry.id == 0 ? nil : "\(entry.id)", entry.detected,
                entry.blamed.map(\.description).joined(separator: ","), entry.kind, entry.cause, recovery, delay,
                entry.state,
            ])
        }
        return rows.count > 1 ? Self.table(rows) : []
    }

    fileprivate static func table(_ rows: [[String?]]) -> [String] {
        let cells = rows.map { row in row.map { $0 ?? "-" } }
        let widths = cells[0].indices.dropLast().map { column in cells.map { $0[column].count }.max()! + 2 }
        return cells.map { row in zip(row, widths + [0]).map { $0.padded(to: $1) }.joined() }
    }
}

extension Summary.Answer {
    fileprivate var text: String { "\(self.title). \(self.detail)\(self.command.map { " (\($0))" } ?? "")" }
}

extension AvailabilityInfo {
    /// For `kintsugi space show`, between empty lines.
    package var text: String {
        func row(_ name: String, _ period: Period) -> [String?] {
            func time(_ milliseconds: Double) -> String? { milliseconds > 0 ? duration(milliseconds) : nil }
            return [
                name, time(period.seconds_without_service * 1000), "\(period.refused_requests)",
                time(period.longest_wait_ms), time(period.seconds_unmeasured * 1000),
            ]
        }
        var lines = Overview.table([
            ["", "without service", "refused requests", "longest wait", "not measured"], row("last day", self.last_day),
            row("last 30 days", self.last_30_days),
        ])
        let failovers: [[String?]] = self.failovers.map {
            [$0.time, $0.group, $0.from?.description, $0.to?.description, $0.incident?.description, $0.loss]
        }
        if !failovers.isEmpty {
            lines += [""] + Overview.table([["failover", "group", "from", "to", "incident", "loss"]] + failovers)
        }
        return ([""] + lines + [""]).joined(separator: "\n")
    }
}
