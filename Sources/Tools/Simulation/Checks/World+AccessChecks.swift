import Accounts
import Catalog
import NodeCore
import Replication

/// The checks of the workload `access`.
extension World {
    /// A removed node is not waited for, and no longer has a peer to serve with.
    private var runningMembers: [SimulatedNode] {
        let newest = self.nodes.compactMap(\.core?.register).max { $0.version < $1.version }
        return self.nodes.filter { $0.isRunning && newest?[$0.member.node] != nil }
    }

    /// Paused nodes count too: they could go on at this instant.
    func checkAccess() throws {
        // Disks that go back take acknowledged changes with them, which the fault model allows.
        guard let load = self.access, self.schedule.model[.rollback] == 0 else { return }
        let members = self.runningMembers.map { (node: $0, process: self.accessProcess(of: $0)) }
        for (node, process) in members {
            if let served = process.served, node.instant(at: self.now) < served.leaseEnd,
                let right = served.table[AccessLoad.user]?.grants.first?.space, UInt64(right)! < load.oldestRight
            {
                throw Violation(
                    .revocationsHold, "node \(node.number) accepts right \(right) after change \(load.oldestRight)")
            }
            if let other = members.first(where: { !process.keys.accepted.contains($0.process.keys.key) }) {
                throw Violation(
                    .nodesShareAKey,
                    "node \(node.number), at step \(process.keys.version), refuses the key of node "
                        + "\(other.node.number), at step \(other.process.keys.version)")
            }
        }
    }

    /// No rotation is under way, and every node serves the catalog's users and has confirmed them.
    var isAccessSettled: Bool {
        guard self.access != nil, self.schedule.model[.rollback] == 0 else { return true }
        return self.present.allSatisfy { node in
            guard let records = node.core?.accounts, let served = self.accessProcess(of: node).served else {
                return false
            }
            let confirmation = records.confirmation(of: node.member.node)
            return !records.keys.isRotating && confirmation.keyVersion == records.keys.version
                && served.table == records.table && confirmation.generation == records.table.generation
                && (records.table.accounts.isEmpty || node.instant(at: self.now) < served.leaseEnd)
        }
    }

    /// Asks for what an operator's commands ask before they change anything, in whatever state the node is.
    func checkPlans(of node: SimulatedNode, _ draw: inout Random) throws {
        let core = node.core!
        self.begin(node)
        self.scheduleTurn(node)
        let subject = self.anyNode(&draw).member.node
        let successor = self.anyNode(&draw).member.node
        var changes: [NodeRegister.Change] = [.remove(subject), .drain(subject, true)]
        if successor != subject { changes.append(.replace(subject, by: successor)) }
        for change in changes {
            guard let plan = try? core.control.planner.plan(change) else { continue }
            let remainingUp = core.register.nodes.count { $0.node != subject && core.isUp($0.node) }
            guard 2 * remainingUp > plan.nodes, 2 * plan.after < plan.nodes else {
                throw Violation(.plansAreSound, "node \(node.number) allows \(change) with \(remainingUp) up: \(plan)")
            }
        }

        var wish = SpaceTable.Wish(name: "planned", kind: .cache, members: core.nodes)
        wish.strategy = self.options.strategy
        wish.copies = 1 + UInt8(draw.below(UInt64(core.nodes.count) + 1))
        guard (try? core.control.planner.place(&wish)) != nil else { return }
        let copies = Int(wish.copies)
        let prefersUp = !wish.isPlaced || wish.members.count == copies || wish.members.allSatisfy { core.isUp($0.node) }
        let hasAllWriters = core.nodes.allSatisfy {
            !core.disks.takesWrites($0.node, for: .contents) || wish.members.contains($0)
        }
        guard Set(wish.members).intersection(core.nodes).count >= copies, prefersUp, hasAllWriters else {
            throw Violation(.plansAreSound, "node \(node.number) places \(copies) copies on \(wish.members)")
        }
    }
}
