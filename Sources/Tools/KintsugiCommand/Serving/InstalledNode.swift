import ByteText
import Glibc
import LocalCluster
import Platform
import Terminal

/// The node that `kintsugi setup` has made of this host.
enum InstalledNode {
    static let folder = "/etc/kintsugi"
    static let settingsPath = folder + "/node.yaml"
    static let seedPath = folder + "/cluster.seed"
    static let usualDirectory = "/var/lib/kintsugi"

    /// Nil if the host has no node. A mistyped setting does not hide it.
    static func directory() throws(CommandFailure) -> String? {
        guard access(Self.settingsPath, F_OK) == 0 else { return nil }
        guard let text = LocalCluster.read(Self.settingsPath) else {
            throw .usage("This user cannot read \(Self.settingsPath): run this as root, or give --connect HOST:PORT.")
        }
        return try SettingsFile(text, path: Self.settingsPath).values.first { $0.name == "dir" }?.value
            ?? Self.usualDirectory
    }

    /// Does nothing without systemd, which prints its own errors.
    static func systemctl(_ words: String...) {
        guard access("/run/systemd/system", F_OK) == 0, let input = try? Files.open("/dev/null", O_RDONLY) else {
            return
        }
        defer { close(input) }
        do { try Subprocess(["systemctl"] + words + ["kintsugi.service"], descriptors: [input, 2]).wait() } catch {
            note("\(error)")
        }
    }
}
