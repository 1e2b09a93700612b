import PostgresFailover
import Replication

/// What the supervisor's steps do to the model.
extension FailoverWorld {
    mutating func supervise(_ node: Int) throws(Violation) {
        self.followUpgrade(at: node)
        self.observe(node)
        let (copy, surroundings, now) = (self.copies[node], self.surroundings, self.now)
        let view = copy.view
        var needs = copy.needs
        needs.repair = needs.repair || view.rebuilding == node
        let step = self.copies[node].supervisor.next(
            view, copy.state, needs: needs, acknowledged: copy.run.acknowledged, in: surroundings, now: now)
        self.copies[node].report.isWithdrawn = step == .withdraw ? true : nil
        self.report(node)
        switch step {
        case .wait, .awaitRoom: break
        case .propose(let command): self.propose(command, at: node)
        case .initialize: self.replaceData(of: node, with: [ModelRecord(timeline: 1, id: 0)])
        case .start: self.start(node)
        case .kill: self.stopServer(node)
        case .shutDown:
            for standby in self.copies.indices
            where self.copies[standby].upstream?.node == node && !self.copies[standby].isDiskHung {
                try self.stream(to: standby, atMost: .max)
            }
            self.stopServer(node)
        case .withdraw: if self.bug == .deletesWhileCounted { try self.delete(node) }
        case .delete: try self.delete(node)
        case .fence:
            self.replay(node, for: copy.run.backlog)
            self.copies[node].run.backlog = 0
            if self.bug != .reportsWhileReceiving { self.copies[node].upstream = nil }
        case .follow:
            self.copies[node].state = .following(term: view.term)
            self.copies[node].upstream = (view.primary, view.term)
            self.copies[node].run.watch = StandbyWatch()
            self.copies[node].run.target = nil
            self.copies[node].run.acknowledged = nil
        case .promote: try self.promote(node)
        case .upgrade(let step): self.take(step, at: node)
        case .lead: self.lead(node)
        case .clone:
            guard self.reportSurplus(of: node) else { return }
            self.stopServer(node)
            guard let wal = self.wal(of: view.primary, in: view.term) else { return }
            self.replaceData(of: node, with: wal)
            guard view.rebuilding == node else { return }
            self.rebuiltCopies += 1
            self.propose(.rebuilt(node: node), at: node)
        case .rewind:
            guard self.reportSurplus(of: node), let wal = self.wal(of: view.primary, in: view.term) else { return }
            self.replaceData(of: node, with: wal)
            self.copies[node].isHalfRewound = self.random.chance(1, in: 3)
            if self.bug != .trustsHalfRewound { self.stopServer(node) }
        }
    }

    /// On the core loop, so also while the disk hangs.
    mutating func triage(_ node: Int) {
        if !self.copies[node].isDiskHung { self.copies[node].probes += 1 }
        let (copy, now) = (self.copies[node], self.now)
        self.copies[node].triage.observe(probes: copy.probes, room: copy.room, now: now)
        let mayDiagnose = self.record.knowsSickness == true
        if let command = self.copies[node].triage.next(copy.view, in: self.surroundings, mayDiagnose: mayDiagnose) {
            self.propose(command, at: node)
        }
    }

    private mutating func start(_ node: Int) {
        self.copies[node].wasPrimary = false
        self.copies[node].run.refusesConnections = self.hasOpenSavepoints
        self.replay(node, for: self.copies[node].replayTime)
        self.copies[node].replayTime = 0
    }

    private mutating func replay(_ node: Int, for length: Nanoseconds) {
        let reading: Nanoseconds = self.copies[node].run.refusesConnections ? .milliseconds(self.random.below(1500)) : 0
        self.copies[node].state = .replaying
        self.copies[node].run.replaysUntil = self.now + length + reading
    }

    private mutating func observe(_ node: Int) {
        let (copy, now) = (self.copies[node], self.now)
        switch copy.state {
        case .replaying where copy.run.isReplayHung:
            if self.copies[node].run.idleness.note(0, now: now) >= Triage.hangTimeout { self.stopServer(node) }
        case .replaying where now >= copy.run.replaysUntil:
            self.copies[node].state = .fenced(end: copy.end, isContinuous: copy.run.isContinuous)
        case .following:
            self.copies[node].run.progress.attempts += 1
            let verdict = self.copies[node].run.watch.judge(
                copy.run.progress, activity: { Int(copy.run.progress.replayed) }, hasWholeRecord: { true }, now: now)
            if verdict == .hung { self.stopServer(node) }
        default: break
        }
    }

    private mutating func report(_ node: Int) {
        let copy = self.copies[node]
        var report = copy.report
        report.versions = [copy.view.version]
        report.term = copy.primacy?.term ?? copy.upstream?.term
        report.isDamaged = copy.needs.repair
        report.bytes = copy.wal == nil ? 0 : 1
        if copy.state == .missing, copy.view.phase == .fencing { report.abstainsIn = copy.view.term }
        if self.now - copy.sampledAt >= .seconds(1) {
            self.copies[node].sampledAt = self.now
            report.acknowledged = copy.primacy?.acknowledged
            report.exposed = copy.primacy?.exposed
            if copy.state == .replaying, !copy.run.isReplayHung { report.replaySteps = (report.replaySteps ?? 0) + 1 }
        }
        self.copies[node].report = report
        let recorded = copy.view.knowsSickness == true ? report : report.forVersion7
        if recorded != copy.view.nodes[node] { self.propose(.report(node: node, report: report), at: node) }
    }

    /// Returns whether the copy may be replaced. Each record of the model is a commit.
    private mutating func reportSurplus(of node: Int) -> Bool {
        let copy = self.copies[node]
        guard copy.wal != nil, !copy.isHalfRewound, copy.state != .ofOtherVersion, self.bug != .hidesLoss else {
            return true
        }
        for range in copy.view.surplus(of: copy.ancestors + [copy.end])
        where copy.view.mayHaveAcknowledged(surplusOf: range.timeline, at: node) {
            guard !self.cutOff.contains(node) else { return false }
            let surplus = Surplus(node: node, commits: Int(range.bytes))
            self.record.apply(.lost(term: range.timeline, bytes: range.bytes, surplus: surplus))
        }
        return true
    }

    private mutating func delete(_ node: Int) throws(Violation) {
        let copy = self.copies[node]
        if copy.view.keeps(node), copy.state != .missing, self.record.quorum.members.contains(node) {
            throw Violation(description: "a member of the quorum deleted its copy")
        }
        guard self.reportSurplus(of: node) else { return }
        self.replaceData(of: node, with: nil)
    }

    private mutating func promote(_ node: Int) throws(Violation) {
        let copy = self.copies[node]
        guard !copy.isHalfRewound else { throw Violation(description: "a copy with inconsistent pages was promoted") }
        self.append(at: node, timeline: copy.view.term)
        self.copies[node].state = .primary(term: copy.view.term, ancestors: self.copies[node].ancestors)
        self.copies[node].primacy = Primacy(copy.view, fork: copy.end.lsn)
        self.copies[node].upstream = nil
        self.copies[node].wasPrimary = true
        self.copies[node].run = ModelCopy.Run()
        self.copies[node].hasLostTail = false
    }

    private mutating func lead(_ node: Int) {
        let (view, surroundings, now) = (self.copies[node].view, self.surroundings, self.now)
        if let command = self.copies[node].primacy?.next(view, in: surroundings, now: now) {
            self.propose(command, at: node)
        } else if self.bug == .changesQuorumAtOnce,
            let quorum = self.copies[node].primacy?.wantedQuorum(view, in: surroundings), quorum != view.quorum
        {
            self.propose(.count(epoch: view.epoch, quorum: quorum), at: node)
        }
    }

    /// Like PostgreSQL, a standby asks for WAL by position, and cannot tell whether it continues its own.
    mutating func stream(to node: Int, atMost records: Int) throws(Violation) {
        guard let upstream = self.copies[node].upstream, !self.lagging.contains(node), let own = self.copies[node].wal,
            let source = self.wal(of: upstream.node, in: upstream.term)
        else { return }
        guard own.count <= source.count, own.last == source[own.count - 1] else {
            throw Violation(description: "a standby follows a primary with another history")
        }
        let end = own.count + min(records, source.count - own.count)
        self.copies[node].wal = Array(source[..<end])
        var run = self.copies[node].run
        let target = run.target ?? source.count
        run.target = target
        run.isContinuous = run.isContinuous || end >= target
        if end >= target { run.acknowledged = self.copies[node].end }
        run.progress.flushed = LSN(end)
        run.progress.statuses += 1
        if !run.isReplayHung { run.progress.replayed = LSN(end) }
        self.copies[node].run = run
        if end >= target { self.copies[node].hasLostTail = false }
        self.copies[upstream.node].primacy?.standby(node, flushed: LSN(end), replayed: run.progress.replayed)
    }

    private func wal(of primary: Int, in term: Int) -> [ModelRecord]? {
        self.copies[primary].primacy?.term == term && !self.copies[primary].isDiskHung ? self.copies[primary].wal : nil
    }

    mutating func replaceData(of node: Int, with wal: [ModelRecord]?) {
        let old = self.copies[node]
        if wal != nil, let data = old.wal, !old.isHalfRewound, old.version < old.view.version,
            self.bug != .discardsOldVersion
        {
            self.copies[node].kept = (old.version, data)
        }
        self.copies[node].hadNoData = old.wal == nil || old.isHalfRewound
        self.copies[node].version = old.view.version
        self.copies[node].wal = wal
        self.copies[node].isHalfRewound = false
        self.copies[node].wasPrimary = false
        self.copies[node].hasLostTail = false
        if wal == nil { self.copies[node].needs.roomForClone = .beside }
        self.copies[node].needs.repair = false
        self.stopServer(node)
    }

    /// The primary may not notice that the connection is gone.
    mutating func stopServer(_ node: Int) {
        if let upstream = self.copies[node].upstream, self.random.chance(1, in: 2) {
            self.copies[upstream.node].primacy?.standbyLeft(node)
        }
        self.copies[node].stopServer()
    }
}
