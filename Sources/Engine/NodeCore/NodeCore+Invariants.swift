import DequeModule
import Formats
import Replication

package struct BrokenInvariant: Error, CustomStringConvertible {
    package let description: String
}

/// - Parameter failure: what it means if the condition is false.
func require(_ condition: Bool, _ failure: StaticString, file: StaticString = #fileID) throws(BrokenInvariant) {
    if !condition { throw BrokenInvariant(description: "\(file): \(failure)") }
}

extension NodeCore {
    /// What holds after every turn. The simulator calls it, and it changes nothing. O(groups + clients).
    package func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            try require(
                group.queuedBytes == group.queue.reduce(0) { $0 + $1.commands.count }, "the queue is miscounted")
            try require(
                !group.hasState || group.appliedIndex <= group.replica.lastIndex, "the state is ahead of its log")
        }
        try self.roster.checkInvariants()
        try self.table.checkInvariants()
        try self.book.checkInvariants()
        try self.proof.checkInvariants()
        try self.disks.checkInvariants()
        try self.memory.checkInvariants()
        try self.contents.checkInvariants()
        try self.desk.checkInvariants()
        try self.confirmer.checkInvariants()
        try self.outages.checkInvariants()
        try self.eligibility.checkInvariants()
        try self.tails.checkInvariants()
        try self.bulk.checkInvariants()
        try self.state.checkpoints.checkInvariants()
        try self.state.healer.checkInvariants()
        try self.state.judge.checkInvariants()
        try self.state.logLimit.checkInvariants()
        try self.state.sender.checkInvariants()
        try self.state.receiver.checkInvariants()
        try self.state.fetcher.checkInvariants()
        try self.state.holes.checkInvariants()
        try self.state.scrub.checkInvariants()
        try self.state.rewinder.checkInvariants()
        try self.containment?.checkInvariants()
        try self.reception.checkInvariants()
        try self.visits.checkInvariants()
        try self.control.changer.checkInvariants()
        try self.control.sets.checkInvariants()
        try self.control.appointer.checkInvariants()
        try self.follower.checkInvariants()
        try self.peerWatch.checkInvariants()
    }
}
