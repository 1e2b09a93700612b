import Files
import NodeCore
import ProxyRouting
import Replication
import S3Proxy

/// The S3 side of `kintsugi proxy`, with its real deliveries, lanes and choice of nodes. Its links break, and a request may reach its
/// node long after the proxy has left.
final class SimulatedS3Proxy: FilesPart {
    /// What an application gets.
    enum Outcome {
        case replies([FilesReply])
        /// The tag of each item of the body, by its offset.
        case downloaded([(tag: EntityTag, offset: UInt64)])
        case failed
    }

    private final class Transfer {
        let request: SimulatedS3Request
        let done: (Outcome) throws -> Void
        var delivery: S3Delivery<Int>
        var link: Link?
        var items: [(tag: EntityTag, offset: UInt64)] = []

        init(_ request: SimulatedS3Request, _ delivery: S3Delivery<Int>, done: @escaping (Outcome) throws -> Void) {
            self.request = request
            self.delivery = delivery
            self.done = done
        }
    }

    private final class Link {
        let node: SimulatedNode
        let process: FilesProcess
        var lastArrival: Nanoseconds = 0

        init(to process: FilesProcess) {
            self.node = process.node
            self.process = process
        }
    }

    /// Longer than any run's faults, so that no request is given up for time.
    private static let patience = Nanoseconds.seconds(3600)
    private static let address = BucketAddress(host: "localhost", target: "/photos")

    private lazy var choice = NodeChoice(self.present.map(\.index))
    private var lanes = S3LanePool()
    private var transfers: [Transfer] = []
    private var marks: Set<BucketMark> = []

    /// No recovery or change of strategy has ended a lane, so every request can be judged.
    var hasKeptItsHistory: Bool { self.marks.count <= 1 }

    private var instant: Instant { Instant(nanoseconds: self.now) }

    func begin() { self.after(.milliseconds(20)) { try self.tick() } }

    func send(_ request: SimulatedS3Request, done: @escaping (Outcome) throws -> Void) throws {
        let lane = request.isChange ? self.lanes.take(for: Self.address) : nil
        let delivery = S3Delivery<Int>(request.isChange ? .change(Self.address, lane) : .read, patience: Self.patience)
        let transfer = Transfer(request, delivery, done: done)
        self.transfers.append(transfer)
        try self.proceed(transfer)
    }

    // MARK: The shell

    private func tick() throws {
        guard self.phase != .done else { return }
        self.after(.milliseconds(20)) { try self.tick() }
        self.choice.replaceNodes(by: self.present.map(\.index))
        self.choice.tick(now: self.instant)
        for node in self.present { self.probe(node) }
        for transfer in self.transfers {
            if let link = transfer.link, self.isReset(link) || self.choice.shouldLeave(link.node.index) {
                try self.end(link, of: transfer)
            } else {
                try self.proceed(transfer)
            }
        }
    }

    private func probe(_ node: SimulatedNode) {
        if node.takesRequests {
            self.choice.noteServing(node.index)
        } else if node.power == .down || node.isAwake {
            self.choice.noteFailure(of: node.index, isAlive: false)
        }
    }

    private func proceed(_ transfer: Transfer) throws {
        while transfer.link == nil {
            switch transfer.delivery.next(
                now: self.instant, choose: { self.choice.node(after: $0) }, isWell: self.choice.isWell)
            {
            case .send(let note, let node): self.send(note, of: transfer, to: node)
            case .wait: return
            case .giveUp: return try self.finish(transfer, .failed)
            }
        }
    }

    private func finish(_ transfer: Transfer, _ outcome: Outcome) throws {
        transfer.link = nil
        self.transfers.removeAll { $0 === transfer }
        if let lane = transfer.delivery.lane { self.lanes.giveBack(lane) }
        self.world.counts.proxy.replies += 1
        try transfer.done(outcome)
    }

    private func take(_ answer: SimulatedS3Answer, for transfer: Transfer) throws {
        switch answer {
        case .whole(let note, let replies):
            transfer.link = nil
            if note == .stale { self.lanes.forgetLanes(for: Self.address) }
            if transfer.delivery.answered(note, now: self.instant) == .pass {
                return try self.finish(transfer, .replies(replies))
            }
        case .unjudged: return try self.finish(transfer, .failed)
        case .head(let note):
            if transfer.delivery.answered(note, now: self.instant) == .discard { transfer.link = nil }
        case .item(let tag, let offset):
            transfer.items.append((tag, offset))
            transfer.delivery.passed(bytes: 1)
            if transfer.items.count == SimulatedS3Request.downloadLength {
                return try self.finish(transfer, .downloaded(transfer.items))
            }
        }
        try self.proceed(transfer)
    }

    // MARK: Links

    private func send(_ note: ProxyNote, of transfer: Transfer, to node: Int) {
        guard let process = self.files.processes[node] else {
            return transfer.delivery.linkEnded(wasConnected: false, now: self.instant)
        }
        let link = Link(to: process)
        transfer.link = link
        let exchange = SimulatedS3Exchange(at: process) { answer in
            link.lastArrival = max(link.lastArrival + 1, self.now + self.delay())
            self.after(link.lastArrival - self.now) {
                if transfer.link === link { try self.take(answer, for: transfer) }
            }
        }
        let isBroken = self.phase == .faults && self.random.chance(1, in: 4)
        let isLate = isBroken && self.random.chance(1, in: 2)
        process.after(isLate ? self.random.below(.milliseconds(300)) : self.delay()) {
            self.marks.insert(BucketMark(group: process.group, era: process.core.era(of: process.group)))
            exchange.serve(transfer.request, note)
        }
        if isBroken { self.after(self.random.below(.milliseconds(10))) { try self.end(link, of: transfer) } }
    }

    private func delay() -> Nanoseconds { 50_000 + self.random.below(500_000) }

    /// A machine without power answers nothing.
    private func isReset(_ link: Link) -> Bool {
        self.files.processes[link.node.index] !== link.process && link.node.power != .off
    }

    private func end(_ link: Link, of transfer: Transfer) throws {
        guard transfer.link === link else { return }
        transfer.link = nil
        self.world.counts.proxy.moves += 1
        transfer.delivery.linkEnded(wasConnected: true, now: self.instant)
        try self.proceed(transfer)
    }
}
