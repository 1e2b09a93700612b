import Formats
import NodeCore
import PageStore
import Replication

/// The threads of a node's journal and snapshots: how long they take, and what they tell its core.
extension World {
    func syncLatency(_ node: SimulatedNode, isNewFile: Bool) -> Nanoseconds {
        var latency = 100_000 + node.diskRandom.below(600_000)
        if node.diskRandom.chance(1, in: 50) { latency += node.diskRandom.below(12_000_000) }
        if node.diskExtra > 0 { latency += node.diskRandom.below(node.diskExtra) }
        return node.slowSync + (isNewFile ? latency * 4 : latency)
    }

    func add(_ work: SimulatedSnapshots.Work, to node: SimulatedNode) {
        node.snapshots!.add(work)
        if !node.isSnapshotBusy {
            node.isSnapshotBusy = true
            self.after(self.workLatency(node), .snapshots(node.index, life: node.life))
        }
    }

    private func workLatency(_ node: SimulatedNode) -> Nanoseconds {
        100_000 + node.diskRandom.below(1_500_000)
            + (node.diskExtra > 0 ? node.diskRandom.below(node.diskExtra) / 4 : 0)
    }

    func snapshotWorked(_ node: SimulatedNode) throws {
        guard node.disk.condition != .stuck else {
            return self.after(Self.stuckPoll, .snapshots(node.index, life: node.life))
        }
        let done = node.snapshots!.perform()
        node.isSnapshotBusy = node.snapshots!.hasWork
        if node.isSnapshotBusy { self.after(self.workLatency(node), .snapshots(node.index, life: node.life)) }
        guard let done else { return }
        self.begin(node)
        let core = node.core!
        switch done {
        case .peerRunsReplaced(let version, let isDurable):
            if isDurable { core.proof.peerRunsDurable(version) } else { core.proof.peerRunsFailed(version) }
        case .openIncidentsReplaced(let number, let isDurable):
            if isDurable {
                self.checks.ledger.noteIncidents(of: node)
                core.reporter.openIncidentsDurable(number)
            } else {
                core.reporter.openIncidentsFailed(number)
            }
        case .rewritten(let file, let bytes):
            core.state.scrub.fileRewritten(file, bytes: bytes)
        case .result(let result):
            if case .durable(let group, let index, _, _) = result {
                self.note(.snapshotDone, node, group.rawValue, index)
            }
            if case .tailKept(let group, _, failure: nil) = result { try self.checks.tails.noteKept(group, node) }
            core.snapshotCompleted(result)
        case .loaded(let group, let index, let number, let blocks, let digest, let pages):
            guard let blocks else {
                try self.faults.snapshotRot.checkUnreadable(node, group, index)
                core.state.healer.snapshotUnreadable(group, number: number, reason: "it is gone or bad")
                break
            }
            do {
                for block in blocks {
                    try block.withUnsafeBytes {
                        try core.state.receiver.snapshotLoaded(
                            group, number: number, block: $0, isLast: false, digest: nil)
                    }
                }
                try core.state.receiver.snapshotLoaded(
                    group, number: number, block: UnsafeRawBufferPointer(start: nil, count: 0), isLast: true,
                    digest: digest, pages: pages)
            } catch {
                throw Violation(.snapshotReadable, "node \(node.number): \(error)")
            }
        }
        self.scheduleTurn(node)
    }

    /// How often something that waits for a stuck disk looks again.
    static let stuckPoll = Nanoseconds.milliseconds(5)

    /// Begins what the journal has to do, if it is not busy.
    func writeOn(_ node: SimulatedNode) {
        if let step = node.journal!.begin(now: node.instant(at: self.now)) {
            self.after(self.syncLatency(node, isNewFile: step.isNewFile), .journal(node.index, life: node.life))
        }
        self.deliverJournalEvents(node)
        self.armJournalRetry(node)
    }

    func journalWritten(_ node: SimulatedNode) {
        guard node.disk.condition != .stuck else {
            return self.after(Self.stuckPoll, .journal(node.index, life: node.life))
        }
        if let fault = node.journal!.complete() { self.note(.syncFailed, node, UInt64(fault.rawValue)) }
        self.writeOn(node)
    }

    private func armJournalRetry(_ node: SimulatedNode) {
        guard let pause = node.journal!.retryPause, !node.isRetryArmed else { return }
        node.isRetryArmed = true
        let life = node.life
        self.after(pause) { world in
            guard node.life == life else { return }
            node.isRetryArmed = false
            node.journal!.retry()
            world.writeOn(node)
        }
    }

    /// The journal's thread tells the core's loop, in order.
    private func deliverJournalEvents(_ node: SimulatedNode) {
        for event in node.journal!.takeEvents() {
            if case .durable(let ticket, _) = event {
                self.note(.journalWritten, node, ticket)
                if self.options.bug == .completesBeforeSync { continue }
            }
            let at = max(self.now + 20_000 + node.diskRandom.below(60_000), node.lastJournalEvent + 1)
            node.lastJournalEvent = at
            self.queue.add(.journalTold(node.index, life: node.life, event), at: at)
        }
    }

    func journalTold(_ node: SimulatedNode, _ event: JournalPipeline.Event) {
        self.begin(node)
        switch event {
        case .durable(let ticket, let bytes): node.core!.journalCompleted(ticket, bytes: bytes)
        case .promised(let ticket):
            self.counts.promises += 1
            node.core!.journalPromised(ticket)
        case .failed(let fault, let canPromise): node.core!.journalFailed(fault, canPromise: canPromise)
        case .recovered: node.core!.journalRecovered()
        }
        self.scheduleTurn(node)
    }
}
