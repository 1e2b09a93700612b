import Formats
import PageStore
import Replication

/// What a guest and its host say during a visit.
enum VisitFrame: Equatable {
    /// The guest's reads, to be answered in their order.
    case reads(ticket: UInt64, [[UInt8]])
    /// The subjects for which the guest's clients have begun and have ceased to wait (`HostedState`).
    case watch(begun: [[UInt8]], ended: [[UInt8]])
    /// The answer to the next read with this ticket. `reply` is nil if the read needs a later time that cannot be
    /// logged.
    case answer(ticket: UInt64, notices: [[UInt8]], reply: [UInt8]?)
    case report(Report)
    /// The answers that follow may show the log up to here. It is sent only if a change of leader can lose entries,
    /// from `Feature.proxyLanes` on.
    case shown(LogPosition)
}

/// What a node would have learnt by applying a stretch of the log itself.
struct Report: Equatable {
    /// The node's session.
    struct Stream: Equatable {
        /// The session's run, or 0 if the node has no session.
        var run: Run = 0
        var lastSequence: UInt64 = 0
        /// The replies that the node has not had, ending with that of `lastSequence`.
        var replies: [[UInt8]] = []
    }

    /// The session as it was when the first entry of a primary's term ended it (`Rewinder`).
    struct Ending: Equatable {
        var term: Term
        var stream: Stream
    }

    struct Notice: Equatable {
        /// The node's last command before the notice. A subscriber must hear what is published after its SUBSCRIBE, and
        /// nothing earlier.
        var after: UInt64
        /// Whether the node's command after `after` caused the notice. From `Feature.redis74` on, this is sent as the
        /// top bit of `after`.
        var isOfNextCommand = false
        var bytes: [UInt8]
    }

    /// The stretch's last entry.
    var end: LogPosition
    var endings: [Ending] = []
    var stream = Stream()
    var notices: [Notice] = []
    /// The notices of the stretch's beginning are no longer kept.
    var hasSkipped = false
    /// The state's summary at the stretch's end.
    var summary: [UInt8] = []
    var size = StateSize()
}

/// How much a space holds.
package struct StateSize: Equatable, Sendable {
    /// The number of keys, if the space is a cache.
    package var keys = 0
    package var bytes = 0
}

extension StateSize {
    init(of machine: any StateMachine) {
        self.init(
            keys: (machine as? any HostedState)?.count ?? 0,
            bytes: (machine as? any PagedState)?.size ?? machine.usedMemory)
    }
}

/// u8 kind, from 1 in the order of the cases, then the fields in theirs: numbers and flags as u64, lists and bytes after u32 count.
extension VisitFrame {
    func encode(into out: inout [UInt8]) {
        func number(_ number: UInt64) { out.append(littleEndian: number) }
        func bytes(_ bytes: [UInt8]) {
            out.append(littleEndian: UInt32(bytes.count))
            out.append(contentsOf: bytes)
        }
        func list<Item>(_ items: [Item], _ put: (Item) -> Void) {
            out.append(littleEndian: UInt32(items.count))
            items.forEach(put)
        }
        func stream(_ stream: Report.Stream) {
            number(stream.run)
            number(stream.lastSequence)
            list(stream.replies, bytes)
        }
        switch self {
        case .reads(let ticket, let queries):
            out.append(1)
            number(ticket)
            list(queries, bytes)
        case .watch(let begun, let ended):
            out.append(2)
            list(begun, bytes)
            list(ended, bytes)
        case .answer(let ticket, let notices, let reply):
            out.append(3)
            number(ticket)
            list(notices, bytes)
            if let reply { bytes(reply) }
        case .report(let report):
            out.append(4)
            number(report.end.term)
            number(report.end.index)
            list(report.endings) {
                number($0.term)
                stream($0.stream)
            }
            stream(report.stream)
            list(report.notices) {
                number($0.after | ($0.isOfNextCommand ? Report.Notice.ownBit : 0))
                bytes($0.bytes)
            }
            number(report.hasSkipped ? 1 : 0)
            bytes(report.summary)
            number(UInt64(report.size.keys))
            number(UInt64(report.size.bytes))
        case .shown(let position):
            out.append(5)
            number(position.term)
            number(position.index)
        }
    }

    init(_ frame: UnsafeRawBufferPointer) throws {
        var reader = ByteReader(frame)
        func number() throws -> UInt64 { try reader.read(UInt64.self) }
        // A peer may send any number, so sizes are clamped, and neither the conversion nor a later sum can overflow.
        func size() throws -> Int { try Int(min(number(), 1 << 50)) }
        func bytes() throws -> [UInt8] { try Array(reader.take(Int(reader.read(UInt32.self)))) }
        func list<Item>(_ take: () throws -> Item) throws -> [Item] {
            var items: [Item] = []
            // No capacity is reserved, because the count comes from the peer. A false one ends with the bytes.
            for _ in 0..<(try reader.read(UInt32.self)) { items.append(try take()) }
            return items
        }
        func stream() throws -> Report.Stream {
            let stream = try Report.Stream(run: number(), lastSequence: number(), replies: list(bytes))
            // The receiver computes the first reply's sequence from these two, which must not overflow or fall below 1.
            guard (UInt64(stream.replies.count)..<Message.numberLimit).contains(stream.lastSequence) else {
                throw MalformedBytes("replies to commands that cannot be")
            }
            return stream
        }
        switch try reader.read(UInt8.self) {
        case 1: self = try .reads(ticket: number(), list(bytes))
        case 2: self = try .watch(begun: list(bytes), ended: list(bytes))
        case 3: self = try .answer(ticket: number(), notices: list(bytes), reply: reader.remaining > 0 ? bytes() : nil)
        case 4:
            var report = try Report(end: LogPosition(term: number(), index: number()))
            report.endings = try list { try Report.Ending(term: number(), stream: stream()) }
            report.stream = try stream()
            report.notices = try list { try Report.Notice(marked: number(), bytes: bytes()) }
            report.hasSkipped = try number() != 0
            report.summary = try bytes()
            report.size = try StateSize(keys: size(), bytes: size())
            self = .report(report)
        case 5: self = try .shown(LogPosition(term: number(), index: number()))
        default: throw MalformedBytes("a frame of unknown kind")
        }
    }
}

extension Report.Notice {
    fileprivate static let ownBit: UInt64 = 1 << 63

    fileprivate init(marked: UInt64, bytes: [UInt8]) {
        self.init(after: marked & ~Self.ownBit, isOfNextCommand: marked & Self.ownBit != 0, bytes: bytes)
    }
}
