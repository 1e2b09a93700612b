import Formats
import NodeCore
import Replication

/// What two nodes tell each other when they connect.
struct Hello {
    var node: Int
    var member: MemberID
    var run: RunMark
    var history: RunHistory
    var version: UInt16
}

/// One connection between two processes: end 0 dialled, end 1 accepted. Each way is in order and loses nothing; what
/// can not arrive waits, as a kernel sends it again.
final class SimulatedConnection {
    enum State {
        case handshaking, established, closed
    }

    enum Payload {
        /// The last word of the handshake.
        case hello(Hello)
        case bytes([UInt8])
        case end
    }

    /// What is on its way to one end.
    struct Lane {
        var payloads: [Payload] = []
        var first = 0
        var lastArrival: Nanoseconds = 0
        /// Arrivals that found the way cut, and wait for its healing; and since when.
        var stalled = 0
        var stalledSince: Nanoseconds = 0

        mutating func next() -> Payload? {
            guard self.first < self.payloads.count else { return nil }
            defer { self.first += 1 }
            return self.payloads[self.first]
        }

        mutating func removeAll() {
            self.payloads.removeAll()
            self.first = 0
            self.stalled = 0
        }
    }

    let nodes: [Int]
    let lives: [Int]
    /// Of end 0.
    let dial: UInt64
    var states: [State] = [.handshaking, .handshaking]
    /// Carries nothing any more, whatever heals.
    var isDead = false
    /// By the end that it leads to.
    var lanes: [Lane] = [Lane(), Lane()]

    init(dialler: Int, life: Int, acceptor: Int, acceptorLife: Int, dial: UInt64) {
        self.nodes = [dialler, acceptor]
        self.lives = [life, acceptorLife]
        self.dial = dial
    }

    func end(of node: Int) -> Int { self.nodes[0] == node ? 0 : 1 }
}

/// Which ways are cut, and how slow they are.
struct SimulatedNetwork {
    private let count: Int
    /// From and to: so many reasons why nothing arrives.
    private var cuts: [Int]
    /// As `cuts`, of one kind of packets alone.
    private var streamCuts: [Int]
    private var datagramCuts: [Int]
    private var extra: [Nanoseconds]
    private var base: [Nanoseconds]
    /// Added to every way.
    var latency: Nanoseconds = 0
    /// Added to the ways from and to one node.
    var distant: (node: Int, latency: Nanoseconds)?
    /// The links to some nodes have a rate, which their senders share.
    private var narrow: [Int: (bytesPerSecond: Int, freeAt: Nanoseconds)] = [:]
    /// From and to: until when a large message is on such a link.
    private var busyUntil: [[Int]: Nanoseconds] = [:]
    /// All that are not closed at both ends.
    var connections: [SimulatedConnection] = []

    var random: Random

    init(nodes: Int, random: Random) {
        self.random = random
        self.count = nodes
        self.cuts = Array(repeating: 0, count: nodes * nodes)
        self.extra = Array(repeating: 0, count: nodes * nodes)
        self.streamCuts = self.cuts
        self.datagramCuts = self.cuts
        self.base = []
        for _ in 0..<nodes * nodes { self.base.append(50_000 + self.random.below(400_000)) }
    }

    enum Packets {
        case all, streams, datagrams
    }

    /// Whether streams do not get through.
    func isCut(_ from: Int, _ to: Int) -> Bool {
        self.cuts[from * self.count + to] > 0 || self.streamCuts[from * self.count + to] > 0
    }

    func losesDatagrams(_ from: Int, _ to: Int) -> Bool {
        self.cuts[from * self.count + to] > 0 || self.datagramCuts[from * self.count + to] > 0
    }

    mutating func cut(_ from: Int, _ to: Int, _ packets: Packets = .all) { self.change(from, to, packets, by: 1) }

    /// True where the way is open for streams now.
    mutating func mend(_ from: Int, _ to: Int, _ packets: Packets = .all) -> Bool {
        self.change(from, to, packets, by: -1)
        return !self.isCut(from, to)
    }

    private mutating func change(_ from: Int, _ to: Int, _ packets: Packets, by step: Int) {
        let at = from * self.count + to
        switch packets {
        case .all: self.cuts[at] = max(0, self.cuts[at] + step)
        case .streams: self.streamCuts[at] = max(0, self.streamCuts[at] + step)
        case .datagrams: self.datagramCuts[at] = max(0, self.datagramCuts[at] + step)
        }
    }

    mutating func slow(_ from: Int, _ to: Int, by extra: Nanoseconds) { self.extra[from * self.count + to] = extra }

    mutating func narrow(to node: Int, bytesPerSecond: Int?) { self.narrow[node] = bytesPerSecond.map { ($0, 0) } }

    /// Returns how long the bytes wait for the link, and take on it.
    mutating func transmit(_ bytes: Int, _ from: Int, _ to: Int, now: Nanoseconds) -> Nanoseconds {
        guard let link = self.narrow[to] else { return 0 }
        let end = max(link.freeAt, now) + Nanoseconds(bytes) * .seconds(1) / Nanoseconds(link.bytesPerSecond)
        self.narrow[to]!.freeAt = end
        if bytes > 4096 { self.busyUntil[[from, to]] = end }
        return end - now
    }

    /// How long it takes until no more than so many bytes wait for the link to a node.
    func timeUntilRoom(to node: Int, ahead bytes: Int, now: Nanoseconds) -> Nanoseconds {
        guard let link = self.narrow[node] else { return 0 }
        let limit = now + Nanoseconds(bytes) * .seconds(1) / Nanoseconds(link.bytesPerSecond)
        return link.freeAt - min(link.freeAt, limit)
    }

    /// As `PeerTransport` learns it from the kernel.
    func isBusy(_ one: Int, _ other: Int, now: Nanoseconds) -> Bool {
        !self.busyUntil.isEmpty
            && [[one, other], [other, one]].contains { self.busyUntil[$0] ?? 0 > now && !self.isCut($0[0], $0[1]) }
    }

    mutating func healAll() {
        self.narrow = [:]
        (self.latency, self.distant) = (0, nil)
        for at in self.cuts.indices {
            self.cuts[at] = 0
            self.streamCuts[at] = 0
            self.datagramCuts[at] = 0
            self.extra[at] = 0
        }
    }

    mutating func delay(_ from: Int, _ to: Int) -> Nanoseconds {
        let at = from * self.count + to
        let slow = self.extra[at] > 0 ? self.random.below(self.extra[at]) : 0
        let distance = self.distant.map { $0.node == from || $0.node == to ? $0.latency : 0 } ?? 0
        return distance + self.base[at] + self.random.below(self.base[at]) + slow + self.latency
    }
}
