import Glibc
import LocalCluster

/// What memory this process may have at most: the machine's, or less where a control group says so. Beyond it the kernel kills.
enum MemoryLimit {
    static var ofProcess: Int {
        let machine = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
        return min(machine, Self.ofGroups(LocalCluster.read("/proc/self/cgroup") ?? "") ?? .max)
    }

    /// The smallest limit from the process's own group up to the root.
    ///
    /// A service has its limit in its own group (systemd's MemoryMax), a pod in one above. In a container the group's path may
    /// be that of the host, and its directory be mounted as the root: what is not there is passed over.
    /// - Parameter groups: `/proc/self/cgroup`: lines `number:controllers:path`; of version 2 `0::path`.
    static func ofGroups(_ groups: String, mounts: String = "/sys/fs/cgroup") -> Int? {
        var smallest: Int?
        for line in groups.split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { continue }
            let roots: [String]
            let file: String
            if fields[1].isEmpty {
                roots = [mounts, mounts + "/unified"]
                file = "memory.max"
            } else if fields[1].split(separator: ",").contains("memory") {
                roots = [mounts + "/memory"]
                file = "memory.limit_in_bytes"
            } else {
                continue
            }
            var path = fields[2].split(separator: "/")
            while true {
                for root in roots {
                    let place = ([root] + path.map(String.init) + [file]).joined(separator: "/")
                    // "max" where there is none.
                    if let text = LocalCluster.read(place), let limit = Int(text.filter { !$0.isWhitespace }), limit > 0
                    {
                        smallest = min(smallest ?? limit, limit)
                    }
                }
                guard path.popLast() != nil else { break }
            }
        }
        return smallest
    }
}
