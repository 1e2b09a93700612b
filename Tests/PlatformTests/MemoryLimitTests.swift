import Platform
import Testing

@Suite struct MemoryLimitTests {
    private func available(_ files: [String: String]) -> Int? {
        MemoryLimit { files[$0] ?? ($0 == "/proc/meminfo" ? "MemFree:  1 kB\nMemAvailable:    8 kB\n" : nil) }.available
    }

    @Test func withoutALimitTheMachineDecides() {
        #expect(self.available(["/proc/self/cgroup": "0::/\n", "/sys/fs/cgroup/memory.max": "max\n"]) == 8192)
    }

    @Test func aPodsLimitCountsWithoutWhatItsProcessesHave() {
        let files = [
            "/proc/self/cgroup": "0::/pod/node\n",
            "/sys/fs/cgroup/pod/node/memory.max": "6000\n",
            "/sys/fs/cgroup/pod/memory.max": "5000\n",
            "/sys/fs/cgroup/pod/memory.current": "4500\n",
            "/sys/fs/cgroup/pod/memory.stat": "anon 3000\ninactive_file 1000\nactive_file 500\n",
        ]
        #expect(self.available(files) == 2000)
    }

    @Test func aContainerOfVersionOneHasItsGroupAtTheRoot() {
        let files = [
            "/proc/self/cgroup": "5:cpu:/docker/a\n4:memory:/docker/a\n",
            "/sys/fs/cgroup/memory/memory.limit_in_bytes": "5000\n",
            "/sys/fs/cgroup/memory/memory.usage_in_bytes": "4500\n",
            "/sys/fs/cgroup/memory/memory.stat": "inactive_file 1\ntotal_inactive_file 1000\n",
        ]
        #expect(self.available(files) == 1500)
    }
}
