import Catalog
import Formats
import Journal
import Logging
import NodeCore
import Replication

/// The core's events as lines of the log. Nothing here changes the node: see `react(to:)`.
extension Runtime {
    /// With the figures of `kintsugi incidents`, as this node has them.
    private func log(_ incident: Incident) {
        let account = incident.accounts[0]
        func milliseconds(_ time: Nanoseconds?) -> Logger.MetadataValue {
            time.map { "\($0 / 1_000_000).\($0 / 100_000 % 10)" } ?? "unknown"
        }
        self.logger.notice(
            account.closed == nil ? "a fault is repaired" : "a fault is over: all nodes are in full service",
            metadata: [
                "peer": "\(incident.node)", "cause": "\(incident.cause.text)", "T_r_ms": milliseconds(account.window),
                "T_c_ms": milliseconds(account.repair), "D_ms": milliseconds(account.delay),
                "after_ms": milliseconds(account.closed ?? account.repair),
            ])
    }

    func log(_ event: NodeEvent) {
        switch event {
        case .roleChanged(let group, let role, let term, let leader):
            self.logger.notice(
                "role changed",
                metadata: [
                    "group": "\(group)", "role": "\(role)", "term": "\(term)",
                    "leader": "\(leader.map { "\($0)" } ?? "unknown")",
                ])
        case .suspected(let node, let cause):
            self.logger.notice("peer suspected", metadata: ["peer": "\(node)", "cause": "\(cause)"])
        case .trusted(let node):
            self.logger.notice("peer is back", metadata: ["peer": "\(node)"])
        case .incident(let incident): self.log(incident)
        case .checkpointBegun(let group, let index):
            self.logger.debug("checkpoint begun", metadata: ["group": "\(group)", "index": "\(index)"])
        case .checkpointDone(let group, let index):
            self.logger.info("checkpoint done", metadata: ["group": "\(group)", "index": "\(index)"])
        case .snapshotSent(let group, let index, let node):
            self.logger.notice(
                "snapshot sent", metadata: ["group": "\(group)", "index": "\(index)", "peer": "\(node)"])
        case .snapshotInstalled(let group, let index):
            self.logger.notice("snapshot installed", metadata: ["group": "\(group)", "index": "\(index)"])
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
                "this disk is empty, or not of this history: it does not go on under its name, and joins as a new one",
                metadata: [
                    "seenBy": "\(node)", "lastRun": "\(run)", "run": "\(self.identity.run)",
                    "incarnation": "\(self.identity.incarnation)",
                ])
        case .runBehind(let run):
            self.logger.notice(
                "starts again under a later number", metadata: ["lastRun": "\(run)", "run": "\(self.identity.run)"])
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
                "the disk has been sick for long: nothing waits for it any more, and this node goes on in memory, for reads",
                metadata: ["group": "\(group)"])
        case .attached(let group, let index):
            self.logger.notice(
                "the state is on disk again", metadata: ["group": "\(group)", "index": "\(index)"])
        case .unproven(let missing, let isNewborn):
            self.logger.notice(
                isNewborn
                    ? "waits: a cluster is born when all its first nodes have met"
                    : "waits for more nodes before it votes",
                metadata: ["for": "\(missing.map { "\($0)" }.joined(separator: ","))"])
        case .retiredPeer(let member):
            self.logger.warning(
                "a disk in whose place another has come is refused: nothing that it says counts",
                metadata: ["peer": "\(member.node)", "incarnation": "\(member.incarnation)"])
        case .learnerAdded(let group, let member):
            self.logger.notice(
                "a node joins as a learner",
                metadata: ["group": "\(group)", "peer": "\(member.node)", "incarnation": "\(member.incarnation)"])
        case .promoted(let group, let member, let old?):
            self.logger.notice(
                old.node == member.node
                    ? "a node with a new disk takes its old one's place as a voter"
                    : "a node takes another one's place as a voter",
                metadata: [
                    "group": "\(group)", "peer": "\(member.node)", "incarnation": "\(member.incarnation)",
                    "old": "\(old.node == member.node ? "\(old.incarnation)" : "\(old.node)")",
                ])
        case .promoted(let group, let member, old: nil):
            self.logger.notice(
                "a node that joined has the log, and is to vote",
                metadata: ["group": "\(group)", "peer": "\(member.node)"])
        case .replaced(let node, let spare):
            self.logger.notice(
                "a node is lost for long: a spare takes its place", metadata: ["peer": "\(node)", "spare": "\(spare)"])
        case .memberLeft(let group, let member):
            self.logger.notice(
                "a node that was removed has left", metadata: ["group": "\(group)", "peer": "\(member.node)"])
        case .votingChanged(let group, let member, let votes):
            self.logger.notice(
                votes ? "a member is to vote" : "a member is to follow without a vote",
                metadata: ["group": "\(group)", "peer": "\(member.node)"])
        case .sessionRefused(let group, let node, let run):
            self.logger.warning(
                "commands of a retired run refused",
                metadata: ["group": "\(group)", "node": "\(node)", "run": "\(run)"])
        case .sequenceGap(let group, let expected, let found):
            self.logger.info(
                "gap in a stream, sending again",
                metadata: ["group": "\(group)", "expected": "\(expected)", "found": "\(found)"])
        case .handedOver(let group):
            self.logger.notice("leadership given up", metadata: ["group": "\(group)"])
        case .diskFailed(let fault):
            self.logger.error(
                "the disk is sick: nothing is acknowledged here, leadership is handed over",
                metadata: [
                    "fault": "\(fault.text)", "reason": "\(fault == .stuck ? "a write does not end" : self.diskText)",
                ])
        case .clock(let ahead?):
            self.logger.error(
                "this machine's clock is not what the others' are: set it by a time server. Another node leads meanwhile",
                metadata: ["ahead_ms": "\(ahead / 1_000_000)"])
        case .clock(nil):
            self.logger.notice("this machine's clock is right again")
        case .diskRecovered:
            self.logger.notice("the disk is well again")
        case .diverged(let group, let index, let node):
            self.logger.error(
                "a peer's log contradicts ours: perhaps older copies of other disks were restored",
                metadata: ["group": "\(group)", "index": "\(index)", "peer": "\(node)"])
        case .snapshotDamaged(let group, let index, let reason):
            self.logger.error(
                "a snapshot is bad: asking the other nodes for what it lacks",
                metadata: ["group": "\(group)", "index": "\(index)", "reason": "\(reason)"])
        case .snapshotRepaired(let group, let index, let bytes):
            self.logger.notice(
                "a snapshot's file was rebuilt",
                metadata: ["group": "\(group)", "index": "\(index)", "bytes": "\(bytes)"])
        case .snapshotLost(let group, let index):
            self.logger.critical(
                "no good copy of a snapshot can be had: the group serves nothing here until there is one",
                metadata: [
                    "group": "\(group)",
                    "file": "\(self.snapshots.path(of: group, index))",
                ])
        case .fileDamaged(let file, let reason):
            self.logger.error(
                "a file is bad: it is written anew", metadata: ["file": "\(file.rawValue)", "reason": "\(reason)"])
        case .journalDamaged(let file, let block, let text):
            self.logger.error(
                "a place of the journal is bad: what it held is written to another",
                metadata: ["segment": "\(file)", "block": "\(block)", "reason": "\(text)"])
        case .journalRepaired(let file, let bytes):
            self.logger.notice(
                "what a bad place of the journal held is durable elsewhere",
                metadata: ["segment": "\(file)", "bytes": "\(bytes)"])
        case .stateDiverged(let group, let index):
            self.logger.error(
                "the state of a group is not what the other nodes have: it is put aside and made anew",
                metadata: [
                    "group": "\(group)", "index": "\(index)",
                    "file": "\(self.snapshots.pathSetAside(of: group, index))",
                ])
        case .divergenceEnded(let group, let index):
            self.logger.notice(
                "the state of a group is as the other nodes have it",
                metadata: ["group": "\(group)", "index": "\(index)"])
        case .divergenceStuck(let group, let index):
            self.logger.critical(
                "replicas of a group differ and no majority says which is right: nothing is served until one does",
                metadata: ["group": "\(group)", "index": "\(index)"])
        case .logClosed(let group, let bytes):
            self.logger.error(
                "no snapshot can be written, or none is confirmed, and the log is near its limit: writes are refused",
                metadata: ["group": "\(group)", "bytes": "\(bytes)"])
        case .logOpened(let group, let bytes):
            self.logger.notice(
                "the log has room again", metadata: ["group": "\(group)", "bytes": "\(bytes)"])
        case .snapshotUnconfirmed(let group, let index):
            self.logger.warning(
                "a snapshot counts though no majority has said that it has the same",
                metadata: ["group": "\(group)", "index": "\(index)"])
        case .groupOpened(let group):
            self.logger.notice(
                "a space is there", metadata: ["space": "\(self.name(of: group))", "group": "\(group)"])
        case .copyDeleted(let group):
            self.logger.notice(
                "other nodes keep a space now: its copy here is deleted", metadata: ["space": "\(self.name(of: group))"]
            )
        case .groupClosed(let group):
            self.logger.notice("a space is dropped", metadata: ["group": "\(group)"])
        case .healed(let group):
            self.logger.notice("state and snapshot are good again", metadata: ["group": "\(group)"])
        case .holesFound(let group, let holes):
            self.logger.error(
                "entries of the journal are unreadable: asking the other nodes for them",
                metadata: ["group": "\(group)", "count": "\(holes.count)", "entries": "\(holes)"])
        case .holesFilled(let group, let count, let bytes):
            self.logger.notice(
                "entries came from other nodes",
                metadata: ["group": "\(group)", "entries": "\(count)", "bytes": "\(bytes)"])
        case .holesUnrecoverable(let group, let holes):
            self.logger.critical(
                "no node within reach has entries that are missing here: the group goes no further here until one has",
                metadata: ["group": "\(group)", "entries": "\(holes)"])
        case .recoveryGivenUp(let group, let holes):
            self.logger.warning(
                "no node within reach has entries that are missing here: another node is to lead if it can",
                metadata: ["group": "\(group)", "entries": "\(holes)"])
        case .entriesDiscarded(let group, let first, let last):
            self.logger.warning(
                "unreadable entries discarded: they were never acknowledged, as a majority never had them",
                metadata: ["group": "\(group)", "first": "\(first)", "last": "\(last)"])
        case .tailCutOff(let group, let index, let entries, let file):
            self.logger.warning(
                "entries that the new primary lacks are cut off, and kept",
                metadata: [
                    "group": "\(group)", "after": "\(index)", "entries": "\(entries)", "file": "quarantine/\(file)",
                ])
        case .writesLost(let group, let count):
            self.logger.warning(
                "acknowledged writes of this node's clients were cut off",
                metadata: ["space": "\(self.name(of: group))", "writes": "\(count)"])
        case .logWhole(let group):
            self.logger.notice("the log is whole again", metadata: ["group": "\(group)"])
        // Routine, or reported by what the node does about them.
        case .stateReplaced, .catalogChanged, .contentsDue, .outageChanged, .superseded, .removed, .left,
            .stateTooLarge,
            .programTooOld:
            break
        }
    }
}
