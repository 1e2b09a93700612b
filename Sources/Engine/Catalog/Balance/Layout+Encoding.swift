import Replication

/// A key or a value of the layout's tables.
protocol LayoutField {
    func encode(into out: inout FieldWriter)
    static func read(_ reader: inout FieldReader) -> Self?
}

extension UInt16: LayoutField {
    func encode(into out: inout FieldWriter) { out.put(self) }
    static func read(_ reader: inout FieldReader) -> Self? { reader.take(UInt16.self) }
}

extension NodeID: LayoutField {
    func encode(into out: inout FieldWriter) { out.put(self.rawValue) }
    static func read(_ reader: inout FieldReader) -> Self? { reader.take(UInt32.self).map { NodeID($0) } }
}

extension GroupID: LayoutField {
    func encode(into out: inout FieldWriter) { out.put(self.rawValue) }
    static func read(_ reader: inout FieldReader) -> Self? { reader.take(UInt64.self).map { GroupID(rawValue: $0) } }
}

/// u16 count, then the pairs in the order of their keys.
extension Dictionary where Key: LayoutField & Comparable, Value: LayoutField {
    func encode(into out: inout FieldWriter) {
        out.list(self.sorted { $0.key < $1.key }) { out, pair in
            pair.key.encode(into: &out)
            pair.value.encode(into: &out)
        }
    }

    static func read(_ reader: inout FieldReader) -> Self? {
        let pairs = reader.list { reader -> (Key, Value)? in
            guard let key = Key.read(&reader), let value = Value.read(&reader) else { return nil }
            return (key, value)
        }
        return pairs.map { Dictionary($0) { first, _ in first } }
    }
}

/// A record: zone, u64 memory, u8 impeded, distances, u64 free disk, relay host, u16 relay port.
extension Layout.Site: LayoutField {
    func encode(into out: inout FieldWriter) {
        out.record { out in
            out.put(self.zone.description)
            out.put(UInt64(self.maxMemory))
            out.put(UInt8(self.isImpeded ? 1 : 0))
            self.distances.encode(into: &out)
            out.put(UInt64(self.freeDisk))
            out.put(self.relayHost)
            out.put(self.relayPort)
        }
    }

    static func read(_ reader: inout FieldReader) -> Self? {
        guard var record = reader.record(), let zone = record.text().flatMap({ Zone($0) }),
            let memory = record.take(UInt64.self), let isImpeded = record.take(UInt8.self),
            let distances = [NodeID: UInt16].read(&record)
        else { return nil }
        var site = Self(zone: zone, maxMemory: Int(clamping: memory))
        site.isImpeded = isImpeded != 0
        site.distances = distances
        site.freeDisk = Int(clamping: record.take(UInt64.self) ?? .max)
        (site.relayHost, site.relayPort) = (record.text() ?? "", record.take(UInt16.self) ?? 0)
        return site
    }
}

/// u32 node or 0, u64 term.
extension Layout.Hold: LayoutField {
    func encode(into out: inout FieldWriter) {
        out.put(self.node?.rawValue ?? 0)
        out.put(self.term)
    }

    static func read(_ reader: inout FieldReader) -> Self? {
        guard let node = NodeID.read(&reader), let term = reader.take(UInt64.self) else { return nil }
        return Self(node: node.rawValue == 0 ? nil : node, after: term)
    }
}

/// u8 kind: 1 report: node, site; 2 mode: u8; 3 hold: group, hold; 4 plan: preferred leaders, holds, u64 version.
extension Layout.Change {
    func encode(into out: inout FieldWriter) {
        switch self {
        case .report(let node, let site):
            out.put(UInt8(1))
            node.encode(into: &out)
            site.encode(into: &out)
        case .setMode(let mode):
            out.put(UInt8(2))
            out.put(mode.rawValue)
        case .hold(let group, let hold):
            out.put(UInt8(3))
            group.encode(into: &out)
            hold.encode(into: &out)
        case .plan(let preferred, let holds, let version):
            out.put(UInt8(4))
            preferred.encode(into: &out)
            holds.encode(into: &out)
            out.put(version)
        }
    }

    static func read(_ reader: inout FieldReader) -> Self? {
        switch reader.take(UInt8.self) {
        case 1:
            guard let node = NodeID.read(&reader), let site = Layout.Site.read(&reader) else { return nil }
            return .report(node, site)
        case 2: return reader.take(UInt8.self).flatMap(BalanceMode.init).map { .setMode($0) }
        case 3:
            guard let group = GroupID.read(&reader), let hold = Layout.Hold.read(&reader) else { return nil }
            return .hold(group, hold)
        case 4:
            guard let preferred = [GroupID: NodeID].read(&reader), let holds = [GroupID: Layout.Hold].read(&reader),
                let version = reader.take(UInt64.self)
            else { return nil }
            return .plan(preferred: preferred, holds: holds, madeOf: version)
        default: return nil
        }
    }
}
