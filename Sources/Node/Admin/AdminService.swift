package import AdminAPI
import Catalog
import Formats
import NodeCore
import Replication
import Telemetry

/// Who makes an administrative request. The front end has authenticated them.
package enum AdminCaller: Sendable {
    /// Knows the clients' password, or reached a node that has none. May make every request.
    case defaultUser
}

/// Carries out administrative requests, whichever front end received them. Only on the core loop.
package struct AdminService {
    let node: Runtime

    var core: NodeCore { self.node.core }

    /// - Parameter completion: called once, on the core loop, possibly before this call returns.
    package func handle(_ request: AdminRequest, as caller: AdminCaller, completion: @escaping AdminCompletion) {
        self.node.begin()
        self.node.scheduleTurn()
        switch request {
        case .status: completion(.success(.status(self.status())))
        case .report:
            guard let report = self.node.configuration.monitor?.snapshot?.report else {
                return completion(.failure(.timedOut("the node is starting, and has no report yet")))
            }
            completion(.success(.report(report)))
        case .incidents: completion(.success(.incidents(json: self.core.incidentsJSON(withOwn: true))))
        case .latestIncidents: completion(.success(.incidents(json: self.node.latestIncidents())))
        case .scrub(let now): completion(.success(.scrub(self.scrub(now: now))))
        case .resume: completion(self.resume())
        case .transfer(let group, let node): completion(self.transfer(group, to: node))
        case .space(let request): self.handle(request, completion)
        case .node(let request): self.handle(request, completion)
        case .quarantine(let request): self.handle(request, completion)
        case .files(let request):
            guard let service = self.node.service(for: .files) else {
                return completion(.failure(.refused("this node serves no files")))
            }
            service.administer(request) { completion($0.mapError { AdminError($0) }) }
        }
    }

    private func resume() -> Result<AdminResponse, AdminError> {
        guard let status = self.core.rollbackStatus else { return .success(.resumed(ResumeOutcome(resumes: false))) }
        guard status.mayContinue else {
            return .failure(.refused("the nodes that are present are no majority: \(self.node.rollbackAdvice ?? "")"))
        }
        self.core.acceptLoss()
        return .success(.resumed(ResumeOutcome(resumes: true, aside: status.absent.map(\.number))))
    }

    private func transfer(_ name: String, to number: Int?) -> Result<AdminResponse, AdminError> {
        let groups = [.system] + self.core.spaces.map(\.group.id)
        guard let group = groups.first(where: { self.node.name(of: $0) == name }) else {
            return .failure(.refused("no group is called '\(name)'"))
        }
        if let number {
            guard self.node.nodes.nodes.contains(where: { $0.node.number == number }) else {
                return .failure(.refused("no node has the number '\(number)'"))
            }
            let placement = self.core.spaces.first { $0.group.id == group }?.placement
            guard placement?.wants(NodeID(requested: number)) ?? true else {
                return .failure(.refused("node \(number) keeps no copy of '\(name)'"))
            }
        }
        guard let leader = self.core.transfer(group, to: number.map { NodeID(requested: $0) }) else {
            return .failure(AdminError(.noQuorum, "the group '\(name)' has no known leader"))
        }
        return .success(.transfer(TransferOutcome(group: name, from: leader.number, to: number)))
    }
}

extension AdminError {
    init(_ refusal: SpaceRefusal) { self.init(refusal.kind == .refused ? .refused : .timedOut, refusal.description) }
}

extension NodeID {
    var number: Int { Int(self.rawValue) }

    /// A number out of range becomes 0, which no node has.
    init(requested number: Int) { self.init(UInt32(exactly: number) ?? 0) }
}
