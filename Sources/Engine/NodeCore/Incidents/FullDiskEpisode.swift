import Formats
import Replication

/// A disk that is too full again and again counts as full until it has clearly more room, or has not been for a while.
struct FullDiskEpisode {
    private(set) var isOpen = false
    private var shortage = RoomShortage()

    mutating func follow(isFull: Bool, room: DiskRoom, now: Instant) {
        if isFull { self.shortage.notice(now: now) }
        self.isOpen = isFull || self.shortage.lasts(now: now, isAmple: room.isAmple(for: .contents))
    }
}
