import PostgresFailover
import Replication

/// What the supervisor's steps do to the model.
extension FailoverWorld {
    mutating func supervise(_ node: Int) throws(Violation) {
        self.report(node)
        let (copy, surroundings, now) = (self.copies[node], self.surroundings, self.now)
        let view = copy.view
        switch self.copies[node].supervisor.next(view, copy.state, needs: copy.needs, in: surroundings, now: now) {
        case .wait: if copy.state == .replaying { self.copies[node].state = .fenced(end: copy.end, received: 0) }
        case .propose(let command): self.propose(command, at: node)
        case .initialize: self.replaceData(of: node, with: [ModelRecord(timeline: 1, id: 0)])
        case .start: (self.copies[node].state, self.copies[node].wasPrimary) = (.replaying, false)
        case .kill, .shutDown: self.stopServer(node)
        case .delete: self.replaceData(of: node, with: nil)
        case .fence:
            self.copies[node].state = .replaying
            if self.bug != .reportsWhileReceiving { self.copies[node].upstream = nil }
        case .follow:
            self.copies[node].state = .following(term: view.term)
            self.copies[node].upstream = (view.primary, view.term)
        case .promote: try self.promote(node)
        case .lead: self.lead(node)
        case .clone:
            self.stopServer(node)
            if let wal = self.wal(of: view.primary, in: view.term) { self.replaceData(of: node, with: wal) }
        case .rewind:
            guard let wal = self.wal(of: view.primary, in: view.term) else { return }
            self.replaceData(of: node, with: wal)
            self.copies[node].isHalfRewound = self.random.chance(1, in: 3)
            if self.bug != .trustsHalfRewound { self.stopServer(node) }
        }
    }

    private mutating func report(_ node: Int) {
        var report = CopyReport()
        report.versions = [15]
        report.term = self.copies[node].primacy?.term ?? self.copies[node].upstream?.term
        report.isDamaged = self.copies[node].needs.repair
        if report != self.copies[node].view.nodes[node] { self.propose(.report(node: node, report: report), at: node) }
    }

    private mutating func promote(_ node: Int) throws(Violation) {
        let copy = self.copies[node]
        guard !copy.isHalfRewound else { throw Violation(description: "a copy with inconsistent pages was promoted") }
        self.append(at: node, timeline: copy.view.term)
        self.copies[node].state = .primary(term: copy.view.term, ancestors: self.copies[node].ancestors)
        self.copies[node].primacy = Primacy(copy.view, fork: copy.end.lsn)
        (self.copies[node].upstream, self.copies[node].wasPrimary) = (nil, true)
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
    mutating func stream(to node: Int) throws(Violation) {
        guard let upstream = self.copies[node].upstream, !self.lagging.contains(node), let own = self.copies[node].wal,
            let source = self.wal(of: upstream.node, in: upstream.term)
        else { return }
        guard own.count <= source.count, own.last == source[own.count - 1] else {
            throw Violation(description: "a standby follows a primary with another history")
        }
        let end = min(source.count, own.count + self.pick([1, 2, 20]))
        self.copies[node].wal = Array(source[..<end])
        self.copies[upstream.node].primacy?.standby(node, flushed: LSN(end), replayed: LSN(end))
    }

    private func wal(of primary: Int, in term: Int) -> [ModelRecord]? {
        self.copies[primary].primacy?.term == term ? self.copies[primary].wal : nil
    }

    mutating func replaceData(of node: Int, with wal: [ModelRecord]?) {
        self.copies[node].wal = wal
        (self.copies[node].isHalfRewound, self.copies[node].wasPrimary) = (false, false)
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
