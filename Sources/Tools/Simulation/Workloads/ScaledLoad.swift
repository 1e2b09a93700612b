import Cache
import Catalog
import NodeCore
import Replication

/// Caches whose number and sizes are drawn evenly over the orders of magnitude. Each write is a transaction on keys of
/// its own, so the final state shows whether it took effect, and whether whole.
final class ScaledLoad: WorldPart, SimulatedLoad {
    private struct Write {
        let group: GroupID
        let keys: Int
        let valueBytes: Int
        var outcome = Reply.Outcome.unknown
    }

    private static let firstClient: ClientID = SpaceLoad.firstClient

    private lazy var spaces = self.random.magnitude(in: 1...200)
    /// The others stay idle.
    private lazy var busySpaces = self.random.magnitude(in: 1...self.spaces)
    private lazy var sizes = DrawnSizes(self.world, maxWriteBytes: 8 << 20, maxTotalBytes: 32 << 20)
    private var writes: [Write] = []

    func begin() { self.after(.milliseconds(300)) { self.act() } }

    private func act() {
        guard self.phase == .faults else { return }
        self.after(self.random.below(.milliseconds(100))) { self.act() }
        let node = self.anyNode(&self.random)
        guard node.takesRequests, let core = node.core else { return }
        self.begin(node)
        self.scheduleTurn(node)
        let known = core.spaces.dropFirst()
        if core.nodes.count == self.voting.count, core.inspect(.system)?.role == .leader {
            for number in (0..<self.spaces).dropFirst(known.count).prefix(32) {
                var wish = SpaceTable.Wish(name: "scaled-\(number)", kind: .cache, members: core.nodes)
                wish.strategy = self.options.strategy
                _ = CatalogCommand.create(wish).encoded().withUnsafeBytes {
                    try? core.submit(.write, command: $0, from: Self.firstClient, to: .system)
                }
            }
        }
        guard let space = known.prefix(self.busySpaces).randomElement(using: &self.random),
            let bytes = self.sizes?.nextWrite()
        else { return }
        self.write(bytes, to: space.group.id, at: core)
    }

    private func write(_ bytes: Int, to group: GroupID, at core: NodeCore) {
        let keys = self.random.magnitude(in: 1...min(bytes, 1000))
        self.writes.append(Write(group: group, keys: keys, valueBytes: bytes / keys))
        let number = self.writes.count
        let commands = (0..<keys).map {
            CommandCoding.encode(.set, [Self.key($0, of: number), self.value(of: number)])
        }
        do {
            _ = try (keys == 1 ? commands[0] : CommandCoding.encode(.exec, [[0, 0, 0, 0]] + commands)).withUnsafeBytes {
                try core.submit(.write, command: $0, from: Self.firstClient + ClientID(number), to: group)
            }
        } catch { self.writes[number - 1].outcome = .notWritten }
    }

    private static func key(_ key: Int, of number: Int) -> [UInt8] { Array("\(number):\(key)".utf8) }

    private func value(of number: Int) -> [UInt8] {
        Array(repeating: UInt8(truncatingIfNeeded: number), count: self.writes[number - 1].valueBytes)
    }

    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) -> Bool {
        if case .notice = reply.outcome { return false }
        guard reply.client > Self.firstClient, reply.client - Self.firstClient <= self.writes.count else {
            return reply.client == Self.firstClient
        }
        node.core!.desk.closed(reply.client)
        self.writes[Int(reply.client - Self.firstClient) - 1].outcome = reply.outcome
        return true
    }

    func checkEnd() throws {
        for (number, write) in zip(1..., self.writes) {
            let cache = self.present[0].core?.machine(of: write.group) as? CacheMachine
            let expected = Array("$\(write.valueBytes)\r\n".utf8) + self.value(of: number) + "\r\n".utf8
            let found = (0..<write.keys).count { key in
                guard let cache else { return false }
                var call = Call(index: 0, time: cache.time, clock: cache.time)
                call.budget = .max
                _ = CommandCoding.encode(.get, [Self.key(key, of: number)]).withUnsafeBytes { cache.read($0, &call) }
                return call.reply == expected
            }
            guard found == 0 || found == write.keys && write.outcome != .notWritten else {
                throw Violation(.exactlyOnce, "\(found) keys are there of \(write)")
            }
            guard found > 0 || write.outcome != .answered || self.mayHaveLostTail(of: write.group) else {
                throw Violation(.noAcknowledgedWriteLost, "\(write) is gone")
            }
        }
    }

    private func mayHaveLostTail(of group: GroupID) -> Bool {
        self.mayLoseTails && (self.world.counts.disksLost > 0 || !self.checks.tails.cutOff(group).isEmpty)
    }
}

extension Random {
    /// Each doubling within the range is about as likely as any other.
    mutating func magnitude(in range: ClosedRange<Int>) -> Int {
        let doublings = Int.bitWidth - (range.upperBound / range.lowerBound).leadingZeroBitCount
        let least = range.lowerBound << self.below(UInt64(doublings))
        return min(range.upperBound, least + Int(self.below(UInt64(least))))
    }
}
