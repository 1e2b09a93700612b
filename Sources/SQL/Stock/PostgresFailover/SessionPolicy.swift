import AdminAPI
import ByteText
package import Replication

/// How much a space waits before it ends sessions. These are given with `--set`, but only the nodes read them.
package struct SessionPolicy: Equatable, Sendable {
    private static let failoverAfterName = "kintsugi.failover_after"
    private static let handoverWaitName = "kintsugi.handover_wait"
    private static let movesSessionsName = "kintsugi.move_sessions"
    /// The greatest value of either wait. It has to stay below the 30 s for which clients wait for a primary.
    private static let longestSeconds: UInt64 = 20

    /// For how long a silent primary keeps its role.
    package private(set) var failoverAfter = Nanoseconds.milliseconds(1500)
    /// For how long open transactions may go on at a planned handover.
    package private(set) var handoverWait = Nanoseconds.seconds(1)
    package private(set) var movesSessions = true

    /// An invalid value leaves the default in place, because an earlier release may have accepted it.
    package init(_ settings: [String: String] = [:]) {
        self.failoverAfter = settings[Self.failoverAfterName].flatMap(Self.duration) ?? self.failoverAfter
        self.handoverWait = settings[Self.handoverWaitName].flatMap(Self.duration) ?? self.handoverWait
        self.movesSessions = settings[Self.movesSessionsName] != "off"
    }

    /// Throws if `name` is one of this policy's settings and `value` is invalid. Any other setting passes.
    static func check(_ name: String, _ value: String) throws(AdminError) {
        if [Self.failoverAfterName, Self.handoverWaitName].contains(name), Self.duration(value) == nil {
            throw .refused("\(name) takes a time such as 500ms or 3s, of at most \(Self.longestSeconds)s")
        }
        if name == Self.movesSessionsName, !["on", "off"].contains(value) { throw .refused("\(name) is on or off") }
    }

    private static func duration(_ text: String) -> Nanoseconds? {
        // The number is read as 32 bits, so that its conversion to nanoseconds cannot overflow.
        let milliseconds = text.removing(suffix: "ms").flatMap { UInt32($0) }.map {
            Nanoseconds.milliseconds(UInt64($0))
        }
        let seconds = text.removing(suffix: "s").flatMap { UInt32($0) }.map { Nanoseconds.seconds(UInt64($0)) }
        guard let length = milliseconds ?? seconds, length <= .seconds(Self.longestSeconds) else { return nil }
        return length
    }
}

extension FailoverRecord {
    package var sessionPolicy: SessionPolicy { SessionPolicy(self.specification?.settings ?? [:]) }
}
