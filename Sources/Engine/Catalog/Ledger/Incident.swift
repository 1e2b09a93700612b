package import Replication

/// One line of `kintsugi incidents`. It is a view of facts until it is closed, which waits for the count of its loss.
package struct Incident: Equatable, Sendable {
    package enum Kind: UInt8, Sendable {
        case node = 1
        case network = 2
        case data = 3
    }

    package enum State: UInt8, Sendable {
        case open, repaired, closed
    }

    /// P_r: the nodes in full service, of all.
    package struct Sample: Sendable, Equatable, BitwiseCopyable {
        package var serving: UInt32
        package var all: UInt32

        package init(serving: UInt32, all: UInt32) {
            self.serving = serving
            self.all = all
        }
    }

    /// P_r after 1, 5 and 30 s, and at the end.
    package struct Rates: Equatable, Sendable {
        private static let ages: [Nanoseconds] = [.seconds(1), .seconds(5), .seconds(30), .max]

        package internal(set) var samples: [Sample?] = [nil, nil, nil, nil]

        package var atClose: Sample? {
            get { self.samples[3] }
            set { self.samples[3] = newValue }
        }
        var nodes: Int? { self.samples.lazy.compactMap { $0 }.first.map { Int($0.all) } }

        /// Takes the samples that are due. Once the condition is over, the later ones repeat the rate at its end.
        /// - Parameter isWatched: false if an earlier run detected it. A sample that was due then is left out.
        mutating func sample(at age: Nanoseconds, isWatched: Bool, isOver: Bool, _ rate: () -> Sample) {
            for at in Self.ages.indices where self.samples[at] == nil {
                let isDue = age >= Self.ages[at]
                if isDue ? isWatched : isOver { self.samples[at] = rate() }
            }
        }

        mutating func fill(from other: Rates) {
            if self != other { self.samples = zip(self.samples, other.samples).map { $0 ?? $1 } }
        }
    }

    /// 0 until the ledger has given it one.
    package var id: UInt64 = 0
    package var state = State.open
    package var cause = Cause.unexplained
    package var node = NodeID(0)
    package var run: Run = 0
    /// The node at fault; or the ends of a link, one side of a partition, or all nodes that were down.
    package var nodes: [NodeID] = []
    var links: [[NodeID]] = []
    package var count: UInt64 = 1
    var observer = NodeID(0)
    package var detected = WallTime(nanoseconds: 0)
    /// T_r, the detection time: from the last sign of health until the detection.
    package var window: Nanoseconds = 0
    /// For how long after the detection some space was out of service. Nil if none was, or one still is.
    package var outage: Nanoseconds?
    /// If no node ran: from the detection until the first one served again.
    var blackout: Nanoseconds?
    /// From the detection until the nodes at fault were in full service.
    package var back: Nanoseconds?
    /// D, the longest wait of a request, for each node at which one waited.
    package var delays: [NodeID: Nanoseconds] = [:]
    package var refused: UInt64 = 0
    package var rates = Rates()
    package var failovers: [Failover] = []
    var bytesRepaired: UInt64 = 0
    var actions: [String] = []

    package var kind: Kind { self.cause.kind }
    /// T_c, the repair time: from the detection until service resumed, or without an outage until the nodes were back.
    package var repair: Nanoseconds? { self.outage ?? self.back }
    /// R = T_r + T_c.
    package var recovery: Nanoseconds? { self.outage.map { saturating(self.window, $0) } }

    /// From the last sign of health until the node or link was in full service.
    package var wayBack: Nanoseconds? {
        self.back.map { saturating($0, self.kind == .data && self.cause != .diskLost ? 0 : self.window) }
    }
}
