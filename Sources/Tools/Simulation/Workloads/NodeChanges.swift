import Catalog
import NodeCore
import Replication

/// Nodes that join, leave and take each other's places while other faults happen: `kintsugi node`, and what becomes of the
/// machines. Two machines stand beside the cluster's first ones.
///
/// Bound (docs/fault-model.md): no disk is lost nor damaged while a change is under way.
final class NodeChanges: WorldPart, SimulatedLoad {
    /// The newest that any node has had.
    private(set) var register: NodeRegister?
    private var lastClient = NodeChanges.firstClient

    /// Beyond those of all other clients.
    static let firstClient: ClientID = 1 << 63
    static let machines = 2

    func begin() { self.after(.milliseconds(20)) { self.followRegister() } }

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

    private func mayChangeNodes(through asked: SimulatedNode) -> Bool {
        asked.takesRequests && !self.isUnderWay
            && self.voting.allSatisfy { self.faults.bound.damage(of: $0).isEmpty }
    }

    private func request(_ change: NodeRegister.Change, of other: SimulatedNode, through asked: SimulatedNode) {
        let core = asked.core!
        self.world.counts.nodeChanges += 1
        self.note(.nodeChange, asked, UInt64(other.number))
        self.lastClient += 1
        self.begin(asked)
        // One that is refused, or whose outcome nobody hears, is as good as any other: the register says what became of it.
        core.offer(.changeNodes(change, madeOf: core.register.version), from: self.lastClient)
        self.scheduleTurn(asked)
    }

    /// Whether some node is on its way in or out, as far as anyone knows.
    var isUnderWay: Bool {
        guard let register = self.register, register.version > 0 else { return false }
        let voters = self.voting.map(\.member).sorted()
        return register.nodes.contains(where: \.isLeaving)
            || self.nodes.contains { !$0.isOutside && register[$0.founder.node] == nil }
            || !self.world.livingGroups.allSatisfy { group in
                self.nodes.contains {
                    guard let core = $0.core, core.inspect(group)?.role == .leader else { return false }
                    return self.world.counts(voters, in: group, by: core)
                }
            }
    }

    /// Machines are started with what the register has, and end when it has them no more.
    private func followRegister() {
        guard self.phase != .done else { return }
        self.after(.milliseconds(20)) { self.followRegister() }
        for core in self.nodes.compactMap(\.core) where core.register.version > self.register?.version ?? 0 {
            self.register = core.register
        }
        guard let register = self.register else { return }
        for machine in self.nodes {
            let known = register[machine.founder.node]
            if machine.isOutside {
                guard let member = machine.joinsAs, known?.member == member else { continue }
                self.letIn(machine, as: member, register)
            } else if known == nil, !machine.isGoing {
                // Its peers refuse it from now on; it may hear so later.
                machine.isGoing = true
                self.after(self.random.below(.milliseconds(500))) { self.takeOut(machine) }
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

    private func takeOut(_ machine: SimulatedNode) {
        self.note(.leaves, machine)
        var draw = Random(seed: self.random.next())
        self.world.kill(machine, &draw)
        machine.isOutside = true
        machine.isGoing = false
        machine.hasLeft = false
        machine.register = nil
        machine.disk = SimulatedDisk()
        machine.expected = [DurableState()]
        (machine.lastRun, machine.begunRun) = (0, 0)
        (machine.image, machine.lostMember) = (nil, nil)
        machine.notedFacts = FactSet()
        self.faults.snapshotRot.forgetRot(of: machine)
    }

    /// Drains a node, or undoes the drain of one.
    func injectDrain(_ draw: inout Random) {
        let (asked, other) = (self.anyNode(&draw), self.anyNode(&draw))
        guard self.mayChangeNodes(through: asked), let register = asked.core?.register else { return }
        let drained = self.present.first { register[$0.founder.node]?.part == .drained }
        guard drained != nil || self.voting.count >= 3 else { return }
        let node = drained ?? other
        if drained == nil, self.voting.count == 3 { self.world.files?.lastDrainToTwo = register.version }
        self.request(.drain(node.founder.node, drained == nil), of: node, through: asked)
    }
}
