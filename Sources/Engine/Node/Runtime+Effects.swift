import CKintsugi
import Formats
import Journal
import NIOCore
import NodeCore
import Platform
import Replication
import Transport

extension Runtime {
    /// Hands on what the turn brought. Whether the core has more to do at once.
    func carryOut() -> Bool {
        self.expectSnapshots()
        if self.core.effects.journalTicket > 0 {
            var records: [JournalRecord] = []
            swap(&records, &self.core.effects.records)
            self.monitoring.journalSubmitted(self.core.effects.journalTicket)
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
        for state in self.core.effects.retiredStates { self.free(state) }
        if let (bytes, version) = self.core.effects.peerRuns { self.runs.submit(bytes, version: version) }
        if let bytes = self.core.effects.landmarks { self.landmarks.submit(bytes, version: 0) }
        if let (bytes, number) = self.core.effects.openIncidents {
            self.incidents.submit(bytes, version: number)
        }
        for (group, index, kept) in self.core.effects.obsoleteSnapshots {
            self.snapshots.remove(group, below: index, keeping: kept)
        }
        for file in self.core.effects.rewrites { self.rewrite(file) }
        if self.core.effects.hasNewRegister { self.followRegister() }
        for event in self.core.effects.events {
            self.log(event)
            self.metrics.count(event)
            self.react(to: event)
        }
        let wantsTurn = self.core.effects.wantsTurn
        self.core.effects.removeAll()
        return wantsTurn
    }

    /// The last reference goes on the snapshots' thread, after this turn has let go of its own.
    private func free(_ state: any StateMachine) {
        nonisolated(unsafe) let reference = Unmanaged<AnyObject>.passRetained(state)
        self.loop.execute { [snapshots] in snapshots.perform { reference.release() } }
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
}
