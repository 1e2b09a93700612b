import Formats

extension Lifecycle {
    package var encoded: [UInt8] {
        var out: [UInt8] = []
        out.append(all: self.rules) { out, rule in
            out.append(string: rule.id)
            out += [rule.isEnabled ? 1 : 0, rule.hasBarePrefix ? 1 : 0]
            out.append(string: rule.prefix)
            out.append(all: rule.tags) { $0.append(string: $1) }
            for number in [rule.largerThan, rule.smallerThan, rule.date] { out.append(optional: number) }
            for number in [rule.days, rule.noncurrentDays, rule.keptVersions, rule.uploadDays] {
                out.append(optional: number)
            }
            out.append(optional: rule.removesLoneMarkers.map { UInt8($0 ? 1 : 0) })
        }
        return out
    }

    /// Nil if the bytes are malformed or exceed a limit.
    package init?(encoded bytes: [UInt8]) {
        let rules = try? bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            let rules = try reader.all(Self.rule)
            try reader.end()
            return rules
        }
        guard let rules, rules.count <= Self.maxRules,
            rules.allSatisfy({ $0.keptVersions ?? 0 <= Self.maxKeptVersions })
        else { return nil }
        self.init(rules: rules)
    }

    private static func rule(_ reader: inout ByteReader) throws(MalformedBytes) -> Rule {
        var rule = Rule()
        rule.id = try reader.string()
        rule.isEnabled = try reader.flag()
        rule.hasBarePrefix = try reader.flag()
        rule.prefix = try reader.string()
        rule.tags = try reader.all { reader throws(MalformedBytes) in try reader.string() }
        rule.largerThan = try reader.optional(UInt64.self)
        rule.smallerThan = try reader.optional(UInt64.self)
        rule.date = try reader.optional(UInt64.self)
        rule.days = try reader.optional(UInt32.self)
        rule.noncurrentDays = try reader.optional(UInt32.self)
        rule.keptVersions = try reader.optional(UInt32.self)
        rule.uploadDays = try reader.optional(UInt32.self)
        rule.removesLoneMarkers = try reader.optional(UInt8.self).map { $0 != 0 }
        return rule
    }
}
