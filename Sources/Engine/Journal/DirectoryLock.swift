import CKintsugi
import Glibc

/// Keeps other processes out of a data directory, until it is released or its last holder is gone.
///
/// Every release locks the file `LOCK`. The directory is locked too, because an operator may delete that file as a stale one.
final class DirectoryLock: Sendable {
    private let file: Int32
    private let directory: Int32

    init(file: Int32, directory: String) {
        self.file = file
        self.directory = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    }

    deinit {
        close(self.directory)
        close(self.file)
    }

    /// Does not wait. On a file system that cannot lock directories, the file's lock suffices.
    func take() -> Bool { kintsugi_try_lock(self.file) == 0 && kintsugi_try_lock(self.directory) != EWOULDBLOCK }

    func release() {
        flock(self.directory, LOCK_UN)
        flock(self.file, LOCK_UN)
    }
}
