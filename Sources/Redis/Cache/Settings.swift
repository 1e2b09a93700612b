import Replication

/// What CONFIG SET changes for the whole cluster. It is part of the state: every node follows it from the same entry on, and a
/// client that comes back at another node finds what it had set.
package enum CacheSetting: String, CaseIterable, Sendable {
    case keyspaceEvents = "notify-keyspace-events"
    /// Entries that XADD and XTRIM remove together where `~` is given.
    case streamNodeEntries = "stream-node-max-entries"
    /// In bytes; 0 is none.
    case quota = "maxmemory"
    case policy = "maxmemory-policy"
    case samples = "maxmemory-samples"
    case logFactor = "lfu-log-factor"
    case decayMinutes = "lfu-decay-time"

    package var needsVersion7: Bool { self != .keyspaceEvents && self != .streamNodeEntries }

    /// What is wrong with a value; nil: nothing.
    package func refusal(of value: UnsafeRawBufferPointer) -> String? {
        switch self {
        case .keyspaceEvents:
            KeyspaceEvents(value) == nil ? "Invalid event class character. Use 'Ag$lshzxeKEtmdn'." : nil
        case .streamNodeEntries:
            integer(value).map { $0 >= 0 } ?? false ? nil : "argument couldn't be parsed into an integer"
        case .quota: Self.bytes(value) == nil ? "argument must be a memory value" : nil
        case .policy:
            Self.policy(named: value) == nil ? "argument(s) must be one of the following: \(EvictionPolicy.names)" : nil
        case .samples: Self.refusal(of: value, least: 1)
        case .logFactor, .decayMinutes: Self.refusal(of: value, least: 0)
        }
    }

    private static func refusal(of value: UnsafeRawBufferPointer, least: Int64) -> String? {
        guard let number = integer(value) else { return "argument couldn't be parsed into an integer" }
        return (least...Int64(Int32.max)).contains(number)
            ? nil : "argument must be between \(least) and \(Int32.max) inclusive"
    }

    private static func lowercased(_ bytes: some Sequence<UInt8>) -> String {
        String(decoding: bytes.map { (0x41...0x5a).contains($0) ? $0 | 0x20 : $0 }, as: UTF8.self)
    }

    fileprivate static func policy(named value: UnsafeRawBufferPointer) -> EvictionPolicy? {
        EvictionPolicy(rawValue: Self.lowercased(value.prefix(32)))
    }

    /// A size in Redis's units, where `1k` is 1,000 and `1kb` is 1,024.
    fileprivate static func bytes(_ value: UnsafeRawBufferPointer) -> Int? {
        let units = [
            "": 1, "b": 1, "k": 1000, "kb": 1 << 10, "m": 1_000_000, "mb": 1 << 20, "g": 1_000_000_000, "gb": 1 << 30,
        ]
        let digits = value.prefix { (0x30...0x39).contains($0) }
        guard value.count <= 32, let number = Int(String(decoding: digits, as: UTF8.self)),
            let unit = units[Self.lowercased(value[digits.endIndex...])], number <= Int.max / unit
        else { return nil }
        return number * unit
    }
}

extension CacheMachine {
    static let defaultStreamNodeEntries = 100

    package func value(of setting: CacheSetting) -> [UInt8] {
        switch setting {
        case .keyspaceEvents: self.events.text
        case .streamNodeEntries: Array("\(self.streamNodeEntries)".utf8)
        case .quota: Array("\(self.eviction.quota ?? 0)".utf8)
        case .policy: Array(self.eviction.policy.rawValue.utf8)
        case .samples: Array("\(self.eviction.samples)".utf8)
        case .logFactor: Array("\(self.eviction.logFactor)".utf8)
        case .decayMinutes: Array("\(self.eviction.decayMinutes)".utf8)
        }
    }

    /// Names and values, in turn.
    func changeSettings(_ reply: inout ReplyBuffer) throws(CommandError) {
        for at in stride(from: 0, to: self.arguments.count - 1, by: 2) {
            let setting = CacheSetting(rawValue: String(decoding: self.arguments[at], as: UTF8.self))
            let isTooNew = self.isBeforeVersion7 && setting?.needsVersion7 == true
            guard !isTooNew, self.follow(setting, self.arguments[at + 1]) else {
                throw CommandError("ERR malformed command")
            }
            ([0] + Array(self.arguments[at])).withUnsafeBytes { key in
                self.inDefinitions { self.set(key, self.arguments[at + 1], expiry: nil) }
            }
        }
        reply.ok()
    }

    /// To what a new cache has.
    func resetSettings() {
        self.events = KeyspaceEvents()
        self.streamNodeEntries = Self.defaultStreamNodeEntries
        self.eviction = EvictionSettings()
        self.access.isOn = false
        self.settingsSummary = nil
    }

    /// Whether there is such a setting, and such a value of it.
    func follow(_ setting: CacheSetting?, _ value: UnsafeRawBufferPointer) -> Bool {
        guard let setting, setting.refusal(of: value) == nil else { return false }
        switch setting {
        case .keyspaceEvents: self.events = KeyspaceEvents(value)!
        case .streamNodeEntries: self.streamNodeEntries = Int(integer(value)!)
        case .quota: self.eviction.quota = CacheSetting.bytes(value).flatMap { $0 > 0 ? $0 : nil }
        case .policy:
            self.eviction.policy = CacheSetting.policy(named: value)!
            self.access.isOn = [.idleTime, .frequency].contains(self.eviction.policy.order)
        case .samples: self.eviction.samples = Int(integer(value)!)
        case .logFactor: self.eviction.logFactor = Int(integer(value)!)
        case .decayMinutes: self.eviction.decayMinutes = Int(integer(value)!)
        }
        self.settingsSummary = nil
        return true
    }
}
