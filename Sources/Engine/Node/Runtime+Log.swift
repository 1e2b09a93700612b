import Catalog
import Formats
import Journal
import Logging
import NodeCore
import Replication

/// The core's events as lines of the log. Nothing here changes the node: see `react(to:)`.
extension Runtime {
    /// Adds the space's name, for people, and the group's ID, which also names its files.
    func about(_ group: GroupID, _ details: Logger.Metadata = [:]) -> Logger.Metadata {
        details.merging(["space": "\(self.name(of: group))", "group": "\(group)"]) { own, _ in own }
    }

    func log(_ event: NodeEvent) {
        switch event {
        case .roleChanged(let group, let role, let term, let leader):
            self.logger.notice(
                "role changed",
                metadata: self.about(
                    group,
                    [
                        "role": "\(role)", "term": "\(term)",
                        "leader": "\(leader.map { "\($0)" } ?? "unknown")",
                    ]))
        case .suspected(let node, let cause):
            self.logger.notice("peer suspected", metadata: ["peer": "\(node)", "cause": "\(cause)"])
        case .trusted(let node):
            self.logger.notice("peer is back", metadata: ["peer": "\(node)"])
        case .checkpointBegun(let group, let index):
            self.logger.debug("checkpoint begun", metadata: self.about(group, ["index": "\(index)"]))
        case .checkpointDone(let group, let index):
            self.logger.info("checkpoint done", metadata: self.about(group, ["index": "\(index)"]))
        case .snapshotSent(let group, let index, let node):
            self.logger.notice(
                "snapshot sent", metadata: self.about(group, ["index": "\(index)", "peer": "\(node)"]))
        case .snapshotInstalled(let group, let index):
            self.logger.notice("snapshot installed", metadata: self.about(group, ["index": "\(index)"]))
        case .rollbackWaits:
            self.logger.error(
                "this disk is an older copy, and no majority of sound disks is present: its files are kept",
                metadata: ["next": "\(self.rollbackAdvice ?? "")"])
        case .diskRestored(let restoration, _):
            self.logger.warning(
                "a majority of the disks are older copies: the cluster continues from the most advanced logs, and later writes may be lost",
                metadata: ["nodes": "\(restoration.restored.map { "\($0.node)" }.joined(separator: ","))"])
        case .restorationEnded:
            self.logger.notice("all groups have caught up with the most advanced logs")
        case .tailDamaged(let file, let reason):
            self.logger.error(
                "a file of the quarantine is missing or corrupt: it is fetched from another node",
                metadata: ["file": "quarantine/\(file)", "reason": "\(reason)"])
        case .diskLost(let node, let run):
            self.logger.error(
                "this disk is empty or has a different history; rejoining as a new member",
                metadata: [
                    "seenBy": "\(node)", "lastRun": "\(run)", "run": "\(self.identity.run)",
                    "incarnation": "\(self.identity.incarnation)",
                ])
        case .runBehind(let run):
            self.logger.notice(
                "restarting with a higher run number", metadata: ["lastRun": "\(run)", "run": "\(self.identity.run)"])
        case .datagramsLost(let node, true):
            self.logger.warning(
                "no datagrams (UDP) arrive from a peer, while TCP does: heartbeats go over TCP, and a node that hangs is noticed later. Let UDP through to the peer port, as TCP",
                metadata: [
                    "peer": "\(node)", "port": "\(self.configuration.peerHost):\(self.configuration.peerPort)/udp",
                ])
        case .datagramsLost(let node, false):
            self.logger.notice("datagrams (UDP) arrive from a peer again", metadata: ["peer": "\(node)"])
        case .detached(let group):
            self.logger.warning(
                "the disk is still unhealthy; serving reads from memory",
                metadata: self.about(group))
        case .appliesSpool(let group, let bytes):
            self.logger.notice(
                "applying the writes that came during the copy", metadata: self.about(group, ["bytes": "\(bytes)"]))
        case .attached(let group, let index):
            self.logger.notice(
                "the state is on disk again", metadata: self.about(group, ["index": "\(index)"]))
        case .unproven where self.core.proof.refusesToFound:
            self.logger.error("no node has the cluster's data: \(self.configuration.foundingRefusal ?? "")")
        case .unproven(let missing, let isNewborn):
            self.logger.notice(
                isNewborn
                    ? "waiting for all initial nodes to bootstrap the cluster"
                    : "waiting for more nodes before voting",
                metadata: ["for": "\(missing.map { "\($0)" }.joined(separator: ","))"])
        case .retiredPeer(let member):
            self.logger.warning(
                "refusing a peer whose disk has been replaced",
                metadata: ["peer": "\(member.node)", "incarnation": "\(member.incarnation)"])
        case .learnerAdded(let group, let member):
            self.logger.notice(
                "a node joins as a learner",
                metadata: self.about(group, ["peer": "\(member.node)", "incarnation": "\(member.incarnation)"]))
        case .promoted(let group, let member, let old?):
            self.logger.notice(
                old.node == member.node
                    ? "a node with a new disk is a voter again"
                    : "voter replaced",
                metadata: self.about(
                    group,
                    [
                        "peer": "\(member.node)", "incarnation": "\(member.incarnation)",
                        "old": "\(old.node == member.node ? "\(old.incarnation)" : "\(old.node)")",
                    ]))
        case .promoted(let group, let member, old: nil):
            self.logger.notice(
                "promoting a new node that has caught up",
                metadata: self.about(group, ["peer": "\(member.node)"]))
        case .movingCopy(let group, let from, let to):
            self.logger.notice(
                "balancing: moving a replica", metadata: self.about(group, ["from": "\(from)", "to": "\(to)"]))
        case .movingLeader(let group, let node):
            self.logger.info("balancing: transferring leadership", metadata: self.about(group, ["to": "\(node)"]))
        case .replaced(let node, let spare):
            self.logger.notice(
                "replacing a lost node with a spare", metadata: ["peer": "\(node)", "spare": "\(spare)"])
        case .memberLeft(let group, let member):
            self.logger.notice(
                "a node that was removed has left", metadata: self.about(group, ["peer": "\(member.node)"]))
        case .votingChanged(let group, let member, let votes):
            self.logger.notice(
                votes ? "promoting a member to voter" : "demoting a member to learner",
                metadata: self.about(group, ["peer": "\(member.node)"]))
        case .sessionRefused(let group, let node, let run):
            self.logger.warning(
                "commands of a retired run refused",
                metadata: self.about(group, ["node": "\(node)", "run": "\(run)"]))
        case .sequenceGap(let group, let expected, let found):
            self.logger.info(
                "gap in a stream, sending again",
                metadata: self.about(group, ["expected": "\(expected)", "found": "\(found)"]))
        case .handedOver(let group):
            self.logger.notice("leadership given up", metadata: self.about(group))
        case .diskFailed(let fault):
            self.logger.error(
                "the disk is unhealthy; acknowledging no writes and transferring leadership",
                metadata: [
                    "fault": "\(fault.text)", "reason": "\(fault == .stuck ? "a write is stalled" : self.diskText)",
                ])
        case .clock(let ahead?):
            self.logger.error(
                "this machine's clock is not what the others' are: synchronize it with NTP. Another node leads meanwhile",
                metadata: ["ahead_ms": "\(ahead / 1_000_000)"])
        case .clock(nil):
            self.logger.notice("this machine's clock is right again")
        case .halted(let group, let index, let hasMissedSkip):
            self.logger.error(
                hasMissedSkip
                    ? "this replica has run a command that the others have skipped: it takes their state"
                    : "this replica has halted before a command that crashes nodes: see `kintsugi status`",
                metadata: self.about(group, ["index": "\(index)"]))
        case .commandSkipped(let group, let index, _):
            self.logger.warning(
                "a command is skipped: see `kintsugi quarantine list`",
                metadata: self.about(group, ["index": "\(index)"]))
        case .bansChanged(let bans) where bans.isEmpty: self.logger.notice("no request is refused any more")
        case .bansChanged(let bans):
            self.logger.notice("requests that have crashed nodes are refused", metadata: ["requests": "\(bans.count)"])
        case .diskSlow(true): self.logger.warning("the disk is much slower than the other nodes': they take over")
        case .diskSlow(false): self.logger.notice("the disk is no longer slow")
        case .diskRecovered:
            self.logger.notice("the disk is healthy again")
        case .diverged(let group, let index, let node):
            self.logger.error(
                "a peer's log contradicts ours: perhaps older copies of other disks were restored",
                metadata: self.about(group, ["index": "\(index)", "peer": "\(node)"]))
        case .snapshotDamaged(let group, let index, let reason):
            self.logger.error(
                "corrupt snapshot; repairing it from other nodes",
                metadata: self.about(group, ["index": "\(index)", "reason": "\(reason)"]))
        case .snapshotRepaired(let group, let index, let bytes):
            self.logger.notice(
                "a snapshot's file was rebuilt",
                metadata: self.about(group, ["index": "\(index)", "bytes": "\(bytes)"]))
        case .snapshotLost(let group, let index):
            self.logger.critical(
                "no intact copy of a snapshot is reachable; the space is unavailable on this node",
                metadata: self.about(
                    group,
                    [
                        "file": "\(self.snapshots.path(of: group, index))"
                    ]))
        case .fileDamaged(let file, let reason):
            self.logger.error(
                "corrupt file; rewriting it", metadata: ["file": "\(file.rawValue)", "reason": "\(reason)"])
        case .journalDamaged(let file, let block, let text):
            self.logger.error(
                "corrupt journal block; rewriting its records",
                metadata: ["segment": "\(file)", "block": "\(block)", "reason": "\(text)"])
        case .journalRepaired(let file, let bytes):
            self.logger.notice(
                "the records of a corrupt journal block were rewritten",
                metadata: ["segment": "\(file)", "bytes": "\(bytes)"])
        case .stateDiverged(let group, let index):
            self.logger.error(
                "this replica diverged from the majority; setting its state aside and rebuilding it",
                metadata: self.about(
                    group,
                    [
                        "index": "\(index)",
                        "file": "\(self.snapshots.pathSetAside(of: group, index))",
                    ]))
        case .divergenceEnded(let group, let index):
            self.logger.notice(
                "this replica matches the majority again",
                metadata: self.about(group, ["index": "\(index)"]))
        case .divergenceStuck(let group, let index):
            self.logger.critical(
                "replicas diverged and no majority agrees; the space is unavailable",
                metadata: self.about(group, ["index": "\(index)"]))
        case .logClosed(let group, let bytes):
            self.logger.error(
                "no snapshot can be written, or none is confirmed, and the log is near its limit: writes are refused",
                metadata: self.about(group, ["bytes": "\(bytes)"]))
        case .logOpened(let group, let bytes):
            self.logger.notice(
                "the log has room again", metadata: self.about(group, ["bytes": "\(bytes)"]))
        case .snapshotUnconfirmed(let group, let index):
            self.logger.warning(
                "using a snapshot that no majority has confirmed",
                metadata: self.about(group, ["index": "\(index)"]))
        case .groupOpened(let group):
            self.logger.notice(
                "space opened", metadata: self.about(group))
        case .copySetAside(let group, let name):
            self.logger.warning(
                "space was started empty while this node was away; setting the local replica aside",
                metadata: ["space": "\(self.name(of: group))", "files": "quarantine/\(name).*"])
        case .copyDeleted(let group):
            self.logger.notice(
                "space moved to other nodes; deleting the local replica", metadata: ["space": "\(self.name(of: group))"]
            )
        case .groupClosed(let group):
            self.logger.notice("space dropped", metadata: self.about(group))
        case .healed(let group):
            self.logger.notice("state and snapshot repaired", metadata: self.about(group))
        case .holesFound(let group, let holes):
            self.logger.error(
                "corrupt journal entries; fetching them from other nodes",
                metadata: self.about(group, ["count": "\(holes.count)", "entries": "\(holes)"]))
        case .holesFilled(let group, let count, let bytes):
            self.logger.notice(
                "entries came from other nodes",
                metadata: self.about(group, ["entries": "\(count)", "bytes": "\(bytes)"]))
        case .holesUnrecoverable(let group, let holes):
            self.logger.critical(
                "no reachable node has the missing entries; this replica is stalled",
                metadata: self.about(group, ["entries": "\(holes)"]))
        case .recoveryGivenUp(let group, let holes):
            self.logger.warning(
                "no reachable node has the missing entries; trying to transfer leadership",
                metadata: self.about(group, ["entries": "\(holes)"]))
        case .entriesDiscarded(let group, let first, let last):
            self.logger.warning(
                "unreadable entries discarded: they were never acknowledged, as a majority never had them",
                metadata: self.about(group, ["first": "\(first)", "last": "\(last)"]))
        case .tailCutOff(let group, let index, let entries, let file):
            self.logger.warning(
                "entries that the new primary lacks are truncated and quarantined",
                metadata: self.about(
                    group,
                    [
                        "after": "\(index)", "entries": "\(entries)", "file": "quarantine/\(file)",
                    ]))
        case .writesLost(let group, let count):
            self.logger.warning(
                "acknowledged writes of this node's clients were truncated",
                metadata: ["space": "\(self.name(of: group))", "writes": "\(count)"])
        case .logWhole(let group):
            self.logger.notice("log repaired", metadata: self.about(group))
        // Routine, or reported by what the node does about them.
        case .stateReplaced, .catalogChanged, .contentsDue, .contentsApplied, .outageChanged, .superseded, .removed,
            .left,
            .stateTooLarge,
            .programTooOld:
            break
        }
    }
}
