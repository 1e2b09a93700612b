/// Who did what. It never holds a value or a secret.
package struct AuditEvent: Equatable, Sendable {
    package enum Outcome: UInt8, Sendable {
        case done = 1
        /// It was allowed, and was refused or timed out.
        case failed = 2
        /// A wrong password, or a missing right.
        case denied = 3
    }

    package static let maxActionBytes = 256

    /// Milliseconds since 1970, by the node's clock.
    package var time: UInt64
    package var node: UInt32
    /// Empty for a name that no user has, since that may be a mistyped password.
    package var user: String
    package var address: String
    package var action: String
    package var outcome: Outcome
    package var count: UInt32

    package init(
        time: UInt64, node: UInt32, user: String, address: String, action: String, outcome: Outcome, count: UInt32 = 1
    ) {
        self.time = time
        self.node = node
        self.user = user
        self.address = address
        self.action = String(
            decoding: action.utf8.prefix(Self.maxActionBytes).map { $0 < 0x7f ? $0 : 0x3f }, as: UTF8.self)
        self.outcome = outcome
        self.count = count
    }

    fileprivate func repeats(_ other: AuditEvent) -> Bool {
        self.outcome == .denied && other.outcome == .denied && self.time / 60_000 == other.time / 60_000
            && (self.node, self.user, self.address, self.action) == (
                other.node, other.user, other.address, other.action
            )
    }
}

/// The latest events. Denials and reads of keys have limits of their own, so neither wrong passwords nor backups push out a change.
package struct AuditLog: Equatable, Sendable {
    package static let maxEvents = 1000

    /// Oldest first.
    package private(set) var events: [AuditEvent]

    package init(events: [AuditEvent] = []) { self.events = events }

    /// Equal denials of one minute are counted in one event.
    package mutating func append(_ event: AuditEvent, limit: Int = Self.maxEvents) {
        if let known = self.events.lastIndex(where: event.repeats) {
            self.events[known].count = UInt32(clamping: UInt64(self.events[known].count) + UInt64(event.count))
            return
        }
        self.events.append(event)
        enum Kind { case denial, readOfKeys, command }
        func kind(of event: AuditEvent) -> Kind {
            if event.outcome == .denied { return .denial }
            return event.action == "FILES ENV" || event.action == "USER EXPORT" ? .readOfKeys : .command
        }
        let own = kind(of: event)
        func isAlike(_ other: AuditEvent) -> Bool { kind(of: other) == own }
        if self.events.count(where: isAlike) > limit, let oldest = self.events.firstIndex(where: isAlike) {
            self.events.remove(at: oldest)
        }
    }
}
