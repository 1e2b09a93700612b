import Catalog
import Formats
import NodeCore
import Replication

/// One detectable fault at a time, in a large cluster also while another node is away. When it has healed, the ledger must
/// have it once, closed, with its cause, nodes and figures.
final class AuditedFaults: WorldPart {
    private var isAuditing = false

    private enum AuditedFault: CaseIterable {
        case kill, powerCut, freeze, killAll
        case isolation, deafness, muteness, noStreams, slowLinks, cutLink, oneWayLink
        case wipe, fullDisks, corruptFile
    }

    private struct Expected {
        let cause: Incident.Cause
        let nodes: [NodeID]
    }

    /// What was true when the fault came.
    private struct Onset {
        let fault: AuditedFault
        let time: Nanoseconds
        let length: Nanoseconds
        let leader: NodeID?
        let away: SimulatedNode?
        let known: Set<UInt64>
    }

    /// For a fault of 4 to 6 s and its check, with a margin before and after for the node that is away.
    private static let auditDelay = Nanoseconds.seconds(14)
    private static let margin = Nanoseconds.milliseconds(1500)

    func inject(_ draw: inout Random) {
        let isAlone = FaultKind.allCases.allSatisfy { $0 == .audited || self.schedule.model[$0] == 0 }
        guard isAlone, !self.isAuditing, self.nodes.count >= 3, self.now > .seconds(3),
            self.now + Self.auditDelay < self.options.faultTime
        else { return }
        self.isAuditing = true
        let choices: [AuditedFault] =
            switch self.options.bug {
            case .missesOwnAbsence: [.killAll]
            case .infersOutages, .reportsFromEachPart: [.fullDisks]
            default: AuditedFault.allCases
            }
        let fault = choices[Int(draw.below(UInt64(choices.count)))]
        let mayOverlap = self.nodes.count >= 5 && ![.killAll, .fullDisks, .wipe].contains(fault)
        let away = mayOverlap && draw.chance(2, in: 3) ? self.nodes.last : nil
        if let away { self.world.kill(away, &draw) }
        var draw = Random(seed: draw.next())
        self.after(Self.margin) {
            let onset = Onset(
                fault: fault, time: self.now, length: .seconds(4) + draw.below(.seconds(2)),
                leader: self.nodes.first { $0.core?.inspect(.default)?.role == .leader }?.member.node, away: away,
                known: Set(self.nodes[0].core!.incidents().map(\.id)))
            let expected = self.inject(fault, for: onset.length, &draw)
            self.after(.milliseconds(3500)) { try self.checkVerdict(during: fault) }
            self.after(Self.auditDelay - 2 * Self.margin) { try self.audit(onset, expected) }
        }
    }

    private func checkVerdict(during fault: AuditedFault) throws {
        let verdict = self.checks.ledger.verdict
        guard
            [.wipe, .corruptFile, .slowLinks].contains(fault)
                || verdict == ([.killAll, .fullDisks].contains(fault) ? .unavailable : .degraded)
        else { throw Violation(.faultsRecorded, "the verdict during \(fault) is \(verdict)") }
    }

    private func audit(_ onset: Onset, _ expected: [Expected]) throws {
        let core = self.nodes[0].core!
        let new = core.incidents().filter { !onset.known.contains($0.id) }
        let isListed =
            new.count == expected.count
            && expected.allSatisfy { fault in
                new.contains { $0.cause == fault.cause && $0.nodes == fault.nodes && $0.state == .closed }
            }
        // A space may wait for only a majority of the full disks, and the others then have no R.
        let timed = new.filter { $0.recovery != nil }
        let awaited = timed.count > new.count / 2 ? timed : new
        if let flaw = isListed
            ? self.wrongFigure(of: awaited.max { $0.recovery ?? .max < $1.recovery ?? .max }!, onset)
            : "should be \(expected.map { "\($0.cause) \($0.nodes)" })"
        {
            let lines = new.map { "\($0.cause) \($0.nodes) \($0.state)" }
            throw Violation(.faultsRecorded, "\(onset.fault) is \(lines), and \(flaw)\(core.ledger.story)")
        }
        if let away = onset.away { self.after(0, .start(away.index, life: away.life)) }
        self.after(Self.margin) { self.isAuditing = false }
    }

    private func wrongFigure(of incident: Incident, _ onset: Onset) -> String? {
        func isClose(_ figure: Nanoseconds?, to truth: Nanoseconds, within slack: Nanoseconds = .milliseconds(50))
            -> Bool
        {
            max(figure ?? 0, truth) - min(figure ?? 0, truth) <= max(slack, truth / 5)
        }
        let waits = self.checks.ledger.requests.filter { $0.endedAt > onset.time }
        if [.killAll, .fullDisks].contains(onset.fault) {
            let outage =
                onset.fault == .killAll
                ? onset.length : (waits.last(where: \.hasFailed)?.endedAt ?? onset.time) - onset.time
            return isClose(incident.recovery, to: outage, within: .milliseconds(1500))
                ? nil : "R is \(incident.recovery as Any), not \(outage)"
        }
        guard [.kill, .powerCut, .freeze, .isolation].contains(onset.fault) else { return nil }
        let (all, present) = (UInt32(self.nodes.count), UInt32(self.nodes.count - (onset.away == nil ? 0 : 1)))
        guard incident.rates.samples[0] == .init(serving: present - 1, all: all),
            incident.rates.atClose == .init(serving: present, all: all)
        else { return "P_r is \(incident.rates.samples.map { $0?.serving ?? 0 })" }
        // Other spaces have other leaders and clients.
        guard self.world.spaces == nil else { return nil }
        let resumed = self.checks.ledger.leaders.filter { $0.key.group == .default && $0.value.at > onset.time }.map(
            \.value.at
        ).min()
        let outage = onset.leader == incident.node ? resumed.map { $0 - onset.time } : nil
        guard (incident.recovery == nil) == (outage == nil), isClose(incident.recovery, to: outage ?? 0) else {
            return "R is \(incident.recovery as Any), not \(outage as Any)"
        }
        let (delay, longest) = (incident.delays.values.max(), waits.map(\.wait).max() ?? 0)
        // A node that wakes cannot tell when in its pause a request came.
        let bound = onset.fault == .freeze ? max(longest, min(delay ?? 0, onset.length)) : longest
        return isClose(delay, to: bound) ? nil : "D is \(delay as Any), not \(longest)"
    }

    private func inject(_ fault: AuditedFault, for length: Nanoseconds, _ draw: inout Random) -> [Expected] {
        let running = self.nodes.filter(\.isRunning).shuffled(using: &draw)
        let (node, other) = (running[0], running[1])
        func expect(_ cause: Incident.Cause, of nodes: [SimulatedNode]) -> [Expected] {
            [Expected(cause: cause, nodes: nodes.map(\.member.node).sorted())]
        }
        switch fault {
        case .kill, .powerCut, .killAll:
            let victims = fault == .killAll ? self.nodes : [node]
            for victim in victims {
                if fault == .powerCut { self.world.losePower(victim, &draw) } else { self.world.kill(victim, &draw) }
                self.after(length + draw.below(.milliseconds(500)), .start(victim.index, life: victim.life))
            }
            return expect(fault == .killAll ? .allDown : fault == .kill ? .killed : .silent, of: victims)
        case .freeze:
            self.world.pause(node, for: length)
            return expect(.silent, of: [node])
        case .isolation, .deafness, .muteness, .noStreams:
            let packets: SimulatedNetwork.Packets = fault == .noStreams ? .streams : .all
            for peer in self.nodes where peer !== node {
                if fault != .muteness { self.world.cut(peer, node, packets, for: length) }
                if fault != .deafness { self.world.cut(node, peer, packets, for: length) }
            }
            return expect(fault == .noStreams ? .noAnswer : .isolated, of: [node])
        case .slowLinks:
            let latency = .milliseconds(40) + draw.below(.milliseconds(160))
            self.note(.slowLink, node, 0, latency)
            self.world.network.distant = (node.index, latency)
            self.after(length) { self.world.network.distant = nil }
            return expect(.slowLink, of: [node])
        case .cutLink, .oneWayLink:
            self.world.cut(node, other, for: length)
            if fault == .cutLink { self.world.cut(other, node, for: length) }
            return expect(.linkDown, of: [node, other])
        case .wipe:
            self.faults.lostDisks.wipe(node, &draw)
            return expect(.diskLost, of: [node])
        case .fullDisks:
            for node in self.nodes { self.faults.sickDisks.sicken(node, .full(isCopyOnWrite: false), for: length) }
            return self.nodes.flatMap { expect(.diskFull, of: [$0]) }
        case .corruptFile:
            let name = NodeFile.identityA.rawValue
            node.disk.rot(node.disk.file(name)!) { $0[0] ^= 1 }
            node.rottenFiles.append(RottenFile(name: name, content: node.disk.file(name)!.bytes))
            return expect(.rot, of: [node])
        }
    }
}
