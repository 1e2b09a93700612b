package import Replication

extension DiagnosedFault {
    /// What a change of leader cost.
    struct Loss {
        /// Nil while it is not known.
        var writes: UInt64?
        var max: UInt64 = 0
        /// Of the item that has them.
        var quarantine: UInt64?
        var wal: WALLoss?

        /// Neither the number nor a bound will ever be known.
        var isUnknown = false
        /// The space was dropped, and with it the record of its kind and of what its former primaries had yet to report.
        var isForgotten = false

        static var none: Loss { Loss(writes: 0) }
        static var forgotten: Loss { Loss(max: Self.unknown.max, isForgotten: true) }
        /// Programs that read only the bound must not take it for a small loss.
        static var unknown: Loss { Loss(max: UInt64(UInt32.max), isUnknown: true) }
    }

    /// - Parameters:
    ///   - name: of a group.
    ///   - loss: of a group's change of leader.
    func json(name: (GroupID) -> String, loss: (Incident.GroupChange) -> Loss) -> String {
        let authority = self.timing.authority
        let (repair, closed, changes, samples) = (self.repair, self.closed, self.timing.changes, self.timing.samples)
        let detected = authority.detected.nanoseconds
        let occurredAfter = WallTime(nanoseconds: detected - min(authority.window, detected))
        func at(_ duration: Nanoseconds?) -> String {
            duration.map { "\"\(timestamp(WallTime(nanoseconds: detected &+ $0)))\"" } ?? "null"
        }
        let delays = self.delays.sorted { $0.key < $1.key }.map { "\"\($0.key)\":\(milliseconds($0.value))" }
        let peer = self.links.count == 1 ? self.nodes.first { $0 != self.timing.node } : nil
        func list(_ nodes: [NodeID]) -> String { "[\(nodes.map { "\($0)" }.joined(separator: ","))]" }
        let rates = zip(["1s", "5s", "30s", "close"], samples).map { name, sample in
            "\"\(name)\":" + (sample.map { ratio($0.serving, $0.all) } ?? "null")
        }
        let groups = changes.map { change in
            let loss = loss(change)
            let unknown = loss.isUnknown ? ",\"loss_unknown\":true" : ""
            let dropped = loss.isForgotten ? ",\"space_dropped\":true" : ""
            return """
                {"group":"\(name(change.group))","from":\(change.from),"to":\(change.to),"era":\(change.term.era),\
                "term":\(change.term.numberInEra),"writes_lost":\(loss.writes.map { "\($0)" } ?? "null"),\
                "writes_lost_max":\(loss.max)\(loss.walJSON)\(unknown)\(dropped),"quarantine":\(loss.quarantine.map { "\"q-\($0)\"" } ?? "null")}
                """
        }
        let recovery = self.outage.map { "[\(milliseconds($0)),\(milliseconds($0 &+ authority.window))]" } ?? "null"
        let noted: [String] =
            self.crashes.flatMap(\.authority.actions).filter { !authority.actions.contains($0) } + authority.actions
        let actions =
            noted.map(quoted)
            + changes.map { "\"node \($0.to) leads \(name($0.group)) in term \($0.term.numberInEra)\"" }
            + (closed != nil ? ["\"node \(self.timing.node) is in full service\""] : [])
        return """
            {"id":\(self.id),"kind":"\(self.kind)","cause":"\(self.cause)","node":\(self.timing.node),"run":\(self.timing.run),\
            "planned":\(self.isPlanned),"count":\(self.timing.count),"state":"\(self.state)",\
            "occurred":{"after":"\(timestamp(occurredAfter))","before":"\(timestamp(authority.detected))"},\
            "detected":"\(timestamp(authority.detected))","repaired":\(at(repair)),"closed":\(at(closed)),\
            "detection_ms":[0,\(milliseconds(authority.window))],\
            "repair_ms":\(repair.map { milliseconds($0) } ?? "null"),"recovery_ms":\(recovery),\
            "delay_ms":{\(delays.joined(separator: ","))},"recovery_rate":{\(rates.joined(separator: ","))},\
            "groups":[\(groups.joined(separator: ","))],"bytes_repaired":\(authority.bytesRepaired),\
            "actions":[\(actions.joined(separator: ","))],"observer":\(authority.observer),\
            "way_back_ms":\(self.wayBack.map(milliseconds) ?? "null"),"nodes":\(list(self.nodes)),\
            "peer":\(peer.map { "\($0)" } ?? "null"),"links":[\(self.links.map { list($0.ends) }.joined(separator: ","))]}
            """
    }
}

extension Incident.Cause {
    package var text: String {
        switch self {
        case .allDown: "all down"
        case .noAnswer: "no answer"
        case .slowLink: "slow link"
        case .chunkPort: "chunk port"
        case .diskLost: "disk lost"
        case .rolledBack: "rolled back"
        case .diskFull: "disk full"
        case .diskReadOnly: "read-only"
        case .diskError: "i/o error"
        case .diskStuck: "stuck disk"
        case .diskSlow: "slow disk"
        case .clock: "wrong clock"
        case .postgresFailed: "postgres failed"
        case .corruptPage: "corrupt page"
        case .archiveGap: "archive gap"
        default: "\(self)"
        }
    }
}

/// As a JSON string. What was committed may hold anything.
private func quoted(_ text: String) -> String {
    var out = "\""
    for character in text.unicodeScalars {
        switch character {
        case "\"", "\\": out += "\\\(character)"
        case _ where character.value < 0x20: out += " "
        default: out.unicodeScalars.append(character)
        }
    }
    return out + "\""
}

/// With three decimals.
private func milliseconds(_ duration: Nanoseconds) -> String {
    let micro = duration / 1000
    return "\(micro / 1000).\(padded(micro % 1000, 3))"
}

private func ratio(_ a: UInt32, _ b: UInt32) -> String {
    guard b > 0 else { return "null" }
    if a >= b { return "1" }
    return "0.\(padded(UInt64(a) * 1000 / UInt64(b), 3))"
}

private func padded(_ value: UInt64, _ width: Int) -> String {
    let digits = String(value)
    return String(repeating: "0", count: max(0, width - digits.utf8.count)) + digits
}

/// ISO 8601, UTC, with milliseconds. The date by Howard Hinnant's civil-from-days algorithm.
package func timestamp(_ time: WallTime) -> String {
    let seconds = time.nanoseconds / 1_000_000_000
    let z = Int64(seconds / 86400) + 719_468
    let era = z / 146_097
    let dayOfEra = z - era * 146_097
    let yearOfEra = (dayOfEra - dayOfEra / 1460 + dayOfEra / 36524 - dayOfEra / 146_096) / 365
    let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
    let shifted = (5 * dayOfYear + 2) / 153
    let day = dayOfYear - (153 * shifted + 2) / 5 + 1
    let month = shifted < 10 ? shifted + 3 : shifted - 9
    let year = yearOfEra + era * 400 + (month <= 2 ? 1 : 0)
    let ofDay = seconds % 86400
    return "\(padded(UInt64(year), 4))-\(padded(UInt64(month), 2))-\(padded(UInt64(day), 2))T"
        + "\(padded(ofDay / 3600, 2)):\(padded(ofDay / 60 % 60, 2)):\(padded(ofDay % 60, 2))"
        + ".\(padded(time.nanoseconds / 1_000_000 % 1000, 3))Z"
}
