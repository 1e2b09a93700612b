import Glibc

/// The memory that this process may have: the machine's, or less if a control group says so. Beyond it the kernel kills.
package struct MemoryLimit {
    /// The names that one version of control groups has for the same things.
    private struct Names {
        static let first = Names(limit: "memory.limit_in_bytes", use: "memory.usage_in_bytes", prefix: "total_")
        static let second = Names(limit: "memory.max", use: "memory.current", prefix: "")

        let limit: String
        let use: String
        /// Of the lines in `memory.stat` that include the groups below.
        let prefix: String
    }

    private let read: (_ path: String) -> String?

    package static var ofProcess: Int {
        let machine = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
        return Self().groups.map(\.limit).reduce(machine, min)
    }

    package init() {
        self.init { path in (try? Files.read(path, limit: 64 << 10)).map { String(decoding: $0, as: UTF8.self) } }
    }

    /// - Parameter read: gives the text of a file in `/proc` or `/sys`.
    package init(reading read: @escaping (_ path: String) -> String?) { self.read = read }

    /// The bytes that it can take now, beside what the machine's or the container's other processes have. Nil if nothing tells.
    package var available: Int? {
        let ofMachine = self.number(after: "MemAvailable:", in: "/proc/meminfo").map { $0 << 10 }
        let ofGroups = self.groups.map { group in
            let used = self.number(in: "\(group.path)/\(group.names.use)") ?? 0
            // The kernel gives up cached files before it kills.
            let cached = ["active_file", "inactive_file"].compactMap {
                self.number(after: group.names.prefix + $0, in: "\(group.path)/memory.stat")
            }
            return max(0, group.limit - max(0, cached.reduce(used, -)))
        }
        return (ofGroups + [ofMachine].compactMap { $0 }).min()
    }

    /// Those that have a limit, from the process's own up to the root.
    ///
    /// A service has its limit in its own group (systemd's MemoryMax), a pod in one above. In a container the group's path may
    /// be that of the host, and its directory be mounted as the root: what is not there is passed over.
    private var groups: [(path: String, limit: Int, names: Names)] {
        let mounts = "/sys/fs/cgroup"
        var groups: [(path: String, limit: Int, names: Names)] = []
        // Each line is `number:controllers:path`. Version 2 names no controllers.
        for line in (self.read("/proc/self/cgroup") ?? "").split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3, fields[1].isEmpty || fields[1].split(separator: ",").contains("memory") else {
                continue
            }
            let names = fields[1].isEmpty ? Names.second : Names.first
            let roots = fields[1].isEmpty ? [mounts, mounts + "/unified"] : [mounts + "/memory"]
            let parts = fields[2].split(separator: "/").map(String.init)
            for depth in 0...parts.count {
                for root in roots {
                    let path = ([root] + parts.prefix(depth)).joined(separator: "/")
                    // A group without a limit says "max".
                    guard let limit = self.number(in: "\(path)/\(names.limit)"), limit > 0 else { continue }
                    groups.append((path, limit, names))
                }
            }
        }
        return groups
    }

    private func number(in path: String) -> Int? {
        self.read(path).flatMap { Int($0.filter { !$0.isWhitespace }) }
    }

    private func number(after label: String, in path: String) -> Int? {
        let lines = (self.read(path) ?? "").split(separator: "\n").map { $0.split(separator: " ") }
        return lines.first { $0.first == label[...] }?.dropFirst().first.flatMap { Int($0) }
    }
}
