import Accounts
import AdminAPI
import Catalog
import Formats
import NodeCore
import Replication
import Telemetry

/// Carries out administrative requests, whichever front end received them. Only on the core loop.
package struct AdminService {
    /// A command waits 5 s for the answer.
    private static let patienceForReports = Nanoseconds.seconds(4)

    let node: Runtime

    var core: NodeCore { self.node.core }

    /// The caller has been authorized.
    func carryOut(
        _ request: AdminRequest, as caller: AdminCaller, _ audit: PendingAudit, completion: @escaping AdminCompletion
    ) {
        self.node.begin()
        self.node.scheduleTurn()
        switch request {
        case .status: completion(.success(.status(self.status())))
        case .report: completion(.success(.report(self.node.report().visible(to: caller.restrictedName))))
        case .reports: self.fetchReports(for: caller.restrictedName, completion)
        case .incidents: completion(.success(.incidents(json: self.core.incidentsJSON(withOwn: true))))
        case .latestIncidents: completion(.success(.incidents(json: self.node.latestIncidents())))
        case .scrub(let now): completion(.success(.scrub(self.scrub(now: now))))
        case .resume: completion(self.resume())
        case .transfer(let group, let node): completion(self.transfer(group, to: node))
        case .space(let request): self.handle(request, completion)
        case .node(let request): self.handle(request, completion)
        case .quarantine(let request): self.handle(request, completion)
        case .files(let request): self.handle(request, as: caller, audit, completion)
        case .user(let request): self.handle(request, audit, completion)
        case .rotateKey: self.rotateKey(audit, completion)
        case .authority(let request): self.handle(request, audit, completion)
        case .balance(let mode): self.balance(mode, completion)
        case .unban(let incident): self.liftBans(of: incident, completion)
        case .audit: self.listAudit(completion)
        case .backup(let request): self.handle(request, completion)
        }
    }

    /// - Parameter user: nil for an administrator, who gets the peers' reports as they came.
    private func fetchReports(for user: String?, _ completion: @escaping AdminCompletion) {
        self.node.fetchPeerReports(within: Self.patienceForReports) { [node] peers in
            let visible = peers.compactMap { json -> [UInt8]? in
                guard user != nil else { return json }
                let report = AdminJSON.decode(NodeReport.self, from: String(decoding: json, as: UTF8.self))
                return report.map { AdminJSON.encode($0.visible(to: user)) }
            }
            completion(.success(.reports(own: node.report().visible(to: user), peers: visible)))
        }
    }

    private func resume() -> Result<AdminResponse, AdminError> {
        guard let status = self.core.proof.rollbackStatus else {
            return .success(.resumed(ResumeOutcome(resumes: false)))
        }
        guard status.mayContinue else {
            return .failure(.refused("the nodes that are present are no majority: \(self.node.rollbackAdvice ?? "")"))
        }
        self.core.proof.acceptLoss()
        return .success(.resumed(ResumeOutcome(resumes: true, aside: status.absent.map(\.number))))
    }

    private func transfer(_ name: String, to number: Int?) -> Result<AdminResponse, AdminError> {
        let groups = [.system] + self.core.spaces.map(\.group.id)
        guard let group = groups.first(where: { self.node.name(of: $0) == name }) else {
            return .failure(.refused("no group is called '\(name)'"))
        }
        if self.core.book.supervision(of: group) != nil, let supervisor = self.node.supervisor {
            return supervisor.transfer(group, to: number)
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
        let successor = number.map { NodeID(requested: $0) }
        // The transfer does not wait for this, because a space can have a majority while the cluster has none.
        if let hold = self.core.control.balancer.hold(group, at: successor) {
            self.node.write(hold.encoded(), to: .system) { _ in }
        }
        guard let leader = self.core.table.transfer(group, to: successor) else {
            return .failure(AdminError(.noQuorum, "the group '\(name)' has no known leader"))
        }
        return .success(.transfer(TransferOutcome(group: name, from: leader.number, to: number)))
    }
}

extension AdminCaller {
    /// Nil for an administrator.
    fileprivate var restrictedName: String? { self.login?.account.isAdministrator == false ? self.name : nil }
}

extension AdminError {
    init(_ refusal: SpaceRefusal) { self.init(refusal.kind == .refused ? .refused : .timedOut, refusal.description) }
}

extension NodeID {
    var number: Int { Int(self.rawValue) }

    /// A number out of range becomes 0, which no node has.
    init(requested number: Int) { self.init(UInt32(exactly: number) ?? 0) }
}
