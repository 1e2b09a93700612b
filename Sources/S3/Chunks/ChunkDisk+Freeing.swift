import CKintsugi
import Glibc
import Platform
import Synchronization

/// Gives back the room of removed chunks, on the disk's thread.
extension ChunkDisk {
    /// After a crash a hole may be a chunk again: it is found to be garbage again.
    func free(_ places: [Place], except open: UInt32?) {
        for place in places {
            let path = self.path(of: place.segment)
            let isEmpty = self.state.withLock { state -> Bool in
                state.segments[place.segment, default: Contents()].live -= place.recordBytes
                let contents = state.segments[place.segment]!
                return contents.live <= 0 && contents.wasFullyRead
            }
            if isEmpty, place.segment != open {
                self.state.withLock { $0.segments[place.segment] = nil }
                self.writeList(open: open)
                unlink(path)
            } else {
                self.punchHole(at: place)
                self.state.withLock { $0.touch(place.segment) }
            }
        }
    }

    func punchHole(at place: Place) {
        guard let fd = try? Files.open(self.path(of: place.segment), O_RDWR) else { return }
        _ = kintsugi_punch_hole(fd, off_t(place.offset), off_t(place.recordBytes))
        Glibc.close(fd)
    }
}
