import AdminAPI
import Catalog
import Formats
import Journal
import NodeCore
import Replication
import TLS
import Transport

extension AdminService {
    func status() -> NodeStatus {
        let (node, spaces, contents) = (self.node, self.core.spaces, self.core.contents.contentsProgress)
        let names = Dictionary(spaces.map { ($0.group.id, $0.name) }) { first, _ in first }
        let groups = self.core.groupStatus.map { group in
            var status = NodeStatus.Group(
                group: names[group.id] ?? "\(group.id)", role: group.roleName, era: group.term.era,
                term: group.term.numberInEra, commit: group.commit, applied: group.applied)
            status.clock_ahead_ms = self.core.clockAhead(of: group.id).map { $0 / 1_000_000 }
            if let space = self.core.book.supervision(of: group.id) {
                status.role = space.isServing && space.primary == node.identity.node ? .primary : .follower
                status.term = space.term.numberInEra
            }
            return status
        }
        let peers = self.core.peerStatus.map { peer in
            var status = NodeStatus.Peer(
                id: peer.node.number, redis: self.redisAddress(of: peer.node), up: peer.isUp,
                encrypted: node.transport.isEncrypted(peer.node))
            status.refusal = node.transport.lastingRefusal(of: peer.node).map {
                $0 == .otherCluster ? .otherCluster : PeerRefusal($0.description)
            }
            if node.recoveredHosts.contains(peer.node) { status.refusal = .recovered }
            status.lacks_udp = peer.isUp ? node.monitoring.lacksDatagrams[peer.node] : nil
            status.catch_up = self.core.bulk.catchUp(of: peer.node).map {
                NodeStatus.CatchUp(
                    spaces: $0.groups, bytes_sent: $0.bytesSent, bytes_left: $0.bytesLeft, seconds_left: $0.secondsLeft,
                    is_outrun: $0.isOutrun)
            }
            return status
        }
        let certificate = node.configuration.tls.flatMap { NodeStatus.Certificate(of: $0) }
        var listeners: [String: String] = [:]
        for port in node.ports where port.audience != .clientsAndOperators {
            listeners[port.name] = "\(port.host):\(port.port)"
        }
        let disk = self.diskFault.map { DiskState($0.text) } ?? .well
        let chunks = NodeStatus.Chunks(
            missing: contents.missing, total: contents.total, lost: contents.lost, disk_full: contents.isDiskFull)
        var status = NodeStatus(
            id: node.identity.node.number, state: self.state, disk: disk, run: node.identity.run, groups: groups,
            spaces: spaces.map(\.name), peers: peers, certificate: certificate,
            full: self.core.memory.isMemoryFull,
            clock_ahead_ms: self.core.eligibility.clockAhead.map { $0 / 1_000_000 }, listeners: listeners,
            chunks: chunks,
            unserved: self.unservedSpaces.map(\.name), rolled_back: node.rollbackAdvice)
        if self.core.disks.slowDisk.isSlow { status.is_disk_slow = true }
        status.floating_address = node.configuration.floatingAddress
        status.halted = self.haltedCommands
        status.bans = self.bans
        if node.configuration.tls?.lack != nil { status.lacks_certificate = true }
        return status
    }

    private var unservedSpaces: [Space] {
        guard self.node.hasServed else { return self.core.spaces }
        let (out, supervisor) = (Set(self.core.outages.unservedSpaces.map(\.group.id)), self.node.supervisor)
        return self.core.spaces.filter { space in
            let hasSessions = space.rules.isSupervised || space.rules.hasLocalSessions
            return out.contains(space.group.id) || hasSessions && supervisor?.cannotRelay(space.group.id) == true
        }
    }

    /// A disk without free space counts as full, although the journal may still have preallocated room.
    private var diskFault: DiskHealth.Fault? {
        self.core.contents.contentsProgress.isDiskFull
            ? .full : self.core.disks.disk.fault ?? (self.core.disks.lacksFreeSpace ? .full : self.node.contentsFault)
    }

    /// This node's, in a word.
    var state: NodeState {
        if self.diskFault != nil { return .sick }
        if self.node.hasServed, !self.core.reachesMajority || self.core.outages.outage.lacksMajority {
            return .cutOff
        }
        if self.core.groupStatus.contains(where: \.isRecovering) { return .recovering }
        if self.node.hasServed, !self.core.book.hasSupervisedCopies(self.node.identity.node) { return .recovering }
        return self.node.hasServed && self.core.health.isReadyForOthers ? .up : .starting
    }

    /// Empty if unknown.
    func redisAddress(of node: NodeID) -> String {
        self.node.redisAddress(of: node).map { "\($0.host):\($0.port)" } ?? ""
    }

    /// - Parameter now: starts a pass.
    func scrub(now startsPass: Bool) -> ScrubStatus {
        let wanted = startsPass ? self.node.scrubber.begin() : nil
        let progress = self.node.scrubber.progress
        let counts = self.core.book.rotCounts
        let (now, wall) = (Clock.now, Clock.wall)
        func age(_ time: UInt64) -> UInt64 { now - min(now, Instant(nanoseconds: time)) }
        func date(_ time: UInt64) -> String {
            timestamp(WallTime(nanoseconds: wall.nanoseconds - min(wall.nanoseconds, age(time))))
        }
        let state: ScrubberState = progress.running != nil ? .running : progress.interval > 0 ? .waiting : .off
        let shown = progress.running ?? progress.last
        let last = progress.last.map {
            ScrubStatus.Pass(
                number: $0.number, began: date($0.began), ended: date($0.ended ?? $0.began),
                bytes: UInt64(clamping: $0.totalBytes))
        }
        let (checked, total) = (shown?.checkedBytes ?? 0, shown?.totalBytes ?? 0)
        var status = ScrubStatus(
            id: self.node.identity.node.number, state: state, interval_seconds: progress.interval / 1_000_000_000,
            pass: progress.running?.number, wanted_pass: wanted ?? progress.wanted,
            checked_bytes: UInt64(clamping: checked), total_bytes: UInt64(clamping: total), last_pass: last,
            oldest_unverified: progress.oldestUnverified.map(date),
            oldest_unverified_seconds: progress.oldestUnverified.map { age($0) / 1_000_000_000 },
            damaged: counts.found, repaired: counts.repaired, open: counts.open)
        self.node.supervisor?.amend(&status, startsPass: startsPass)
        return status
    }
}

extension GroupStatus {
    fileprivate var roleName: GroupRole {
        switch (self.strategy, self.role) {
        case (_, .learner): .learner
        case (.consensus, .leader): .leader
        case (.consensus, .follower): .follower
        case (_, .preCandidate), (_, .candidate): .candidate
        case (.inSync, .leader), (.primaryBackup, .leader): .primary
        case (.inSync, .follower): .inSync
        case (.primaryBackup, .follower): .backup
        }
    }
}

extension NodeStatus.Certificate {
    /// Nil if none is in service.
    fileprivate init?(of tls: ServerTLS) {
        guard let expiry = tls.expiry else { return nil }
        self.init(expires: expiry.text, is_due: expiry.isDue(at: Int(Clock.wall.nanoseconds / 1_000_000_000)))
        self.is_required = tls.isRequired
        guard let issue = tls.issuer?.issue else { return }
        self.names = issue.hosts
        self.renews = ServerTLS.Expiry.text(of: issue.renewal)
        self.authority = AuthorityInfo(
            fingerprint: issue.fingerprint, expires: issue.authorityExpiry.map(ServerTLS.Expiry.text(of:)),
            overlap_until: issue.overlapEnd.map(ServerTLS.Expiry.text(of:)))
    }
}
