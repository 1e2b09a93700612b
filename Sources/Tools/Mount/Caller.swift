import Glibc
import Replication

/// The program that waits for an answer. The kernel keeps it until there is one, also where it was killed:
///
/// 1. All nodes are away. `cat` waits for `--wait`, an hour.
/// 2. Somebody presses Ctrl-C, then says `kill -9`. Without this both have to wait for that hour's end.
///
/// Signals that end nothing, as those of a timer, are no reason to give up: few programs expect that of a file.
enum Caller {
    /// 0: none, as for what the mount does by itself.
    @TaskLocal static var thread: UInt32 = 0
    /// When the kernel passed the call on, by `MountClock.system`.
    @TaskLocal static var began: Nanoseconds?

    /// Every signal that ends a program comes to its threads as SIGKILL.
    static var isKilled: Bool {
        (Self.status("SigPnd:").first.flatMap { UInt64($0, radix: 16) } ?? 0) & 1 << UInt64(SIGKILL - 1) != 0
    }

    /// The supplementary ones, if they can be read.
    static var groups: [UInt32] { Self.status("Groups:").compactMap { UInt32($0) } }

    private static func status(_ label: String) -> [Substring] {
        guard Self.thread != 0, let file = fopen("/proc/\(Self.thread)/status", "r") else { return [] }
        defer { fclose(file) }
        var (line, room): (UnsafeMutablePointer<CChar>?, Int) = (nil, 0)
        defer { free(line) }
        while getline(&line, &room, file) > 0, let line {
            let words = String(cString: line).split(whereSeparator: \.isWhitespace)
            if words.first == label[...] { return Array(words.dropFirst()) }
        }
        return []
    }
}
