import Catalog
import Formats
import NodeCore
import Replication

/// One detectable fault at a time. When it has healed, the ledger must have it once, with its kind and its nodes.
final class AuditedFaults: WorldPart {
    private var isAuditing = false

    private enum AuditedFault: CaseIterable {
        case kill, powerCut, freeze, killAll
        case isolation, deafness, muteness, noStreams, slowLinks, cutLink, oneWayLink
        case wipe, fullDisks, corruptFile
    }

    private struct Expected: Hashable, CustomStringConvertible {
        let kind: Incident.Kind
        let nodes: [NodeID]

        var description: String { "\(self.kind) \(self.nodes)" }
    }

    /// From a fault, which lasts 4 to 6 s, to its check.
    private static let auditDelay = Nanoseconds.seconds(14)

    func inject(_ draw: inout Random) {
        let isAlone = FaultKind.allCases.allSatisfy { $0 == .audited || self.schedule.model[$0] == 0 }
        guard isAlone, !self.isAuditing, self.nodes.count >= 3, self.now > .seconds(3),
            self.now + Self.auditDelay < self.options.faultTime
        else { return }
        self.isAuditing = true
        let before = self.nodes[0].core!.faults()
        let choices = self.options.bug == .missesOwnAbsence ? [.killAll] : AuditedFault.allCases
        let fault = choices[Int(draw.below(UInt64(choices.count)))]
        let expected = self.inject(fault, for: .seconds(4) + draw.below(.seconds(2)), &draw)
        self.after(Self.auditDelay) {
            self.isAuditing = false
            try self.audit(fault, expected, after: before)
        }
    }

    private func audit(_ fault: AuditedFault, _ expected: [Expected], after before: [DiagnosedFault]) throws {
        let new = self.nodes[0].core?.faults().dropFirst(before.count) ?? []
        let found = new.map { Expected(kind: $0.kind, nodes: $0.nodes) }
        guard
            found.count != expected.count || Set(found) != Set(expected) || new.contains(where: { $0.state != .closed })
        else { return }
        let lines = new.map { "\($0.kind) \($0.nodes) (\($0.cause), \($0.state))" }
        throw Violation(.faultsRecorded, "\(fault) should be recorded as \(expected), and is \(lines)")
    }

    private func inject(_ fault: AuditedFault, for length: Nanoseconds, _ draw: inout Random) -> [Expected] {
        let (node, other) = self.world.anyPair(&draw)!
        func expect(_ kind: Incident.Kind, _ nodes: [SimulatedNode]) -> [Expected] {
            [Expected(kind: kind, nodes: nodes.map(\.member.node).sorted())]
        }
        switch fault {
        case .kill, .powerCut, .killAll:
            let victims = fault == .killAll ? self.nodes : [node]
            for victim in victims {
                if fault == .powerCut { self.world.losePower(victim, &draw) } else { self.world.kill(victim, &draw) }
                self.after(length + draw.below(.milliseconds(500)), .start(victim.index, life: victim.life))
            }
            return expect(.node, victims)
        case .freeze:
            self.world.pause(node, for: length)
            return expect(.node, [node])
        case .isolation, .deafness, .muteness, .noStreams:
            let packets: SimulatedNetwork.Packets = fault == .noStreams ? .streams : .all
            for peer in self.nodes where peer !== node {
                if fault != .muteness { self.world.cut(peer, node, packets, for: length) }
                if fault != .deafness { self.world.cut(node, peer, packets, for: length) }
            }
            return expect(.network, [node])
        case .slowLinks:
            let latency = .milliseconds(40) + draw.below(.milliseconds(160))
            self.note(.slowLink, node, 0, latency)
            self.world.network.distant = (node.index, latency)
            self.after(length) { self.world.network.distant = nil }
            return expect(.network, [node])
        case .cutLink, .oneWayLink:
            self.world.cut(node, other, for: length)
            if fault == .cutLink { self.world.cut(other, node, for: length) }
            return expect(.network, [node, other])
        case .wipe:
            self.faults.lostDisks.wipe(node, &draw)
            return expect(.data, [node])
        case .fullDisks:
            for node in self.nodes { self.faults.sickDisks.sicken(node, .full(isCopyOnWrite: false), for: length) }
            return self.nodes.flatMap { expect(.data, [$0]) }
        case .corruptFile:
            let name = NodeFile.identityA.rawValue
            node.disk.rot(node.disk.file(name)!) { $0[0] ^= 1 }
            node.rottenFiles.append(RottenFile(name: name, content: node.disk.file(name)!.bytes))
            return expect(.data, [node])
        }
    }
}
