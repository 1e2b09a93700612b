import Formats
import Replication

/// Keeps a disk that fills up again and again in one episode. The episode ends when the disk has clearly more room, or
/// has not been full for a while.
struct FullDiskEpisode {
    private(set) var isOpen = false
    private var shortage = RoomShortage()

    mutating func follow(isFull: Bool, room: DiskRoom, now: Instant) {
        if isFull { self.shortage.notice(now: now) }
        self.isOpen = isFull || self.shortage.lasts(now: now, isAmple: room.isAmple(for: .contents))
    }
}
