import Cache
import NIOCore
import Node
import Replication

extension RedisFrontEnd {
    func trackChanges(_ isOn: Bool, in space: GroupID) {
        for group in self.groups(of: space) { self.cache(of: group)?.tracksChanges = isOn }
        self.node.scheduleTurn()
    }

    /// Once a second: no client keeps a value for long while this node does not hear of changes.
    func confirmTrackedSpaces() {
        let now = Instant(nanoseconds: NIODeadline.now().uptimeNanoseconds)
        let (ask, stale) = self.freshness.review(self.server.trackers.trackedSpaces.flatMap(self.groups), now: now)
        for space in Set(stale.map(self.space(of:))) { self.server.trackers.invalidate(.everything, in: space) }
        if !stale.isEmpty { self.server.flush() }
        for group in ask {
            self.node.gateway.read([], in: group) { answer in
                let isAnswered = if case .reply = answer { true } else { false }
                self.freshness.answered(group, askedAt: isAnswered ? now : nil)
            }
        }
    }
}
