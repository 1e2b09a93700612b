import Replication

/// Joins everything that finds this node's disk too full into one incident, which lasts until none of it does.
struct FullDiskEpisode {
    /// A copy that another program keeps is down to its reserve. Its supervisor opens the incident.
    var starvesSupervised = false { didSet { self.isOpen = self.isOpen || self.starvesSupervised } }
    private var shortage = RoomShortage()
    private var isOpen = false

    /// Returns true once, when the incident is over.
    mutating func hasEnded(isFull: Bool, room: DiskRoom, now: Instant) -> Bool {
        let isShort = isFull || self.starvesSupervised
        if isShort { self.shortage.notice(now: now) }
        let wasOpen = self.isOpen
        self.isOpen = isShort || self.shortage.lasts(now: now, isAmple: room.isAmple(for: .contents))
        return wasOpen && !self.isOpen
    }
}
