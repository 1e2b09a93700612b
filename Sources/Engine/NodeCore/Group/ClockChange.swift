import Formats
import Replication

/// What a time entry can say about a cache's clock, from version 10 on. Its payload is then u8 kind, and each time as u64
/// nanoseconds.
enum ClockChange {
    /// The entries' time has jumped this far.
    case jump(Range<WallTime>)
    /// The leader has seen a majority's clocks step back from the cache's time.
    case stepBack
    /// A majority's clocks have shown this time, and the cache's is to be set back to it.
    case correction(to: WallTime)

    private enum Kind: UInt8 {
        case jump = 1
        case correction = 2
        case stepBack = 3
    }

    /// Nil for an entry that only advances the time.
    init?(payload: [UInt8]) {
        guard let kind = payload.first.flatMap(Kind.init) else { return nil }
        let times = payload.dropFirst().withUnsafeBytes { bytes in
            var cursor = ByteCursor(bytes)
            return [cursor.u64(), cursor.u64()].compactMap { $0.map(WallTime.init(nanoseconds:)) }
        }
        switch kind {
        case .jump:
            // A range whose bounds are out of order would trap, and the bytes come from the log.
            guard times.count == 2, times[0] < times[1] else { return nil }
            self = .jump(times[0]..<times[1])
        case .stepBack:
            self = .stepBack
        case .correction:
            guard let target = times.first else { return nil }
            self = .correction(to: target)
        }
    }

    var payload: [UInt8] {
        var out: [UInt8] = []
        switch self {
        case .jump(let jump):
            out.append(Kind.jump.rawValue)
            out.append(littleEndian: jump.lowerBound.nanoseconds)
            out.append(littleEndian: jump.upperBound.nanoseconds)
        case .stepBack:
            out.append(Kind.stepBack.rawValue)
        case .correction(let time):
            out.append(Kind.correction.rawValue)
            out.append(littleEndian: time.nanoseconds)
        }
        return out
    }

    func apply(to state: any ClockedState, _ call: inout Call) {
        switch self {
        case .jump(let jump): state.noteJump(jump, &call)
        case .stepBack: state.noteStepBack(&call)
        case .correction(let time): state.setClockBack(to: time, &call)
        }
    }
}
