import NodeCore

/// Clients or operators that use the cluster, with what they expect of it. A run has several: see `World.loads`.
protocol SimulatedLoad: AnyObject {
    /// Queues its first events.
    func begin()
    /// Whether `take` is also offered the word that a waiting request was admitted.
    var hearsAdmissions: Bool { get }
    /// - Returns: false if the reply is for another load.
    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) throws -> Bool
    /// Comes before a turn's replies, for clients that miss messages when their node skips entries.
    func noteSkips(_ events: [NodeEvent], _ node: SimulatedNode)
    /// Also called for each node at the end of a run, passed or failed: no thread may outlive the world.
    func processEnded(at node: SimulatedNode)
    /// What it still waits for after the healing, in a few words. Nil once it has settled.
    var lack: String? { get }
    /// Called when all is quiet.
    func checkEnd() throws
    func add(to report: inout SimulationReport)
}

extension SimulatedLoad {
    func begin() {}
    var hearsAdmissions: Bool { false }
    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) throws -> Bool { false }
    func noteSkips(_ events: [NodeEvent], _ node: SimulatedNode) {}
    func processEnded(at node: SimulatedNode) {}
    var lack: String? { nil }
    func checkEnd() throws {}
    func add(to report: inout SimulationReport) {}
}
