import ByteText
import Glibc
import Journal
import Locking
import Node
import Platform
import PostgresFailover
import PostgresRelay
import Replication

/// Feeds one copy's `DiskWait` with what the kernel says, on a thread of its own. It reads nothing from the disk.
struct DiskSampler {
    private static let sectorBytes = 512
    /// Stands for the `HealthProbe` among the processes.
    private static let probe: pid_t = 0

    let space: PostgresSpace

    /// Returns at once if the file system has no block device of its own.
    func run() {
        guard let path = self.statisticsPath, var before = Self.transferredBytes(in: path) else { return }
        while !self.space.isEnded {
            usleep(UInt32(DiskWait.sampleInterval / 1000))
            let total = Self.transferredBytes(in: path) ?? before
            self.note(transferred: total - exchange(&before, with: total))
        }
    }

    private func note(transferred bytes: Int) {
        // An idle copy should cost little, so its processes are not looked at.
        let isIdle = bytes == 0 && !self.space.shared.quietly { $0.diskWait.hasWaiters }
        let waiters = isIdle ? [] : self.waiters
        let isSaturated = self.space.shared.quietly { shared in
            let now = Instant.now
            shared.diskWait.note(transferred: bytes, waiters: waiters, now: now)
            return shared.diskWait.saturatedAt == now
        }
        if isSaturated { self.space.node.onCoreLoop { $0.host.excuseSync() } }
    }

    /// None if a process of the server is stopped: the disk is then not what it waits for.
    private var waiters: Set<pid_t> {
        let (server, isProbing) = self.space.shared.quietly { ($0.serverProcess, $0.isProbingDisk) }
        var waiters: Set<pid_t> = isProbing ? [Self.probe] : []
        guard let server else { return waiters }
        for process in [server] + (ChildProcess.children(of: server) ?? []) {
            let state = ChildProcess.text(of: process, "stat")?.cut(atLast: ")")?.after.fields(" ").first
            if state == "T" { return [] }
            if state == "D" { waiters.insert(process) }
        }
        return waiters
    }

    private var statisticsPath: String? {
        var status = stat()
        let directory = self.space.directory.parent
        guard stat(directory, &status) == 0 || stat(self.space.node.context.directory.path, &status) == 0 else {
            return nil
        }
        let device = UInt64(status.st_dev)
        let major = (device >> 8) & 0xfff
        let minor = (device & 0xff) | ((device >> 12) & 0xfff00)
        return "/sys/dev/block/\(major):\(minor)/stat"
    }

    private static func transferredBytes(in path: String) -> Int? {
        guard let text = try? Files.read(path, limit: 4096) else { return nil }
        let counters = String(decoding: text, as: UTF8.self).fields(" ").compactMap { Int($0) }
        guard counters.count > 6 else { return nil }
        let (sectorsRead, sectorsWritten) = (counters[2], counters[6])
        return (sectorsRead + sectorsWritten) * Self.sectorBytes
    }
}

extension PostgresSpace {
    /// See `DiskWait`.
    var workTime: Instant { self.shared.quietly { $0.diskWait.time(at: .now) } }

    /// As `within`, but the time in which the copy waits for a working disk does not count.
    func withinWork(_ length: Nanoseconds, while isWanted: @escaping KeepWaiting = { true }) -> KeepWaiting {
        let end = self.workTime + length
        return { self.workTime < end && isWanted() }
    }
}
