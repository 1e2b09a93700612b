import Formats
import Replication

/// What a time entry can say about a cache's clock, from version 10 on. Its payload is then u8 kind, and u64 nanoseconds.
enum ClockChange {
    /// The time has jumped from the previous entry's to this one.
    case jump(to: WallTime)
    /// A majority's clocks have shown this time, and the cache's is to be set back to it.
    case correction(to: WallTime)

    private static let jumpKind: UInt8 = 1
    private static let correctionKind: UInt8 = 2

    /// Nil for an entry that only advances the time.
    init?(payload: [UInt8]) {
        let nanoseconds = payload.dropFirst().withUnsafeBytes { bytes in
            var cursor = ByteCursor(bytes)
            return cursor.u64()
        }
        guard let nanoseconds else { return nil }
        switch payload[0] {
        case Self.jumpKind: self = .jump(to: WallTime(nanoseconds: nanoseconds))
        case Self.correctionKind: self = .correction(to: WallTime(nanoseconds: nanoseconds))
        default: return nil
        }
    }

    var payload: [UInt8] {
        var out: [UInt8] = []
        switch self {
        case .jump(let time):
            out.append(Self.jumpKind)
            out.append(littleEndian: time.nanoseconds)
        case .correction(let time):
            out.append(Self.correctionKind)
            out.append(littleEndian: time.nanoseconds)
        }
        return out
    }

    func apply(to state: any ClockedState, _ call: inout Call) {
        switch self {
        case .jump(let time): state.noteJump(to: time, &call)
        case .correction(let time): state.setClockBack(to: time, &call)
        }
    }
}
