import Catalog
import NodeCore
import Replication

/// Nodes that join, leave and take each other's places while other faults happen: `kintsugi node`, and what becomes of the
/// machines. Two machines stand beside the cluster's first ones.
///
/// Bound (docs/fault-model.md): no disk is lost nor damaged while a change is under way.
struct NodeChanges {
    /// The newest that any node has had.
    var register: NodeRegister?
    var lastClient = Self.firstClient

    /// Beyond those of all other clients.
    static let firstClient: ClientID = 1 << 63
    static let machines = 2
}

extension World {
    /// The cluster's nodes; machines outside of it wait.
    var present: [SimulatedNode] { self.changes == nil ? self.nodes : self.nodes.filter { !$0.isOutside } }

    /// Those that are to vote.
    var voting: [SimulatedNode] {
        guard let register = self.changes?.register, register.version > 0 else { return self.present }
        return self.present.filter { register.wants($0.founder.node) }
    }

    func beginNodeChanges() {
        guard self.changes != nil else { return }
        self.after(.milliseconds(20)) { $0.followRegister() }
    }

    func injectNodeChange(_ draw: inout Random) {
        let asked = self.anyNode(&draw)
        let choice = draw.below(8)
        let other = self.anyNode(&draw)
        let incarnation = Incarnation(high: draw.next(), low: draw.next())
        guard self.mayChangeNodes(through: asked), let core = asked.core else { return }
        let change: NodeRegister.Change
        let spare = self.present.first { core.register.isAside($0.founder.node) }
        if choice < 4, let machine = self.nodes.first(where: { $0.isOutside && $0.joinsAs == nil }) {
            let member = MemberID(node: machine.founder.node, incarnation: incarnation)
            machine.joinsAs = member
            change = .add(member, address: "machine:\(machine.number)", as: choice == 0 ? .spare : .member)
        } else if other === asked || self.voting.count < 3 {
            return
        } else if let spare, spare !== other {
            change = .replace(other.founder.node, by: spare.founder.node)
        } else if choice == 7 {
            change = .drain(other.founder.node, !core.register.isAside(other.founder.node))
        } else if self.voting.count > 3 {
            change = .remove(other.founder.node)
        } else {
            return
        }
        self.request(change, of: other, through: asked)
    }

    func mayChangeNodes(through asked: SimulatedNode) -> Bool {
        self.changes != nil && asked.isRunning && !asked.isPaused && !asked.isStopping && !self.isChangingNodes
            && self.voting.allSatisfy { self.damage(of: $0).isEmpty }
    }

    func request(_ change: NodeRegister.Change, of other: SimulatedNode, through asked: SimulatedNode) {
        let core = asked.core!
        self.counts.nodeChanges += 1
        self.note(.nodeChange, asked, UInt64(other.number))
        self.changes!.lastClient += 1
        self.begin(asked)
        let command = CatalogCommand.changeNodes(change, madeOf: core.register.version).encoded()
        // One that is refused, or whose outcome nobody hears, is as good as any other: the register says what became of it.
        command.withUnsafeBytes {
            _ = try? core.submit(.write, command: $0, from: self.changes!.lastClient, to: .system)
        }
        self.scheduleTurn(asked)
    }

    /// Whether some node is on its way in or out, as far as anyone knows.
    var isChangingNodes: Bool {
        guard let register = self.changes?.register, register.version > 0 else { return false }
        let voters = self.voting.map(\.member).sorted()
        return register.nodes.contains(where: \.isLeaving)
            || self.nodes.contains { !$0.isOutside && register[$0.founder.node] == nil }
            || !self.livingGroups.allSatisfy { group in
                self.nodes.contains {
                    guard let core = $0.core, core.inspect(group)?.role == .leader else { return false }
                    return self.counts(voters, in: group, by: core)
                }
            }
    }

    /// Machines are started with what the register has, and end when it has them no more.
    private func followRegister() {
        guard self.phase != .done else { return }
        self.after(.milliseconds(20)) { $0.followRegister() }
        for core in self.nodes.compactMap(\.core) where core.register.version > self.changes!.register?.version ?? 0 {
            self.changes!.register = core.register
        }
        guard let register = self.changes!.register else { return }
        for machine in self.nodes {
            let known = register[machine.founder.node]
            if machine.isOutside {
                guard let member = machine.joinsAs, known?.member == member else { continue }
                self.letIn(machine, as: member, register)
            } else if known == nil, !machine.isGoing {
                // Its peers refuse it from now on; it may hear so later.
                machine.isGoing = true
                self.after(self.random.below(.milliseconds(500))) { $0.takeOut(machine) }
            } else if machine.hasLeft, known?.isLeaving == false {
                // Who was to take its place was removed.
                machine.hasLeft = false
                self.after(self.random.below(.milliseconds(200)), .start(machine.index, life: machine.life))
            }
        }
    }

    private func letIn(_ machine: SimulatedNode, as member: MemberID, _ register: NodeRegister) {
        self.note(.joins, machine)
        machine.isOutside = false
        machine.joinsAs = nil
        machine.founder = member
        machine.member = member
        machine.register = register
        self.after(self.random.below(.milliseconds(300)), .start(machine.index, life: machine.life))
    }

    /// It hears so from others, and ends at once.
    func removedWhileAway(_ machine: SimulatedNode) throws {
        let isRemoved = self.nodes.contains { node in
            node.core.map { $0.register.version > 0 && $0.register[machine.founder.node] == nil } ?? false
        }
        guard isRemoved else {
            throw Violation(.runsGrow, "node \(machine.number) takes itself for removed, and is not")
        }
        machine.hasLeft = true
        self.after(0) { world in
            var draw = Random(seed: world.random.next())
            world.kill(machine, &draw)
        }
    }

    private func takeOut(_ machine: SimulatedNode) {
        self.note(.leaves, machine)
        var draw = Random(seed: self.random.next())
        self.kill(machine, &draw)
        machine.isOutside = true
        machine.isGoing = false
        machine.hasLeft = false
        machine.register = nil
        machine.disk = SimulatedDisk()
        machine.expected = [DurableState()]
        (machine.lastRun, machine.begunRun) = (0, 0)
        (machine.image, machine.lostMember) = (nil, nil)
        machine.notedIncidents.removeAll()
        self.forgetRot(of: machine)
    }

    /// A client whose node is gone goes to another.
    func findNode(for slot: Int) {
        let node = self.nodes[self.clients.slots[slot].node]
        // What it still owes on the old connection it answers first.
        guard node.isOutside || node.hasLeft, self.clients.slots[slot].connection == 0 else { return }
        self.clients.slots[slot].node = self.anyNode(&self.random).index
    }

    /// Connections to nodes that are not known any more end.
    func keepRegister(of node: SimulatedNode) {
        node.register = node.core!.register
        for peer in self.nodes where !node.core!.roster.isKnown(peer.founder.node) {
            guard let link = node.peers[peer.index].link else { continue }
            self.connectionEnded(node, link, link.end(of: node.index))
            self.reset(link, from: link.end(of: node.index))
        }
    }
}
