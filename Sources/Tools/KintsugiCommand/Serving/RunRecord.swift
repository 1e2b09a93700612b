import AdminAPI
import ByteText
import Client
import Glibc
import LocalCluster
import Node
import Platform
import Telemetry
import Terminal

/// What a node leaves in its data directory for the commands on its host. No start depends on it.
struct RunRecord: Codable, Equatable {
    private(set) var settings: [String: Settings.Found] = [:]
    private var cluster: String?
    /// The Redis addresses of the other nodes.
    private var peers: [Int: String] = [:]
    /// In a copy of the directory, the record must not lead a command to the original's cluster.
    private let place: String

    /// Every release leaves files of this prefix alone.
    private static func path(in directory: String) -> String { LocalNode.settingsPath(in: directory) + ".run" }

    private static func place(of directory: String) -> String {
        "\(LocalCluster.read("/proc/sys/kernel/hostname")?.trimmed ?? ""):\(LocalCluster.absolute(directory))"
    }

    static func read(_ directory: String) -> RunRecord? {
        let record = LocalCluster.read(Self.path(in: directory)).flatMap { AdminJSON.decode(Self.self, from: $0) }
        return record?.place == Self.place(of: directory) ? record : nil
    }

    /// Writes it now, and again whenever the other nodes change, until the process ends.
    static func keep(_ settings: Settings, of configuration: ServerConfiguration) {
        let (directory, monitor) = (configuration.directory, configuration.monitor)
        var record = Self.read(directory) ?? RunRecord(place: Self.place(of: directory))
        var derived = [Setting.maxMemory.rawValue: "\(configuration.maxMemory)"]
        for (name, host, port) in configuration.ports.map({ ($0.name, $0.host, $0.port) }) + [
            ("peer", configuration.peerHost, configuration.peerPort)
        ] {
            derived[name + ".listen"] = HostPort("[\(host)]:\(port)")?.text
        }
        for setting in Setting.allCases {
            record.settings[setting.rawValue] =
                settings[setting]
                ?? derived[setting.rawValue].map { Settings.Found(value: $0, source: Settings.fallback) }
        }
        let isWritten = record.write(to: directory)
        let thread = JoinableThread()
        thread.start(name: "run record") { [record] in
            var (record, written) = (record, isWritten ? record : nil)
            while true {
                usleep(250_000)
                if let report = monitor?.snapshot?.report { record.follow(report) }
                guard record != written else { continue }
                if record.write(to: directory) { written = record } else { sleep(10) }
            }
        }
        thread.detach()
    }

    private func write(to directory: String) -> Bool {
        LocalCluster.write(Self.path(in: directory), AdminJSON.encode(self))
    }

    private mutating func follow(_ report: NodeReport) {
        let known = exchange(&self.peers, with: [:])
        self.cluster = report.cluster
        for peer in report.status.peers ?? [] { self.peers[peer.id] = peer.redis.isEmpty ? known[peer.id] : peer.redis }
    }

    /// Another node of the same cluster that answers.
    func answeringPeer(as access: Access) -> HostPort? {
        self.peers.values.sorted().compactMap { HostPort($0) }.first {
            ClusterView.ask($0, .report, as: access, patience: 2000)?.decoded(NodeReport.self)?.cluster
                == self.cluster
        }
    }
}
