import Glibc

/// The program that waits for an answer. The kernel keeps it until there is one, also where it was killed:
///
/// 1. All nodes are away. `cat` waits for `--wait`, an hour.
/// 2. Somebody presses Ctrl-C, then says `kill -9`. Without this both have to wait for that hour's end.
///
/// Signals that end nothing, as those of a timer, are no reason to give up: few programs expect that of a file.
enum Caller {
    /// 0: none, as for what the mount does by itself.
    @TaskLocal static var thread: UInt32 = 0

    /// Every signal that ends a program comes to its threads as SIGKILL.
    static var isKilled: Bool {
        guard Self.thread != 0, let file = fopen("/proc/\(Self.thread)/status", "r") else { return false }
        defer { fclose(file) }
        var line = [CChar](repeating: 0, count: 256)
        while fgets(&line, Int32(line.count), file) != nil {
            guard strncmp(line, "SigPnd:", 7) == 0 else { continue }
            return strtoull(Array(line[7...]), nil, 16) & 1 << UInt64(SIGKILL - 1) != 0
        }
        return false
    }
}
