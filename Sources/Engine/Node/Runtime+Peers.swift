import Formats
import Journal
import Logging
import NIOCore
import NodeCore
import Platform
import Replication
import Synchronization
import Transport

extension Runtime: PeerTransportDelegate {
    func peerConnected(_ hello: Hello) {
        self.begin()
        self.redisAddresses[hello.member.node] = (hello.redisHost, Int(hello.redisPort))
        self.announcedPorts[hello.member.node] = hello.ports
        self.releases[hello.member.node] = hello.releaseName
        self.core.peerConnected(hello.member, history: hello.history, version: hello.highestVersion)
        self.beginClientReports(to: hello)
        self.noteRejoined(hello.member.node)
        self.scheduleTurn()
    }

    func peerDisconnected(_ node: NodeID) {
        self.begin()
        self.core.peerDisconnected(node)
        self.endClientReports(to: node)
        self.scheduleTurn()
    }

    func peerRefused(_ node: NodeID) {
        self.begin()
        self.core.peerWatch.peerRefused(node)
        self.scheduleTurn()
    }

    func received(_ message: PeerMessage, from member: MemberID) {
        self.begin()
        switch message {
        case .reportWanted(let ticket): self.sendReport(for: ticket, to: member.node)
        case .report(let ticket, let json): self.reportRelay.receive(json, for: ticket, from: member.node)
        case .clients(let report): self.receive(report, from: member.node)
        case .history(let history):
            guard case .fenced(let recovery, let host) = history.body else {
                return self.core.receive(message, from: member)
            }
            self.wasFenced(by: recovery, at: host)
        default: self.core.receive(message, from: member)
        }
    }

    func receivedBatchEnd() { self.turnAtOnce() }

    func isRetired(_ member: MemberID) -> Bool { self.core.proof.isRetired(member) }
    func numberUse(_ member: MemberID, _ history: RunHistory) -> NumberUse {
        self.core.peerWatch.numberUse(member, history)
    }

    var agreedVersion: UInt16 { self.core.agreedVersion }

    func numberTaken(by node: NodeID) {
        self.begin()
        self.core.peerWatch.numberTaken(by: node)
        self.scheduleTurn()
    }

    func wasRemoved(saidBy node: NodeID) {
        self.logger.notice("this node was removed while it was away", metadata: ["peer": "\(node)"])
        self.end(self.removal)
    }

    func isBusy(_ node: NodeID, for time: Nanoseconds) {
        self.begin()
        self.core.peerWatch.isBusy(node, for: time)
    }

    func found(_ node: NodeID, at address: SocketAddress) { self.heartbeats.reach(node, at: address) }

    func redisAddress(of node: NodeID) -> (host: String, port: Int)? {
        node.rawValue == self.configuration.node ? self.configuration.redisAdvertised : self.redisAddresses[node]
    }

    /// The file of the peers' runs was replaced, or could not be.
    func peerRunsWritten(_ version: UInt64, _ error: FileError?) {
        self.begin()
        if let error {
            self.logger.error("cannot save the peers' runs", metadata: ["reason": "\(error)"])
            self.core.proof.peerRunsFailed(version)
        } else {
            self.core.proof.peerRunsDurable(version)
        }
        self.scheduleTurn()
    }

    /// The file of open incidents was replaced, or could not be.
    func openIncidentsWritten(_ number: UInt64, _ error: FileError?) {
        self.begin()
        if let error {
            self.logger.warning("cannot save open incidents", metadata: ["reason": "\(error)"])
            self.core.reporter.openIncidentsFailed(number)
        } else {
            self.core.reporter.openIncidentsDurable(number)
        }
        self.scheduleTurn()
    }

    /// Hands over what the heartbeat thread recorded, then lets the core judge silence: in this order, or a beat that
    /// has arrived would count as missing.
    func readHeartbeats() {
        self.heartbeats.agree(on: self.core.agreedVersion)
        for node in self.core.roster.peerNodes {
            self.heartbeats.tell(node, self.core.peerWatch.beat(to: node))
            let before = self.heardAt[node]
            for arrival in self.heartbeats.latest(of: node) where arrival.at > before ?? Instant(nanoseconds: 0) {
                self.heardAt[node] = arrival.at
                self.core.peerWatch.heard(node, arrival.beat, at: arrival.at)
                if !self.core.roster.isThere(node) {
                    self.transport.isReplaced(node, by: arrival.beat.run, at: arrival.at)
                }
                if arrival.beat.sawRival { self.warnOfRival() }
                if let source = arrival.source {
                    self.transport.mayBe(node, at: source)
                    if self.transport.isLinked(to: node, arrival.beat.run) { self.heartbeats.hear(node, from: source) }
                }
            }
            if let before, self.heardAt[node]! - before > PeerDialling.silence {
                self.transport.heardAgain(node)
            }
        }
        self.meetStrangers()
        let now = Clock.now
        self.transport.supervise { node in self.heardAt[node].map { now - $0 < PeerDialling.silence } ?? false }
        self.core.peerWatch.judgeSilence()
        let sync = self.journal.oldestUnfinishedSync.load(ordering: .relaxed)
        // The process may have been frozen since this turn began. The core has to see that pause, or it blames the disk.
        let judgedAt = Clock.now
        self.core.begin(now: judgedAt, wall: Clock.wall)
        self.core.judgeOwnDisk(syncAge: sync > 0 ? judgedAt - Instant(nanoseconds: sync) : 0)
    }

    /// Others refuse a process that says that it is this node. Said once a minute.
    private func warnOfRival() {
        if let last = self.rivalWarnedAt, Clock.now - last < .seconds(60) { return }
        self.rivalWarnedAt = Clock.now
        self.logger.warning(
            "another process was started as this node, and is refused by the others while this one answers: end it, or give it a number of its own"
        )
    }
}
