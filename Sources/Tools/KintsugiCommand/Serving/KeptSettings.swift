import ByteText
import Formats
import Glibc
import LocalCluster
import Terminal

/// What a node last served with, in its data directory. A later start without these flags would else come up under another
/// address, without a password, or with another limit than the machine has room for.
enum KeptSettings {
    /// Wherever they came from; of the others what was said in flags. A configuration file is read again.
    private static let always: [Setting] =
        [
            .node, .redisListen, .redisAdvertise, .peerListen, .postgresListen, .s3Listen, .consoleListen,
            .sentinelListen, .clusterListen, .passwordFile, .zone,
        ] + Self.ofTLS
    /// What was declared of the volume would follow a directory that is copied to another.
    private static let never: [Setting] = [.dir, .seed, .config, .encryptedVolume]
    private static let ofTLS: [Setting] = [.tls, .tlsCertificate, .tlsKey, .tlsAuthority, .tlsClientAuthority]

    private static let files: [Setting] = [
        .postgresBin, .passwordFile, .tlsCertificate, .tlsKey, .tlsAuthority, .tlsClientAuthority,
    ]

    private static func paths(in directory: String) -> [String] {
        ["", ".copy"].map { LocalNode.settingsPath(in: directory) + $0 }
    }

    /// Empty if no copy is usable.
    static func read(_ directory: String) -> [Setting: String] { (try? Self.load(directory)) ?? [:] }

    /// From the first usable copy. A line that is not understood is never skipped: it may be the one that required a password.
    static func load(_ directory: String) throws(CommandFailure) -> [Setting: String] {
        var failure: CommandFailure?
        for path in Self.paths(in: directory) {
            do {
                let found = try Self.parse(path)
                guard !found.isEmpty else { continue }
                if failure != nil { note("\(LocalNode.settingsPath(in: directory)) is damaged; using its copy.") }
                return found
            } catch { failure = failure ?? error }
        }
        if let failure { throw failure }
        return [:]
    }

    /// A certificate takes its key with it. If the cluster has an authority, the node goes on with TLS.
    static func load(_ directory: String, without cleared: Set<Setting>) throws(CommandFailure) -> [Setting: String] {
        var kept = try Self.load(directory)
        if cleared.contains(.tlsCertificate), kept.removeValue(forKey: .tlsKey) != nil, kept[.tls] == nil {
            kept[.tls] = Self.hasAuthority(directory) ? "required" : nil
            if kept[.tls] == nil { note("Warning: without a certificate or `kintsugi ca create`, there is no TLS.") }
        }
        return kept.filter { !cleared.contains($0.key) && !$0.key.isCleared(by: $0.value) }
    }

    private static func hasAuthority(_ directory: String) -> Bool {
        access(ClusterSeed.Authority.certificatePath(in: directory), F_OK) == 0
    }

    private static func parse(_ path: String) throws(CommandFailure) -> [Setting: String] {
        var found: [Setting: String] = [:]
        for (number, line) in zip(1..., (LocalCluster.read(path) ?? "").lines) where !line.isEmpty {
            // Release 5138d96 saved values of `replace-after` that are now too short. Those fall back to the default.
            guard let (key, value) = line.cut(at: " "), let setting = Setting(rawValue: key),
                value.isEmpty || setting == .replaceAfter || setting.complaint(about: value) == nil
            else { throw .configuration("Line \(number) of \(path) is not a valid setting. Correct or delete it.") }
            if !value.isEmpty, !Self.never.contains(setting) { found[setting] = value }
        }
        return found
    }

    /// Writes them now, and again whenever a copy is found missing, until the process ends.
    static func keep(_ settings: Settings, in directory: String, onRepair: @escaping @Sendable (String) -> Void) {
        let wasCorrupt = Self.paths(in: directory).contains { (try? Self.parse($0)) == nil }
        Self.write(settings, to: directory)
        if wasCorrupt { onRepair("serve.settings") }
        @Sendable func isWhole() -> Bool { Self.paths(in: directory).allSatisfy { access($0, F_OK) == 0 } }
        Task.detached {
            while (try? await Task.sleep(for: .seconds(2))) != nil {
                guard !isWhole() else { continue }
                Self.write(settings, to: directory)
                if isWhole() { onRepair("serve.settings") }
            }
        }
    }

    /// At each start, so that commands find the node while it still waits for the others, and after its disk has died.
    static func begin(with settings: Settings, in directory: String) {
        if Self.paths(in: directory).allSatisfy({ access($0, F_OK) != 0 }) { Self.write(settings, to: directory) }
        SettingsSocket.offer(Self.text(of: Self.values(of: settings, in: directory), in: directory), for: directory)
    }

    private static func write(_ settings: Settings, to directory: String) {
        self.write(Self.values(of: settings, in: directory), to: directory)
    }

    private static func values(of settings: Settings, in directory: String) -> [Setting: String] {
        let kept = LocalNode.settingsPath(in: directory)
        var values: [Setting: String] = [:]
        for setting in Setting.allCases {
            guard let found = settings[setting] else { continue }
            let isOfSentinel = [.sentinelName, .sentinelMaster].contains(setting) && found.value != setting.fallback
            if Self.always.contains(setting) || isOfSentinel || [Settings.flag, kept].contains(found.source) {
                values[setting] = found.value
            }
        }
        return values
    }

    static func write(_ values: [Setting: String], to directory: String) {
        let text = Self.text(of: values, in: directory)
        for path in Self.paths(in: directory) { _ = LocalCluster.write(path, Array(text.utf8)) }
    }

    private static func text(of values: [Setting: String], in directory: String) -> String {
        // Off is how a node without an authority begins: a certificate that is given later counts again.
        let isOff = values[.tls] == "off"
        let lines = Setting.allCases.compactMap { setting -> String? in
            guard let value = values[setting], !Self.never.contains(setting),
                !isOff || !Self.ofTLS.contains(setting) || setting == .tls && Self.hasAuthority(directory)
            else { return nil }
            let isFile = Self.files.contains(setting) && value != "none"
            return "\(setting.rawValue) \(isFile ? Self.anchored(value) : value)\n"
        }
        return lines.joined()
    }

    /// From wherever the node is started next. Links stay as they are: where certificates are renewed, they lead to the newest
    /// one, and what they lead to today may be gone tomorrow.
    static func anchored(_ path: String) -> String {
        guard !path.utf8.starts(with: "/".utf8), let folder = getcwd(nil, 0) else { return path }
        defer { free(folder) }
        return "\(String(cString: folder))/\(path)"
    }
}

extension Setting {
    /// `none` brings back the default, whatever the node remembers. Some forms have it as a value of their own.
    func isCleared(by value: String) -> Bool {
        guard value == "none", ![.dir, .seed, .config].contains(self) else { return false }
        switch self.form {
        case .text, .name, .hosts, .domain: return true
        default: return self.complaint(about: value) != nil
        }
    }
}
