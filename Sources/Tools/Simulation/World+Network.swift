import Formats
import NodeCore
import Replication

/// The peers' connections, as `PeerTransport` keeps them, by the same `PeerDialling`.
extension World {
    // MARK: Dialling

    func dial(_ node: SimulatedNode, _ peer: SimulatedNode, _ purpose: Purpose?) {
        guard let purpose else { return }
        node.peers[peer.index].dial += 1
        let number = node.peers[peer.index].dial
        self.after(
            self.network.delay(node.index, peer.index),
            .arrivedDial(node.index, life: node.life, to: peer.index, purpose, number: number, since: self.now))
    }

    /// The first packet of a dial is at the peer's machine, or is not.
    func dialArrived(
        _ node: SimulatedNode, _ peer: SimulatedNode, _ purpose: Purpose, number: UInt64, since: Nanoseconds
    ) {
        func end(after delay: Nanoseconds, _ outcome: PeerDialling.Outcome) {
            self.after(delay, .dialEnded(node.index, life: node.life, to: peer.index, number: number, outcome))
        }
        func again() {
            self.after(
                .milliseconds(50),
                .arrivedDial(node.index, life: node.life, to: peer.index, purpose, number: number, since: since))
        }
        let back = self.network.delay(peer.index, node.index)
        if self.network.isCut(node.index, peer.index) || self.network.isCut(peer.index, node.index)
            || peer.power == .off
        {
            // A kernel repeats the first packet until the time of the dial is over.
            return self.now - since < .seconds(1) ? again() : end(after: 0, .unanswered)
        }
        guard peer.power == .up else { return end(after: back, .refused) }
        if peer.isPaused {
            // Its kernel accepts; nobody shakes hands, and after 2 s the dialler closes.
            return self.now - since < .seconds(2) ? again() : end(after: 0, .unanswered)
        }
        let areAcquainted = peer.core!.roster.isKnown(node.member.node) && node.core!.roster.isKnown(peer.member.node)
        let use = areAcquainted ? peer.core!.peerWatch.numberUse(node.member, node.identity.history) : .free
        if !areAcquainted || use != .free {
            if use == .taken { self.after(back) { $0.numberTaken(node, by: peer, number: number) } }
            return end(after: back, .declined)
        }
        // Another process answers where the peer did: that one is gone.
        if node.core!.peerWatch.numberUse(peer.member, peer.identity.history) == .taken {
            return end(after: back, .refused)
        }
        if purpose == .probe {
            self.dial(peer, node, peer.peers[node.index].dialling.wasProbed(now: peer.instant(at: self.now)))
            return end(after: back, .answered)
        }
        let connection = SimulatedConnection(
            dialler: node.index, life: node.life, acceptor: peer.index, acceptorLife: peer.life, dial: number)
        self.network.connections.append(connection)
        self.send(.hello(self.hello(of: peer, to: node)), connection, from: 1)
        for end in 0..<2 { self.after(.seconds(2), .handshakeTimeout(connection, end: end)) }
    }

    /// It hears why it is not let in.
    private func numberTaken(_ node: SimulatedNode, by peer: SimulatedNode, number: UInt64) {
        guard node.isAwake, node.peers[peer.index].dial == number else { return }
        self.begin(node)
        node.core!.peerWatch.numberTaken(by: peer.member.node)
        self.scheduleTurn(node)
    }

    private func hello(of node: SimulatedNode, to peer: SimulatedNode) -> Hello {
        Hello(
            node: node.index, member: node.member, run: node.run, history: node.identity.history, version: node.version)
    }

    func dialEnded(_ node: SimulatedNode, _ peer: SimulatedNode, number: UInt64, _ outcome: PeerDialling.Outcome) {
        guard node.peers[peer.index].dial == number else { return }
        let step = node.peers[peer.index].dialling.dialEnded(outcome, chance: self.network.random.next())
        if step.isGone {
            self.note(.refused, node, UInt64(peer.number))
            self.begin(node)
            node.core!.peerWatch.peerRefused(peer.member.node)
            self.scheduleTurn(node)
        }
        if let pause = step.pause { self.after(pause, .dialPause(node.index, life: node.life, to: peer.index)) }
    }

    func startTransport(_ node: SimulatedNode) {
        for peer in self.nodes where peer !== node {
            node.peers[peer.index].dialling = PeerDialling(dials: node.number > peer.number)
            self.dial(node, peer, node.peers[peer.index].dialling.start())
        }
    }

    // MARK: Connections

    func send(_ payload: SimulatedConnection.Payload, _ connection: SimulatedConnection, from end: Int) {
        let to = 1 - end
        var delay = self.network.delay(connection.nodes[end], connection.nodes[to])
        if case .bytes(let bytes) = payload {
            delay += self.network.transmit(bytes.count, connection.nodes[end], connection.nodes[to], now: self.now)
        }
        // The kernel sends it again after its timeout, twice the time after each loss.
        if self.happens(.packetLoss) { delay += .milliseconds(200) << self.network.random.below(2) }
        let arrival = max(connection.lanes[to].lastArrival + 1, self.now + delay)
        connection.lanes[to].lastArrival = arrival
        connection.lanes[to].payloads.append(payload)
        self.queue.add(.arrival(connection, end: to), at: arrival)
    }

    func sendEnd(_ connection: SimulatedConnection, from end: Int) {
        connection.states[end] = .closed
        self.send(.end, connection, from: end)
    }

    /// For so long a kernel repeats what nobody acknowledges.
    private static let maxUnacknowledged = Nanoseconds.seconds(2)

    private func considerEnd(of connection: SimulatedConnection, to end: Int) {
        let from = 1 - end
        let node = self.nodes[connection.nodes[from]]
        guard connection.lanes[end].stalled > 0, connection.states[from] != .closed,
            node.isRunning, node.life == connection.lives[from], self.options.bug != .keepsDeadConnections
        else { return }
        let waited = self.now - connection.lanes[end].stalledSince
        if waited < Self.maxUnacknowledged || node.isPaused {
            return self.after(max(.milliseconds(10), Self.maxUnacknowledged - min(waited, Self.maxUnacknowledged))) {
                $0.considerEnd(of: connection, to: end)
            }
        }
        self.connectionEnded(node, connection, from)
        self.reset(connection, from: from)
    }

    /// Given up: nothing that is still on its way arrives any more (`PeerLink.reset`).
    func reset(_ connection: SimulatedConnection, from end: Int) {
        connection.lanes[1 - end].removeAll()
        self.sendEnd(connection, from: end)
    }

    func arrived(_ connection: SimulatedConnection, _ end: Int, _ event: Event) throws {
        let node = self.nodes[connection.nodes[end]]
        let sender = connection.nodes[1 - end]
        if self.network.isCut(sender, node.index) || node.power == .off || connection.lanes[end].stalled > 0
            || connection.isDead
        {
            if connection.lanes[end].stalled == 0 {
                connection.lanes[end].stalledSince = self.now
                self.after(Self.maxUnacknowledged) { $0.considerEnd(of: connection, to: end) }
            }
            connection.lanes[end].stalled += 1
            return
        }
        if node.isRunning, node.life == connection.lives[end], node.isPaused { return node.deferred.append(event) }
        guard let payload = connection.lanes[end].next() else { return }
        guard node.isRunning, node.life == connection.lives[end], connection.states[end] != .closed else {
            // Nobody knows this connection here: the kernel says so.
            if case .end = payload { return }
            if connection.states[1 - end] != .closed, !self.network.isCut(node.index, sender) {
                self.after(
                    self.network.delay(node.index, sender), .reset(connection, end: 1 - end))
            }
            return
        }
        switch payload {
        case .hello(let hello): self.shaken(node, connection, end, hello)
        case .end: self.connectionEnded(node, connection, end)
        case .bytes(let bytes): try self.received(node, bytes, from: self.nodes[sender])
        }
    }

    /// The handshake is done on this side.
    private func shaken(_ node: SimulatedNode, _ connection: SimulatedConnection, _ end: Int, _ hello: Hello) {
        let peer = self.nodes[hello.node]
        let use = node.core!.peerWatch.numberUse(hello.member, hello.history)
        if use != .free || !node.core!.roster.isKnown(hello.member.node) {
            self.sendEnd(connection, from: end)
            if end == 0 {
                self.dialEnded(node, peer, number: connection.dial, use == .taken ? .refused : .declined)
            }
            return
        }
        connection.states[end] = .established
        if end == 0 { self.send(.hello(self.hello(of: node, to: peer)), connection, from: 0) }
        node.peers[peer.index].dialling.linked()
        node.peers[peer.index].dial += 1
        if let old = node.peers[peer.index].link {
            // The peer began anew before we saw the end of what was.
            node.peers[peer.index].link = nil
            self.reset(old, from: old.end(of: node.index))
            self.begin(node)
            node.core!.peerDisconnected(peer.member.node)
            self.note(.disconnected, node, UInt64(peer.number))
        }
        let knowsPieces = min(node.version, hello.version) >= Feature.messagePieces.version
        node.peers[peer.index].outbox = PeerOutbox(pieceBytes: knowsPieces ? self.pieceBytes : nil)
        node.peers[peer.index].assembler = FrameAssembler(key: HashKey(self.cluster))
        node.peers[peer.index].link = connection
        node.peers[peer.index].linkedAt = self.now
        node.peers[peer.index].linkRun = hello.run
        node.peers[peer.index].linkMember = hello.member
        self.note(.connected, node, UInt64(peer.number), hello.run.run)
        self.begin(node)
        // A planted bug: whatever program the peer has, it is taken for one like this.
        let version = self.options.bug == .overlooksOldPrograms ? WireCodec.highestVersion : hello.version
        node.core!.peerConnected(hello.member, history: hello.history, version: version)
        self.scheduleTurn(node)
    }

    /// The connection ended at this side: by the peer's end, a reset, or a handshake that took too long.
    func connectionEnded(
        _ node: SimulatedNode, _ connection: SimulatedConnection, _ end: Int, isTimedOut: Bool = false
    ) {
        let state = connection.states[end]
        connection.states[end] = .closed
        connection.lanes[end].removeAll()
        if connection.states[1 - end] == .closed { self.network.connections.removeAll { $0 === connection } }
        let peer = self.nodes[connection.nodes[1 - end]]
        switch state {
        case .closed:
            return
        case .established:
            guard node.peers[peer.index].link === connection else { return }
            node.peers[peer.index].link = nil
            node.peers[peer.index].outbox = PeerOutbox(pieceBytes: nil)
            self.note(.disconnected, node, UInt64(peer.number))
            self.begin(node)
            node.core!.peerDisconnected(peer.member.node)
            self.scheduleTurn(node)
            self.dial(node, peer, node.peers[peer.index].dialling.linkEnded())
        case .handshaking where end == 0:
            self.dialEnded(node, peer, number: connection.dial, isTimedOut ? .unanswered : .refused)
        case .handshaking:
            return
        }
    }

    /// The way is open again: what waited goes out, as the sender's kernel repeats it.
    func mend(_ from: Int, _ to: Int) {
        guard self.network.mend(from, to) else { return }
        self.note(.cutEnded, self.nodes[from], UInt64(self.nodes[to].number))
        self.releaseStalled(from: from, to: to)
    }

    func releaseStalled(from: Int, to: Int) {
        guard self.nodes[to].power != .off, !self.network.isCut(from, to) else {
            return
        }
        for connection in self.network.connections
        where !connection.isDead && connection.nodes.contains(from) && connection.nodes.contains(to) {
            let end = connection.end(of: to)
            let stalled = connection.lanes[end].stalled
            guard stalled > 0 else { continue }
            connection.lanes[end].stalled = 0
            var time = max(connection.lanes[end].lastArrival, self.now + self.network.random.below(200_000_000))
            for _ in 0..<stalled {
                time += 1
                self.queue.add(.arrival(connection, end: end), at: time)
            }
            connection.lanes[end].lastArrival = time
        }
    }

    /// The process's connections end: its kernel tells the peers, unless it is gone too.
    func closeConnections(of node: SimulatedNode, isTold: Bool) {
        let teardown = self.network.random.below(60_000_000)
        for connection in self.network.connections where connection.nodes.contains(node.index) {
            let end = connection.end(of: node.index)
            guard connection.lives[end] == node.life, connection.states[end] != .closed else { continue }
            connection.states[end] = .closed
            connection.lanes[end].removeAll()
            if isTold {
                let to = 1 - end
                let arrival = max(
                    connection.lanes[to].lastArrival + 1,
                    self.now + teardown + self.network.delay(node.index, connection.nodes[to]))
                connection.lanes[to].lastArrival = arrival
                connection.lanes[to].payloads.append(.end)
                self.queue.add(.arrival(connection, end: to), at: arrival)
            } else {
                // What still waited in its kernel is lost; what was on the wire arrives.
                connection.lanes[1 - end].stalled = 0
            }
        }
        self.network.connections.removeAll { $0.states[0] == .closed && $0.states[1] == .closed }
    }

    // MARK: Messages

    /// Encodes a message for the peer; dropped where there is no connection.
    func post(_ message: PeerMessage, from node: SimulatedNode, to id: NodeID) {
        let message = self.options.bug == nil ? message : self.messageBugs.forwardedAsBugged(message, from: node)
        let peer = Int(id.rawValue) - 1
        guard node.peers[peer].link != nil else { return }
        if node.heldLog != nil, id != node.heldLogReaches, case .replica(let said) = message,
            said.group == self.loadedGroup,
            case .append = said.body
        {
            node.heldLog!.append((id, message))
            return
        }
        node.peers[peer].outbox.add(message)
    }

    func flush(_ node: SimulatedNode) {
        for peer in node.peers.indices { self.flush(node, to: peer) }
    }

    /// As a kernel does, a narrow link takes only so many bytes ahead. The rest waits in the outbox.
    private func flush(_ node: SimulatedNode, to peer: Int) {
        while !node.peers[peer].outbox.isEmpty, let link = node.peers[peer].link {
            let wait = self.network.timeUntilRoom(to: peer, ahead: 2 * self.pieceBytes, now: self.now)
            guard wait == 0 else { return self.flush(node, to: peer, after: wait) }
            let bytes = node.peers[peer].outbox.next()
            self.trace.mix(bytes)
            self.send(.bytes(bytes), link, from: link.end(of: node.index))
        }
    }

    private func flush(_ node: SimulatedNode, to peer: Int, after wait: Nanoseconds) {
        guard !node.peers[peer].isFlushDue else { return }
        node.peers[peer].isFlushDue = true
        let life = node.life
        self.after(wait) { world in
            guard node.life == life, node.isRunning else { return }
            node.peers[peer].isFlushDue = false
            if node.isPaused { world.flush(node, to: peer, after: Self.stuckPoll) } else { world.flush(node, to: peer) }
        }
    }

    private func received(_ node: SimulatedNode, _ bytes: [UInt8], from peer: SimulatedNode) throws {
        self.note(.message, node, UInt64(peer.number), UInt64(bytes.count))
        self.begin(node)
        let member = node.peers[peer.index].linkMember ?? peer.member
        try bytes.withUnsafeBytes { raw in
            var reader = ByteReader(raw)
            do {
                while reader.remaining > 0 {
                    let frame = try reader.take(Int(try reader.read(UInt32.self)))
                    guard let message = try node.peers[peer.index].assembler?.take(frame) else { continue }
                    guard let heard = self.messageBugs.asBugged(message, from: member, for: node) else { continue }
                    node.core!.receive(heard, from: member)
                    for (said, from) in self.messageBugs.saidByBirth(heard, at: node)
                        + self.messageBugs.saidForOthers(heard, at: node)
                    {
                        node.core!.receive(said, from: from)
                    }
                }
            } catch {
                throw Violation(.wireRoundTrip, "\(error)")
            }
        }
        self.scheduleTurn(node)
    }

    // MARK: Heartbeats

    /// The heartbeat thread says that the process lives.
    func beat(_ node: SimulatedNode) {
        let syncAge = node.journal?.oldestUnfinishedSync.map { node.instant(at: self.now) - $0 } ?? 0
        for peer in self.nodes where peer !== node {
            let isLost = self.happens(.heartbeatLoss)
            let arrival = self.now + self.network.delay(node.index, peer.index)
            guard !isLost, peer.isRunning, node.core!.roster.isKnown(peer.member.node),
                !self.network.losesDatagrams(node.index, peer.index)
            else { continue }
            // A socket's buffer holds so many and no more.
            guard peer.peers[node.index].beats.count < 256 else { continue }
            var beat = node.core!.peerWatch.beat(to: peer.member.node)
            beat.coreAge = self.now - node.lastTurn
            beat.syncAge = syncAge
            peer.peers[node.index].beats.append((arrival, beat))
        }
        self.after(Self.heartbeatInterval, .beat(node.index, life: node.life))
    }

    /// Hands over what the heartbeat thread recorded, then lets the core judge silence.
    func readHeartbeats(_ node: SimulatedNode) {
        for peer in self.nodes where peer !== node {
            if self.network.isBusy(node.index, peer.index, now: self.now) {
                node.core!.peerWatch.isBusy(peer.member.node, for: Self.tickInterval)
            }
            let before = node.peers[peer.index].heardAt
            while let (at, said) = node.peers[peer.index].beats.first, at <= self.now {
                node.peers[peer.index].beats.removeFirst()
                node.peers[peer.index].heardAt = at
                node.core!.proof.discover(peer.member)
                var beat = said
                // A planted bug: whoever leads takes its own clock for everybody's.
                if self.options.bug == .followsOneClock { beat.wall = node.wall(at: at) }
                node.core!.peerWatch.heard(peer.member.node, beat, at: node.instant(at: at))
                // A machine that lost its power ended no connection: ours leads to a process that is gone, and where we have
                // nothing to send nobody will ever say so. The later run's beat does.
                if let link = node.peers[peer.index].link, beat.run != node.peers[peer.index].linkRun,
                    at > node.peers[peer.index].linkedAt, !node.core!.roster.isThere(peer.member.node)
                {
                    let end = link.end(of: node.index)
                    self.connectionEnded(node, link, end)
                    self.reset(link, from: end)
                }
            }
            if let link = node.peers[peer.index].link, self.options.bug != .keepsDeadConnections {
                let lane = link.lanes[link.end(of: peer.index)]
                // Its kernel repeats the first segment after 200 ms.
                if lane.stalled > 0, self.now - lane.stalledSince > .milliseconds(250),
                    self.now < node.peers[peer.index].heardAt + PeerDialling.silence
                {
                    let now = node.instant(at: self.now)
                    self.dial(node, peer, node.peers[peer.index].dialling.standsStill(now: now))
                }
            }
            if node.peers[peer.index].heardAt > before + PeerDialling.silence {
                self.dial(node, peer, node.peers[peer.index].dialling.heardAgain())
            }
        }
        node.core!.peerWatch.judgeSilence()
        let begun = node.journal?.oldestUnfinishedSync
        node.core!.judgeOwnDisk(syncAge: begun.map { node.instant(at: self.now) - $0 } ?? 0)
    }

    func cut(_ from: SimulatedNode, _ to: SimulatedNode, for length: Nanoseconds) {
        self.note(.cut, from, UInt64(to.number), length)
        self.network.cut(from.index, to.index)
        self.after(length, .mend(from.index, to.index, era: self.era))
    }

    func cut(
        _ from: SimulatedNode, _ to: SimulatedNode, _ packets: SimulatedNetwork.Packets, for length: Nanoseconds
    ) {
        self.note(.cut, from, UInt64(to.number), length)
        self.network.cut(from.index, to.index, packets)
        let era = self.era
        self.after(length) { world in
            guard world.era == era, world.network.mend(from.index, to.index, packets) else { return }
            world.releaseStalled(from: from.index, to: to.index)
        }
    }

    func isolate(_ node: SimulatedNode, for length: Nanoseconds) {
        for other in self.nodes where other !== node {
            self.cut(node, other, for: length)
            self.cut(other, node, for: length)
        }
    }

    /// Connections to nodes that are not known any more end.
    func keepRegister(of node: SimulatedNode) {
        node.register = node.core!.register
        for peer in self.nodes where !node.core!.roster.isKnown(peer.founder.node) {
            guard let link = node.peers[peer.index].link else { continue }
            self.connectionEnded(node, link, link.end(of: node.index))
            self.reset(link, from: link.end(of: node.index))
        }
    }
}
