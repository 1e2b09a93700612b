import ByteText
import LocalCluster
import Terminal

/// Settings as they were found: by flag, else in the environment, else in the file, else the default.
struct Settings {
    struct Found: Codable, Equatable {
        var value: String
        /// `flag`, `environment`, the file's path, or `default`.
        var source: String
    }

    static let flag = "flag"
    static let fallback = "default"

    private var found: [Setting: Found] = [:]
    private(set) var cleared: Set<Setting> = []

    /// - Throws: `CommandFailure` 78, which names key and source, for keys nobody knows and values that do not read.
    init(flags: [Setting: String], environment: [String: String]) throws(CommandFailure) {
        let known = Set(Setting.allCases.map(\.environmentName))
        for name in environment.keys.sorted() where name.hasPrefix("KINTSUGI_") && !known.contains(name) {
            if Self.isOfKubernetes(name, environment[name] ?? "") { continue }
            throw .configuration(
                "\(name) in the environment is not a setting.\(Self.suggestion(for: name, among: known))")
        }
        var sources: [(name: String, values: [Setting: String])] = [
            (Self.flag, flags),
            (
                "environment",
                Dictionary(
                    uniqueKeysWithValues: Setting.allCases.compactMap { setting in
                        environment[setting.environmentName].map { (setting, $0) }
                    })
            ),
        ]
        if let path = flags[.config] ?? environment[Setting.config.environmentName] {
            sources.append((path, try Self.file(Setting.config.normalized(path))))
        }
        for setting in Setting.allCases {
            if let (source, values) = sources.first(where: { $0.values[setting] != nil }),
                let value = values[setting].map(setting.normalized)
            {
                if setting.isCleared(by: value) {
                    self.cleared.insert(setting)
                } else if let complaint = setting.complaint(about: value) {
                    throw .configuration("\(setting.rawValue) from \(source) \(complaint): '\(value)'.")
                } else {
                    self.found[setting] = Found(value: value, source: source)
                }
            }
            if self.found[setting] == nil, let value = setting.fallback {
                self.found[setting] = Found(value: value, source: Self.fallback)
            }
        }
    }

    /// Beside a Service called `kintsugi` or `kintsugi-…`, Kubernetes gives every pod variables such as `KINTSUGI_SERVICE_HOST`,
    /// `KINTSUGI_SERVICE_PORT_REDIS`, `KINTSUGI_PORT=tcp://…` and `KINTSUGI_PORT_7001_TCP_ADDR`.
    private static func isOfKubernetes(_ name: String, _ value: String) -> Bool {
        let words = name.fields("_")
        if words.last == "PORT", ["tcp", "udp", "sctp"].contains(value.cut(at: ":")?.before) { return true }
        return zip(words, words.dropFirst()).contains { first, second in
            first == "SERVICE" && ["HOST", "PORT"].contains(second) || first == "PORT" && UInt16(second) != nil
        }
    }

    /// Of values that are taken, and may not be what was meant.
    var warnings: [String] {
        Setting.allCases.compactMap { setting in
            guard let found = self.found[setting] else { return nil }
            if case .address = setting.form, found.value.utf8.starts(with: "*:".utf8) {
                return "In \(setting.rawValue), * means loopback. To listen on all addresses, use 0.0.0.0."
            }
            guard case .duration = setting.form else { return nil }
            return Quantity.warning(aboutDuration: found.value, "\(setting.rawValue) from \(found.source)")
        }
    }

    /// Takes what nobody has said now.
    mutating func fill(from kept: [Setting: String], source: String) {
        for (setting, value) in kept where setting.complaint(about: value) == nil {
            guard self.found[setting] == nil || self.found[setting]?.source == Self.fallback else { continue }
            self.found[setting] = Found(value: value, source: source)
        }
    }

    subscript(_ setting: Setting) -> Found? { self.found[setting] }

    func text(_ setting: Setting) -> String? { self.found[setting]?.value }

    /// Of a setting that has a default; its value has been checked.
    func number(_ setting: Setting) -> Int { Int(self.found[setting]!.value)! }

    func bytes(_ setting: Setting) -> Int? { self.found[setting].map { Quantity.bytes($0.value)! } }

    func milliseconds(_ setting: Setting) -> Int { Quantity.milliseconds(self.found[setting]!.value)! }

    // MARK: The file

    private static func file(_ path: String) throws(CommandFailure) -> [Setting: String] {
        guard let text = LocalCluster.read(path) else {
            throw .configuration("The configuration file \(path) cannot be read.")
        }
        return try Self.values(inFile: text, path: path)
    }

    static func values(inFile text: String, path: String) throws(CommandFailure) -> [Setting: String] {
        var values: [Setting: String] = [:]
        for (name, value) in try SettingsFile(text, path: path).values {
            // `tls.certificate`, which a nested file has, is `tls-certificate`.
            let spelt = Setting.environmentName(of: name)
            guard let setting = Setting.allCases.first(where: { $0.environmentName.hasSameBytes(as: spelt) }) else {
                throw .configuration(
                    "\(name) in \(path) is not a setting."
                        + Self.suggestion(for: name, among: Set(Setting.allCases.map(\.rawValue))))
            }
            guard values.updateValue(value, forKey: setting) == nil else {
                throw .configuration("\(name) appears twice in \(path).")
            }
        }
        return values
    }

    private static func suggestion(for name: String, among known: Set<String>) -> String {
        Spelling.nearest(to: name, among: known, within: 3).map { " Did you mean \($0)?" }
            ?? " `kintsugi config show` lists all."
    }
}
