import Catalog
import Database
import Formats
import NodeCore
import Replication

/// What a core reports: traced, counted, and checked against what the world knows.
extension World {
    func took(_ event: NodeEvent, _ node: SimulatedNode) throws {
        func raw(_ group: GroupID) -> UInt64 { group.rawValue }
        if let mark = event.mark { self.counts.marks.reach(mark) }
        switch event {
        case .roleChanged(let group, let role, let term, let leader):
            self.note(
                .role, node, (group.rawValue >> 32) << 8 | UInt64(role.rawValue),
                UInt64(leader?.rawValue ?? 0) << 32 | (term & 0xffff_ffff))
            if role == .candidate { self.faults.processes.considerDeathAtElection() }
        case .suspected(let peer, let cause):
            self.database?.processes[node.index]?.database.misses(peer)
            self.note(.suspected, node, UInt64(peer.rawValue), UInt64(cause.rawValue))
        case .trusted(let peer): self.note(.trusted, node, UInt64(peer.rawValue))
        case .checkpointDone(let group, let index):
            self.counts.checkpoints += 1
            self.faults.stateFlips.noteCheckpoint(node, group, index)
            if let said = node.core!.ownDigest(group, at: index) { self.archive?.history.noteCheckpoint(said) }
            self.note(.checkpoint, node, raw(group), index)
        case .snapshotInstalled(let group, let index):
            self.counts.snapshotsInstalled += 1
            if group == .default { self.applications?.missedMessages(node) }
            self.faults.stateFlips.noteInstalled(node, group, index)
            self.note(.installed, node, raw(group), index)
        case .diskLost(let peer, let run):
            guard node.isDamaged else {
                throw Violation(
                    .runsGrow,
                    "node \(peer) has seen run \(run) of node \(node.number), which is in run \(node.run.run)")
            }
            node.beginsAnew = (run, true)
            self.counts.disksLost += 1
        case .runBehind(let run):
            node.beginsAnew = (run, false)
        case .diskRestored(let restoration, let run):
            guard node.isDamaged else {
                throw Violation(.runsGrow, "node \(node.number) restores a disk that is sound")
            }
            node.restores = (restoration, run)
        case .restorationEnded: self.endRestoration(of: node)
        case .rollbackWaits, .outageChanged, .tailDamaged, .bansChanged, .diskSlow: break
        case .halted(let group, let index, let hasMissedSkip):
            self.traps?.halted(hasMissedSkip: hasMissedSkip)
            self.note(.halted, node, raw(group), index)
        case .commandSkipped(let group, let index, let key):
            self.note(.skipped, node, raw(group), index)
            try self.traps?.checkSkip(of: key, in: group)
        case .superseded:
            throw Violation(.runsGrow, "node \(node.number) gives way to another process, and there is none")
        case .detached(let group):
            self.counts.detached += 1
            self.archive?.keptLogs[node.index]?[group]?.isDetached = true
        case .appliesSpool(let group, _): self.archive?.keptLogs[node.index]?[group]?.isDetached = true
        case .attached(let group, _):
            self.counts.attached += 1
            self.archive?.keptLogs[node.index]?[group] = nil
        case .removed: try self.removedWhileAway(node)
        case .learnerAdded(let group, let member): self.note(.learner, node, raw(group), UInt64(member.node.rawValue))
        case .promoted(let group, let member, _):
            self.counts.promotions += 1
            self.note(.promoted, node, raw(group), UInt64(member.node.rawValue))
        case .votingChanged(let group, let member, let votes):
            self.counts.votingChanges += 1
            self.note(.votingChanged, node, raw(group), UInt64(member.node.rawValue) << 1 | (votes ? 1 : 0))
        case .left:
            node.hasLeft = true
            node.isStopping = true
            node.core!.stop()
            self.scheduleTurn(node)
        case .memberLeft, .replaced, .retiredPeer, .unproven, .datagramsLost, .stateTooLarge, .stateReplaced,
            .clock:
            break
        case .programTooOld(let version):
            throw Violation(
                .programsKnowTheLog, "node \(node.number) knows \(node.version), and the log has \(version)")
        case .sessionRefused(_, let origin, let run): self.note(.sessionRefused, node, UInt64(origin.rawValue), run)
        case .sequenceGap(_, let expected, let found): self.note(.gap, node, expected, found)
        case .diverged(let group, let index, let peer):
            let ends = [node, self.nodes[Int(peer.rawValue) - 1]]
            if ends.contains(where: self.faults.lateDisks.hasOtherHistory) { break }
            throw Violation(.noDivergence, "node \(node.number) against node \(peer) in group \(group) at \(index)")
        case .diskFailed(let fault): self.note(.diskFailed, node, UInt64(fault.rawValue))
        case .diskRecovered: self.note(.diskRecovered, node)
        case .snapshotDamaged(let group, let index, _): self.note(.snapshotDamaged, node, raw(group), index)
        case .snapshotRepaired(let group, let index, _):
            self.counts.snapshotsRebuilt += 1
            self.note(.snapshotRepaired, node, raw(group), index)
        case .healed(let group):
            self.counts.statesHealed += 1
            self.note(.stateHealed, node, raw(group))
        case .holesFound(let group, let holes):
            self.counts.holesFound += holes.count
            self.note(.holesFound, node, raw(group), UInt64(holes.count) << 48 | holes.first)
        case .holesFilled(let group, let count, _): self.note(.holesFilled, node, raw(group), UInt64(count))
        case .holesUnrecoverable(let group, let holes): self.note(.holesUnrecoverable, node, raw(group), holes.first)
        case .recoveryGivenUp(let group, let holes): self.note(.recoveryGivenUp, node, raw(group), holes.first)
        case .entriesDiscarded(let group, let first, _): self.note(.entriesDiscarded, node, raw(group), first)
        case .logWhole(let group): self.note(.logWhole, node, raw(group))
        case .stateDiverged(let group, let index):
            self.counts.statesDiverged += 1
            guard self.applications == nil && self.evicting == nil || self.faults.stateFlips.mayStatesRot else {
                throw Violation(
                    .equalStates, "node \(node.number) is told that its state at \(index) of group \(group) is wrong")
            }
            // What is applied anew is compared anew.
            node.checkedApplied[group == .system ? 0 : 1] = 0
            self.note(.stateDiverged, node, raw(group), index)
        case .divergenceEnded(let group, let index):
            self.note(.divergenceEnded, node, raw(group), index)
        case .divergenceStuck(let group, let index): self.note(.divergenceStuck, node, raw(group), index)
        case .logClosed(let group, let bytes):
            self.counts.logsClosed += 1
            self.note(.logClosed, node, raw(group), UInt64(bytes))
        case .logOpened(let group, let bytes): self.note(.logOpened, node, raw(group), UInt64(bytes))
        case .snapshotUnconfirmed(let group, let index):
            self.counts.snapshotsUnconfirmed += 1
            self.note(.unconfirmed, node, raw(group), index)
        case .checkpointBegun, .snapshotSent, .handedOver, .snapshotLost, .fileDamaged, .journalDamaged,
            .journalRepaired:
            break
        case .tailCutOff(let group, let index, let entries, _):
            self.counts.tailsCutOff += 1
            self.checks.tails.noteGoingBack(node, group)
            if group == .default { self.applications?.missedMessages(node) }
            self.note(.tailCutOff, node, raw(group) | UInt64(entries), index)
        case .writesLost(let group, let count):
            self.counts.writesLost += count
            self.note(.writesLost, node, raw(group), UInt64(count))
        case .catalogChanged: self.database?.followStrategy(at: node)
        case .contentsDue: self.files?.processes[node.index]?.wake()
        case .groupOpened(let group): try self.spaces?.checkOpened(group, node)
        case .groupClosed, .contentsApplied, .copySetAside: break
        case .movingCopy: if self.phase == .faults { self.counts.copiesBalanced += 1 }
        case .movingLeader: if self.phase == .faults { self.counts.leadersBalanced += 1 }
        case .copyDeleted: self.counts.copiesDeleted += 1
        }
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
}
