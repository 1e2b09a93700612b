import Glibc
import LocalCluster
import Platform
import Terminal

/// A node joins, and takes the place of one that is lost for good.
extension Demo {
    static let nodesHeading =
        "    time  change                                                     done ms  longest gap ms"

    func replace() throws {
        let leader = try self.cluster.awaitLeader()
        let clock = self.beginChange()
        self.progress("another node joins")
        let spare = try self.cluster.addSpare { $0.peer }
        self.conclude("node \(spare.id) joins as a spare, copies all data, follows", since: clock)

        self.workload.setDown(leader, true)
        let loss = self.beginChange()
        self.progress("node \(leader) is lost for good")
        try self.cluster.end(leader)
        try self.cluster.replace(leader, with: spare.id)
        self.conclude("node \(leader) (leader) killed for good: node \(spare.id) has its place", since: loss)
    }

    private func beginChange() -> UInt64 {
        self.workload.beginMeasuring()
        return monotonicNow()
    }

    private func conclude(_ what: String, since start: UInt64) {
        let now = monotonicNow()
        self.say(
            what.padded(to: 58) + fixed(Double(now - start) / 1e6, 0).leftPadded(to: 8)
                + fixed(Double(self.workload.longestGap(now: now)) / 1e6, 1).leftPadded(to: 16))
    }
}
