internal import Replication

extension Key {
    fileprivate static func laneTotals(of owner: UInt64) -> [UInt8] { [0x58] + [UInt8](words: owner.byteSwapped) }
    fileprivate static func lanes(of owner: UInt64) -> [UInt8] { [0x59] + [UInt8](words: owner.byteSwapped) }
    fileprivate static func lane(_ lane: UInt64, of owner: UInt64) -> [UInt8] {
        Self.lanes(of: owner) + [UInt8](words: lane.byteSwapped)
    }
    fileprivate static func step(_ index: UInt64, in lane: UInt64) -> [UInt8] {
        [0x5a] + [UInt8](words: lane.byteSwapped, index.byteSwapped)
    }
}

/// Makes each change that comes through a proxy take effect at most once, and keeps its replies until the lane's next request.
///
/// A lane's number is never given out again. So once a lane is closed, no late copy of a request can run in it.
extension FilesMachine {
    /// Of one user. Beyond this or `maxKeptBytes`, the lanes that were opened first are closed.
    package static let maxLanes: UInt64 = 4096
    package static let maxKeptBytes: UInt64 = 16 << 20
    /// DeleteObjects may take a step for each of its objects.
    private static let maxSteps: UInt64 = 1000
    /// What a kept step counts beside its own bytes.
    private static let bytesPerStep: UInt64 = 32

    private struct LaneRecord {
        let id: MountSessionID
        var number: UInt64 = 0
        var attempt: UInt64 = 0
        var request = Hash128.zero
        var steps: UInt64 = 0
        var keptBytes: UInt64 = 0

        init(_ id: MountSessionID) { self.id = id }

        init(number: UInt64, _ bytes: [UInt8]) {
            self.id = MountSessionID(number: number, nonce: bytes.word(at: 0))
            self.number = bytes.word(at: 8)
            self.attempt = bytes.word(at: 16)
            self.request = Hash128(low: bytes.word(at: 24), high: bytes.word(at: 32))
            self.steps = bytes.word(at: 40)
            self.keptBytes = bytes.word(at: 48)
        }

        var encoded: [UInt8] {
            [UInt8](
                words: self.id.nonce, self.number, self.attempt, self.request.low, self.request.high, self.steps,
                self.keptBytes)
        }

        func admits(_ ticket: BucketTicket) -> Bool {
            guard ticket.number == self.number else { return ticket.number > self.number }
            return ticket.request == self.request && ticket.attempt >= self.attempt
        }
    }

    private struct LaneTotals {
        var lanes: UInt64 = 0
        var keptBytes: UInt64 = 0

        var isExceeded: Bool { self.lanes > FilesMachine.maxLanes || self.keptBytes > FilesMachine.maxKeptBytes }
    }

    /// - Parameter run: carries out a step's change.
    func carryOut(_ command: LaneCommand, _ run: (FilesCommand) -> FilesReply) -> FilesReply {
        switch command {
        case .open(let owner, let nonce):
            self.lastNumber += 1
            let id = MountSessionID(number: self.lastNumber, nonce: nonce)
            self[totalsOf: owner].lanes += 1
            self.store(LaneRecord(id), of: owner)
            return .session(id)
        case .recall(let ticket):
            return self.inLane(of: ticket) { lane in .recalled((0..<lane.steps).map { self.keptStep($0, in: lane) }) }
        case .step(let ticket, let index, let source, let change):
            return self.inLane(of: ticket) { lane in
                if index < lane.steps { return self.keptStep(UInt64(index), in: lane).reply }
                guard index == lane.steps, index < Self.maxSteps else { return .outdated }
                let reply = run(change)
                if case .refused = reply { return reply }
                self.keep(KeptStep(source: source, reply: reply), in: &lane, of: ticket.owner)
                return reply
            }
        }
    }

    /// The change that `carryOut` would run now, if any.
    func dueChange(of command: LaneCommand) -> FilesCommand? {
        guard case .step(let ticket, let index, _, let change) = command, let lane = self.lane(of: ticket),
            lane.admits(ticket), index < Self.maxSteps
        else { return nil }
        let stepsTaken = ticket.number == lane.number ? lane.steps : 0
        return index == stepsTaken ? change : nil
    }

    /// Ends all earlier requests and attempts in the lane, and then calls `body`.
    private func inLane(of ticket: BucketTicket, _ body: (inout LaneRecord) -> FilesReply) -> FilesReply {
        guard var lane = self.lane(of: ticket) else { return .noSession }
        guard lane.admits(ticket) else { return .outdated }
        if ticket.number > lane.number { self.forgetSteps(of: &lane, owner: ticket.owner) }
        lane.number = ticket.number
        lane.attempt = UInt64(ticket.attempt)
        lane.request = ticket.request
        let reply = body(&lane)
        self.store(lane, of: ticket.owner)
        return reply
    }

    // MARK: Records

    private func lane(of ticket: BucketTicket) -> LaneRecord? {
        guard let bytes = self.map[Key.lane(ticket.lane.number, of: ticket.owner)] else { return nil }
        let lane = LaneRecord(number: ticket.lane.number, bytes)
        return lane.id == ticket.lane ? lane : nil
    }

    private func store(_ lane: LaneRecord, of owner: UInt64) {
        self.map[Key.lane(lane.id.number, of: owner)] = lane.encoded
        while self[totalsOf: owner].isExceeded { self.closeOldestLane(of: owner) }
    }

    private func closeOldestLane(of owner: UInt64) {
        let prefix = Key.lanes(of: owner)
        guard let (key, bytes) = self.map.first(from: prefix), key.starts(with: prefix) else {
            fatalError("invariant broken: the user \(owner) has totals, but no lanes")
        }
        var lane = LaneRecord(number: Key.number(in: key, from: prefix.count), bytes)
        self.forgetSteps(of: &lane, owner: owner)
        self.map[key] = nil
        self[totalsOf: owner].lanes -= 1
    }

    private subscript(totalsOf owner: UInt64) -> LaneTotals {
        get {
            guard let bytes = self.map[Key.laneTotals(of: owner)] else { return LaneTotals() }
            return LaneTotals(lanes: bytes.word(at: 0), keptBytes: bytes.word(at: 8))
        }
        set {
            let bytes = [UInt8](words: newValue.lanes, newValue.keptBytes)
            self.map[Key.laneTotals(of: owner)] = newValue.lanes == 0 ? nil : bytes
        }
    }

    // MARK: Steps

    private func keptStep(_ index: UInt64, in lane: LaneRecord) -> KeptStep {
        guard let step = self.map[Key.step(index, in: lane.id.number)]?.withUnsafeBytes({ try? KeptStep($0) }) else {
            fatalError("invariant broken: step \(index) of lane \(lane.id.number) is missing or malformed")
        }
        return step
    }

    private func keep(_ step: KeptStep, in lane: inout LaneRecord, of owner: UInt64) {
        let bytes = step.encoded
        let size = UInt64(bytes.count) + Self.bytesPerStep
        self.map[Key.step(lane.steps, in: lane.id.number)] = bytes
        lane.steps += 1
        lane.keptBytes += size
        self[totalsOf: owner].keptBytes += size
    }

    private func forgetSteps(of lane: inout LaneRecord, owner: UInt64) {
        for index in 0..<lane.steps { self.map[Key.step(index, in: lane.id.number)] = nil }
        self[totalsOf: owner].keptBytes -= lane.keptBytes
        lane.steps = 0
        lane.keptBytes = 0
    }
}
