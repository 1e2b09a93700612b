import Node
import NodeCore
import Replication

/// Puts the program's state machine into the space `default`, which the catalog lists as a cache. It has no ports: the program
/// is its only client.
struct OwnService: Service {
    let kind = SpaceKind.cache
    let ports: [ServicePort] = []
    let board: StatusBoard
    let makeMachine: @Sendable () -> any StateMachine

    func open(_ context: ServiceContext) -> OpenService {
        OpenService(makeMachine: { _ in self.makeMachine() }, attach: { StatusReporter(node: $0, board: self.board) })
    }
}

private final class StatusReporter: RunningService {
    let servers: [any SpaceServer] = []
    private let node: ServiceHost
    private let board: StatusBoard

    init(node: ServiceHost, board: StatusBoard) {
        self.node = node
        self.board = board
    }

    func handle(_ event: ServiceEvent) {
        switch event {
        case .beganServing, .tick: self.report()
        case .second, .accountsChanged, .spacesChanged, .spaceOpened, .spaceDropped, .stateReplaced: break
        }
    }

    private func report() {
        guard let group = self.node.groups.first(where: { $0.id == .default }) else { return }
        var status = KintsugiNode.Status()
        status.isServing = self.node.hasServed
        status.leader = group.leader.map { Int($0.rawValue) }
        status.isLeader = group.role == .leader
        status.term = group.term
        status.reachablePeers = self.node.peers.filter(\.isUp).map { Int($0.node.rawValue) }.sorted()
        status.isDiskHealthy = self.node.isDiskWell
        self.board.post(status)
    }
}
