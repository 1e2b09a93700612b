package import Replication

extension CatalogMachine {
    /// As the command line prints them. `LedgerEntry` reads it.
    package func json(of incidents: [Incident]) -> [UInt8] {
        Array("{\"incidents\":[\(incidents.map { $0.json(self.json) }.joined(separator: ","))]}".utf8)
    }

    private func json(of failover: Failover) -> String {
        let group = failover.key.group
        let term = failover.key.term
        let loss = failover.loss
        var more =
            failover.maxWALBytes.map {
                ",\"wal_bytes_lost\":\(failover.walBytes.map { "\($0)" } ?? "null"),\"wal_bytes_lost_max\":\($0)"
            } ?? ""
        more += ",\"group_id\":\(group.rawValue)"
        if loss == .unknown { more += ",\"loss_unknown\":true" }
        if case .atMost = loss, self.spaces.hasDropped(group) { more += ",\"space_dropped\":true" }
        // The quarantine's item is named only while it has writes that could be replayed.
        var item = loss.isNone ? nil : self.tails.item(of: group, term)
        if let found = item, found.writes == 0 || found.isDropped { item = nil }
        return """
            {"group":\(quoted(failover.name)),"from":\(failover.from),"to":\(failover.to),"era":\(term.era),\
            "term":\(term.numberInEra),"writes_lost":\(loss.count.map { "\($0)" } ?? "null"),\
            "writes_lost_max":\(loss.bound)\(more),"quarantine":\(item.map { "\"q-\($0.number)\"" } ?? "null")}
            """
    }
}

extension Incident {
    fileprivate func json(_ failover: (Failover) -> String) -> String {
        func at(_ duration: Nanoseconds?) -> String {
            duration.map { "\"\(timestamp(self.detected.later(by: $0)))\"" } ?? "null"
        }
        func list(_ nodes: [NodeID]) -> String { "[\(nodes.map { "\($0)" }.joined(separator: ","))]" }
        let closed = self.state == .closed ? self.back.map { max($0, self.outage ?? 0) } : nil
        let delays = self.delays.sorted { $0.key < $1.key }.map { "\"\($0.key)\":\(milliseconds($0.value))" }
        let peer = self.links.count == 1 ? self.nodes.first { $0 != self.node } : nil
        let rates = zip(["1s", "5s", "30s", "close"], self.rates.samples).map { name, sample in
            "\"\(name)\":" + (sample.map { ratio($0.serving, $0.all) } ?? "null")
        }
        let recovery = self.recovery.map { "[\(milliseconds(self.outage ?? 0)),\(milliseconds($0))]" } ?? "null"
        var actions =
            self.actions + self.failovers.map { "node \($0.to) leads \($0.name) in term \($0.key.term.numberInEra)" }
        if closed != nil { actions.append("node \(self.node) is in full service") }
        return """
            {"id":\(self.id),"kind":"\(self.kind)","cause":"\(self.cause.text)","node":\(self.node),"run":\(self.run),\
            "planned":\(self.cause.isPlanned),"count":\(self.count),"state":"\(self.state)",\
            "occurred":{"after":"\(timestamp(self.detected.earlier(by: self.window)))","before":\(at(0))},\
            "detected":\(at(0)),"repaired":\(at(self.repair)),"closed":\(at(closed)),\
            "detection_ms":[0,\(milliseconds(self.window))],\
            "repair_ms":\(self.repair.map(milliseconds) ?? "null"),"recovery_ms":\(recovery),\
            "delay_ms":{\(delays.joined(separator: ","))},"refused_requests":\(self.refused),\
            "recovery_rate":{\(rates.joined(separator: ","))},\
            "groups":[\(self.failovers.map(failover).joined(separator: ","))],"bytes_repaired":\(self.bytesRepaired),\
            "actions":[\(actions.map(quoted).joined(separator: ","))],"observer":\(self.observer),\
            "way_back_ms":\(self.wayBack.map(milliseconds) ?? "null"),"nodes":\(list(self.nodes)),\
            "peer":\(peer.map { "\($0)" } ?? "null"),"links":[\(self.links.map(list).joined(separator: ","))]}
            """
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
