import Platform
import Terminal

/// Where `kintsugi recover` makes the new cluster's node.
enum RecoverySite {
    case path(String)
    case host(HostRecovery)

    var directory: String {
        switch self {
        case .path(let path): path
        case .host(let host): host.directory
        }
    }

    /// Runs `fill` as the directory's owner. See `HostRecovery.build`.
    func build<Value>(from sources: [String], _ fill: (String) throws -> Value) throws -> Value {
        if case .host(let host) = self { return try host.build(from: sources, fill) }
        guard let owner = Owner(of: self.directory + "/") else { return try fill(self.directory) }
        guard let source = try owner.firstUnreadable(of: sources + [self.directory]) else {
            return try owner.during { try fill(self.directory) }
        }
        note(
            "Warning: the owner of \(self.directory) cannot read \(source), so the new files are root's: use `chown -R`."
        )
        return try fill(self.directory)
    }

    /// After the receipt, which a failure to start must not hide.
    ///
    /// - Parameter rest: of the sentence that tells how to start a directory.
    func start(_ rest: String, json: Bool) throws {
        var line = "Start it: kintsugi serve --dir \(self.directory)\(rest)"
        if case .host(let host) = self {
            try host.finish()
            line = "The service runs. Next, add nodes: kintsugi node add HOST --out node.join"
        }
        if !json { print(line) }
    }
}
