import PostgresFailover
import Replication

extension FailoverWorld {
    private enum Fault: CaseIterable {
        case nodeCrash, serverCrash, cutOff, lag, suspicion, lostProposals, wipe, corruptPage, transfer, alter, drain
        case slowReplay, savepoints, hungDisk, hungReplay, fullDisk, upgrade
    }

    mutating func injectFault() {
        let node = self.random.chance(1, in: 2) ? self.record.primary : self.pick(Array(self.copies.indices))
        for other in self.copies.indices where self.random.chance(1, in: 2) { self.restore(other) }
        self.quiet = self.random.chance(1, in: 3) ? self.record.primary : nil
        if self.rebuilds, self.random.chance(1, in: 3) { self.proposals.append(.rebuild(node: node)) }
        switch self.pick(Fault.allCases + [.nodeCrash, .cutOff, .lag, .lag, .alter, .suspicion]) {
        case .nodeCrash: self.crash(node)
        case .serverCrash:
            self.stopServer(node)
            if self.bug == .restartsAsPrimary { self.resume(node) }
        case .cutOff: self.cutOff.append(node)
        case .lag: self.lagging.append(node)
        case .suspicion: self.proposals.append(.depose(term: self.record.term))
        case .lostProposals: self.proposals = []
        case .wipe: if self.survivesLoss { self.replaceData(of: node, with: nil) }
        case .corruptPage: if self.survivesLoss { self.copies[node].needs.repair = true }
        case .transfer: self.proposals.append(.handOver(term: self.record.term, successor: node))
        case .alter: self.alter()
        case .drain: self.drained = self.drained == nil ? node : nil
        case .slowReplay: self.copies[node].replayTime = .milliseconds(self.random.below(2000))
        case .savepoints: self.hasOpenSavepoints.toggle()
        case .hungDisk: self.copies[node].isDiskHung = true
        case .hungReplay: self.copies[node].run.isReplayHung = self.copies[node].upstream != nil
        case .fullDisk:
            self.copies[node].room = self.pick([.scarce, .tight])
            self.copies[node].needs.roomForClone = self.pick([.instead, .instead, .none])
            if self.survivesLoss, self.random.chance(1, in: 2) { self.copies[node].needs.repair = true }
        case .upgrade: self.record.knowsSickness = true
        }
    }

    /// One copy at a time loses its data, and only while the others can make up for it.
    var survivesLoss: Bool {
        self.record.phase == .serving && self.record.quorum.size > 1
            && self.copies[self.record.primary].primacy?.isChanging == false
            && self.record.quorum.members.allSatisfy {
                let copy = self.copies[$0]
                return copy.end.timeline == self.record.term && !copy.isHalfRewound && !copy.needs.repair
                    && !copy.hasLostTail
            }
    }

    private mutating func alter() {
        guard let old = self.record.specification else { return }
        var new = old
        new.copies = self.pick(Array(2...self.copies.count))
        if old.strategy != .primaryBackup { new.strategy = self.pick([old.strategy, .consensus, .inSync]) }
        self.proposals.append(.alter(from: old, to: new))
    }

    private mutating func resume(_ node: Int) {
        let copy = self.copies[node]
        guard copy.wasPrimary, copy.view.term == copy.end.timeline, let fork = copy.ancestors.last else { return }
        self.copies[node].state = .primary(term: copy.view.term, ancestors: copy.ancestors)
        self.copies[node].primacy = Primacy(copy.view, fork: fork.lsn)
        self.copies[node].resumedAt = copy.wal?.count
    }

    mutating func crash(_ node: Int) {
        self.stopServer(node)
        self.copies[node].isUp = false
    }

    mutating func restore(_ node: Int) {
        self.copies[node].isDiskHung = false
        self.copies[node].room = .ample
        self.copies[node].needs.roomForClone = .beside
        self.cutOff.removeAll { $0 == node }
        self.lagging.removeAll { $0 == node }
        guard !self.copies[node].isUp else { return }
        self.copies[node].isUp = true
        self.copies[node].view = self.record
        self.copies[node].report = CopyReport()
        self.copies[node].needs.convertedFor = nil
        self.copies[node].triage = Triage(node: node)
        self.copies[node].supervisor = Supervisor(node: node)
    }

    mutating func heal() { for node in self.copies.indices { self.restore(node) } }
}
