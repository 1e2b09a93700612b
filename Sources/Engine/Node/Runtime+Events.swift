import Formats
import Journal
import NodeCore
import Platform
import Replication

extension Runtime {
    /// Tells the services of an event, or ends the node because of it. Most events are only logged.
    func react(to event: NodeEvent) {
        switch event {
        case .suspected(let node, _): for server in self.servers { server.misses(node) }
        case .catalogChanged:
            for server in self.servers { server.spacesChanged() }
            self.tellServices(.spacesChanged)
        case .datagramsLost(let node, let areLost): self.monitoring.lacksDatagrams[node] = areLost ? true : nil
        case .contentsDue: self.contents?.spacesChanged()
        case .contentsApplied: self.contents?.entriesApplied()
        case .bansChanged(let bans): RequestWatch.enforce(bans)
        case .outageChanged: self.followOutage()
        case .groupOpened(let group):
            self.requireServices()
            self.tellServices(.spaceOpened(group))
        case .groupClosed(let group): self.tellServices(.spaceDropped(group))
        case .stateReplaced(let group, let hasSkipped): self.tellServices(.stateReplaced(group, hasSkipped: hasSkipped))
        case .checkpointDone: self.trim.isDue = true
        case .restorationEnded: self.snapshots.perform { [directory = self.directory] in directory.endRestoration() }

        // The node starts again in this process.
        case .diskRestored(let restoration, let run): self.end(.restored(restoration, after: run))
        case .diskLost(_, let run): self.end(.anew(after: run))
        case .runBehind(let run): self.end(.continued(after: run))

        // The node ends.
        case .left: self.leave()
        case .removed: self.end(self.removal)
        case .superseded:
            self.end(
                .failed(
                    ServerError(
                        code: 75,
                        message:
                            "Another process runs as node \(self.configuration.node) since this one was paused or partitioned: this one exits, and leaves \(self.directory.path) as it is. Start it again only to replace the other one."
                    )))
        case .stateTooLarge(let group, let bytes):
            self.end(
                ServerError(
                    code: 1,
                    message: """
                        The state of \(self.name(of: group)) takes more than \(bytes >> 20) MiB, and this process would be killed for lack \
                        of memory: it exits before that. Nothing is lost. Give the machine, its container or its service \
                        more memory; or, if there is swap, start with a larger --max-memory.
                        """))
        case .programTooOld(let version):
            self.end(
                ServerError(
                    code: 73,
                    message: """
                        The cluster has been upgraded to version \(version) of its log, and this binary supports version \
                        \(WireCodec.highestVersion): upgrade this node. Nothing is lost.
                        """))
        default: break
        }
    }
}
