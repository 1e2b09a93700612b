import Replication

/// A workload, a kind of fault or a check. The world owns it, and it keeps its own state.
class WorldPart {
    unowned let world: World
    lazy var random = self.options.generator(of: "\(Self.self)")

    init(_ world: World) { self.world = world }
}

/// What nearly every part needs of the world.
extension WorldPart {
    var options: SimulationOptions { self.world.options }
    var schedule: FaultSchedule { self.world.schedule }
    var mayLoseTails: Bool { self.world.mayLoseTails }
    var now: Nanoseconds { self.world.now }
    var phase: World.Phase { self.world.phase }
    var nodes: [SimulatedNode] { self.world.nodes }
    var present: [SimulatedNode] { self.world.present }
    var voting: [SimulatedNode] { self.world.voting }
    var faults: Faults { self.world.faults }
    var checks: Checks { self.world.checks }
    var operations: [Operation] { self.world.clientLoad.clients.operations }

    func anyNode(_ draw: inout Random) -> SimulatedNode { self.world.anyNode(&draw) }
    func begin(_ node: SimulatedNode) { self.world.begin(node) }
    func scheduleTurn(_ node: SimulatedNode) { self.world.scheduleTurn(node) }
    func after(_ delay: Nanoseconds, _ event: World.Event) { self.world.after(delay, event) }

    func after(_ delay: Nanoseconds, call body: @escaping () throws -> Void) {
        self.world.after(delay) { _ in try body() }
    }

    func note(_ kind: TraceEvent.Kind, _ node: SimulatedNode?, _ a: UInt64 = 0, _ b: UInt64 = 0) {
        self.world.note(kind, node, a, b)
    }

    /// Mostly short, now and then long against the timeouts.
    static func length(_ draw: inout Random) -> Nanoseconds {
        draw.chance(1, in: 3) ? draw.below(2_000_000_000) : 10_000_000 + draw.below(400_000_000)
    }
}
