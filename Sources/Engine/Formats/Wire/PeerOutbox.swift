import DequeModule
import Replication

/// The frames that wait for one connection, and the order in which they leave.
///
/// One group's messages keep their order. A large frame leaves in pieces, and the groups that have frames waiting take
/// turns, so one group's large write does not hold up the others. `FrameAssembler` joins the pieces.
package struct PeerOutbox: Sendable {
    package static let standardPieceBytes = 64 << 10

    private struct Frame {
        /// Counts the frames that had to wait.
        let number: UInt64
        let bytes: [UInt8]
    }

    private struct Lane {
        let group: GroupID
        var frames: Deque<Frame> = []
        /// How much of the first frame has left.
        var offset = 0
    }

    private let pieceBytes: Int?
    /// Frames that leave next, in this order. Nearly all frames go straight here.
    private var ready: [UInt8] = []
    private var handedOut: [UInt8] = []
    /// The first has the next turn. None is empty.
    private var lanes: Deque<Lane> = []
    /// Frames that must not pass any earlier one.
    private var followers: Deque<Frame> = []
    private var lastNumber: UInt64 = 0
    private var waitingBytes = 0

    /// - Parameter pieceBytes: nil for a peer that knows no pieces. All its frames keep their order.
    package init(pieceBytes: Int?) { self.pieceBytes = pieceBytes }

    package var byteCount: Int { self.ready.count + self.waitingBytes }
    package var isEmpty: Bool { self.byteCount == 0 }

    /// O(bytes + groups that wait).
    package mutating func add(_ message: PeerMessage) {
        let start = self.ready.count
        WireCodec.encode(message, into: &self.ready)
        guard let pieceBytes, self.ready.count > pieceBytes || !self.lanes.isEmpty else { return }
        switch message.order {
        case .free:
            break
        case .afterAll:
            if !self.lanes.isEmpty { self.followers.append(self.takeBack(from: start)) }
        case .within(let group):
            if let at = self.lanes.firstIndex(where: { $0.group == group }) {
                self.lanes[at].frames.append(self.takeBack(from: start))
            } else if self.ready.count > pieceBytes {
                self.lanes.append(Lane(group: group, frames: [self.takeBack(from: start)]))
            }
        }
    }

    private mutating func takeBack(from start: Int) -> Frame {
        let bytes = start == 0 ? exchange(&self.ready, with: []) : Array(self.ready[start...])
        if start > 0 { self.ready = Array(self.ready[..<start]) }
        self.lastNumber += 1
        self.waitingBytes += bytes.count
        return Frame(number: self.lastNumber, bytes: bytes)
    }

    /// Hands out the next bytes: all that is ready, and one group's turn. To be called only while the connection takes
    /// more, because nothing can pass what has been handed out.
    package mutating func next() -> [UInt8] {
        if let pieceBytes, var lane = self.lanes.popFirst() {
            self.takeTurn(of: &lane, pieceBytes: pieceBytes)
            if !lane.frames.isEmpty { self.lanes.append(lane) }
            self.releaseFollowers()
        }
        // The buffer is used again once the caller has let go of it, so a small message costs no allocation.
        let bytes = exchange(&self.ready, with: exchange(&self.handedOut, with: []))
        self.ready.removeAll(keepingCapacity: true)
        if bytes.capacity <= 4 << 20 { self.handedOut = bytes }
        return bytes
    }

    private mutating func takeTurn(of lane: inout Lane, pieceBytes: Int) {
        let end = self.ready.count + pieceBytes
        while self.ready.count < end, let frame = lane.frames.first?.bytes {
            let part = frame[lane.offset...].prefix(pieceBytes)
            if part.count == frame.count {
                self.ready += frame
            } else {
                FrameAssembler.encodePiece(part, of: lane.group, into: &self.ready)
            }
            self.waitingBytes -= part.count
            lane.offset += part.count
            guard lane.offset == frame.count else { return }
            lane.frames.removeFirst()
            lane.offset = 0
        }
    }

    private mutating func releaseFollowers() {
        guard !self.followers.isEmpty else { return }
        let oldest = self.lanes.lazy.map { $0.frames[0].number }.min() ?? .max
        while let frame = self.followers.first, frame.number < oldest {
            self.followers.removeFirst()
            self.waitingBytes -= frame.bytes.count
            self.ready += frame.bytes
        }
    }
}

extension PeerMessage {
    /// Which earlier messages this one has to stay behind.
    fileprivate enum Order {
        /// Only those that are `free` too.
        case free
        case within(GroupID)
        /// A question measures how long bytes wait on the connection, and its answer says that they have arrived.
        case afterAll
    }

    fileprivate var order: Order {
        switch self {
        case .replica(let message): .within(message.group)
        case .forward(let forward): .within(forward.group)
        case .snapshot(let piece): .within(piece.group)
        case .snapshotReply(let reply): .within(reply.group)
        case .guest(let message): .within(message.group)
        case .copy(let message): .within(message.group)
        case .stateDigest(let digest): .within(digest.group)
        case .forwarded(let group, _, _, _), .advanceTime(let group), .copies(let group, _, _), .transfer(let group, _),
            .snapshotBlocksWanted(let group, _, _), .snapshotBlocks(let group, _, _, _), .snapshotWanted(let group, _),
            .checkpointWanted(let group), .writesRefused(let group, _, _), .contradiction(let group, _):
            .within(group)
        case .question, .answer: .afterAll
        case .copiesReply, .runs, .suspicion, .quarantine, .clients, .logReport, .history, .nodes, .reportWanted,
            .report:
            .free
        }
    }
}
