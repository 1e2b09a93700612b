import CKintsugi
import Catalog
import Formats
import Journal
import Logging
import NIOCore
import NodeCore
import Replication
import Transport

extension Runtime {
    /// Hands on what the turn brought. Whether the core has more to do at once.
    func carryOut() -> Bool {
        self.expectSnapshots()
        if self.core.effects.journalTicket > 0 {
            var records: [JournalRecord] = []
            swap(&records, &self.core.effects.records)
            self.journal.submit(
                records, ticket: self.core.effects.journalTicket, beginsSegment: self.core.effects.beginsSegment)
        }
        // A write to a peer wakes it: with one client that is a twentieth of the time that a SET takes, for a commit index that
        // nobody waits for. Many replies would hold up the round that the next reads wait for.
        let repliesGoFirst =
            self.core.effects.replies.count <= 4
            && self.core.effects.messages.allSatisfy(\.message.hasNoEntries)
        if !repliesGoFirst { self.sendMessages() }
        if !self.core.effects.replies.isEmpty {
            self.core.effects.replyBytes.withUnsafeBytes { self.deliver(self.core.effects.replies, in: $0) }
        }
        self.clients?.flush()
        if repliesGoFirst { self.sendMessages() }
        for action in self.core.effects.snapshots { self.perform(action) }
        if let (bytes, version) = self.core.effects.peerRuns { self.runs.replace(with: bytes, version: version) }
        if let (bytes, number) = self.core.effects.openIncidents {
            self.incidents.replace(with: bytes, number: number)
        }
        for (group, index, kept) in self.core.effects.obsoleteSnapshots {
            self.snapshots.remove(group, below: index, keeping: kept)
        }
        for file in self.core.effects.rewrites { self.rewrite(file) }
        if self.core.effects.hasNewRegister { self.followRegister() }
        for event in self.core.effects.events { self.log(event) }
        let wantsTurn = self.core.effects.wantsTurn
        self.core.effects.removeAll()
        return wantsTurn
    }

    private func sendMessages() {
        guard !self.core.effects.messages.isEmpty else { return }
        for (node, message) in self.core.effects.messages { _ = self.transport.send(message, to: node) }
        self.transport.flush()
    }

    /// The log that a checkpoint lets go of was many small allocations: the system gets their pages back, in a second in
    /// which little is written. Under load, which takes them again at once, it is not worth the wait: the allocator's locks
    /// are held meanwhile, for tens of milliseconds. Called once a second.
    func considerTrimming() {
        let written = self.core.journalBytes - self.trim.journalBytes
        self.trim.journalBytes = self.core.journalBytes
        guard self.trim.isDue, written < Self.quietBytes else { return }
        self.trim.isDue = false
        self.snapshots.perform { kintsugi_trim_memory() }
    }

    /// Of journal in a second.
    private static let quietBytes = 1 << 20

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

    private func log(_ event: NodeEvent) {
        switch event {
        case .roleChanged(let group, let role, let term, let leader):
            self.logger.notice(
                "role changed",
                metadata: [
                    "group": "\(group)", "role": "\(role)", "term": "\(term)",
                    "leader": "\(leader.map { "\($0)" } ?? "unknown")",
                ])
        case .suspected(let node, let cause):
            for server in self.servers { server.misses(node) }
            self.logger.notice("peer suspected", metadata: ["peer": "\(node)", "cause": "\(cause)"])
        case .trusted(let node):
            self.logger.notice("peer is back", metadata: ["peer": "\(node)"])
        case .incident(let incident): self.log(incident)
        case .checkpointBegun(let group, let index):
            self.logger.debug("checkpoint begun", metadata: ["group": "\(group)", "index": "\(index)"])
        case .checkpointDone(let group, let index):
            self.logger.info("checkpoint done", metadata: ["group": "\(group)", "index": "\(index)"])
            self.trim.isDue = true
        case .snapshotSent(let group, let index, let node):
            self.logger.notice(
                "snapshot sent", metadata: ["group": "\(group)", "index": "\(index)", "peer": "\(node)"])
        case .snapshotInstalled(let group, let index):
            self.logger.notice("snapshot installed", metadata: ["group": "\(group)", "index": "\(index)"])
        case .stateReplaced(let group, let hasSkipped):
            self.tellServices(.stateReplaced(group, hasSkipped: hasSkipped))
        case .outageChanged: self.followOutage()
        case .rollbackWaits:
            self.logger.error(
                "this disk is an older copy, and no majority of sound disks is present: its files are kept",
                metadata: ["next": "\(self.rollbackAdvice ?? "")"])
        case .diskRestored(let restoration, let run):
            self.logger.warning(
                "a majority of the disks are older copies: the cluster continues from the most advanced logs, and later writes may be lost",
                metadata: ["nodes": "\(restoration.restored.map { "\($0.node)" }.joined(separator: ","))"])
            self.end(.restored(restoration, after: run))
        case .restorationEnded:
            self.logger.notice("all groups have caught up with the most advanced logs")
            self.snapshots.perform { [directory = self.directory] in directory.endRestoration() }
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
            self.end(.anew(after: run))
        case .runBehind(let run):
            self.logger.notice(
                "starts again under a later number", metadata: ["lastRun": "\(run)", "run": "\(self.identity.run)"])
            self.end(.continued(after: run))
        case .datagramsLost(let node, true):
            self.logger.warning(
                "no datagrams (UDP) arrive from a peer, while TCP does: heartbeats go over TCP, and a node that hangs is noticed later. Let UDP through to the peer port, as TCP",
                metadata: [
                    "peer": "\(node)", "port": "\(self.configuration.peerHost):\(self.configuration.peerPort)/udp",
                ])
        case .datagramsLost(let node, false):
            self.logger.notice("datagrams (UDP) arrive from a peer again", metadata: ["peer": "\(node)"])
        case .superseded:
            self.end(
                .failed(
                    ServerError(
                        code: 75,
                        message:
                            "Another process runs as node \(self.configuration.node) since this one was frozen or cut off: this one ends, and leaves \(self.directory.path) as it is. Start it again only where the other one is to go."
                    )))
        case .detached(let group):
            self.logger.warning(
                "the disk has been sick for long: nothing waits for it any more, and this node goes on in memory, for reads",
                metadata: ["group": "\(group)"])
        case .attached(let group, let index):
            self.logger.notice(
                "the state is on disk again", metadata: ["group": "\(group)", "index": "\(index)"])
        case .removed:
            self.end(self.removal)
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
        case .left:
            self.leave()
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
        case .catalogChanged: for server in self.servers { server.spacesChanged() }
        case .contentsDue: self.contents?.spacesChanged()
        case .groupOpened(let group):
            self.requireServices()
            self.tellServices(.spaceOpened(group))
            self.logger.notice(
                "a space is there", metadata: ["space": "\(self.name(of: group))", "group": "\(group)"])
        case .copyDeleted(let group):
            self.logger.notice(
                "other nodes keep a space now: its copy here is deleted", metadata: ["space": "\(self.name(of: group))"]
            )
        case .groupClosed(let group):
            self.tellServices(.spaceDropped(group))
            self.logger.notice("a space is dropped", metadata: ["group": "\(group)"])
        case .stateTooLarge(let group, let bytes):
            self.end(
                ServerError(
                    code: 1,
                    message: """
                        The state of \(group) takes more than \(bytes >> 20) MiB, and this process would be killed for want \
                        of memory: it ends before that. Nothing is lost. Give the machine, its container or its service \
                        more memory; or, where there is swap, start with a larger --max-memory.
                        """))
        case .programTooOld(let version):
            self.end(
                ServerError(
                    code: 73,
                    message: """
                        The cluster has gone on to version \(version) of its log, and this program knows version \
                        \(WireCodec.highestVersion): start the node with the program that the others have. Nothing is lost.
                        """))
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
        }
    }
}
