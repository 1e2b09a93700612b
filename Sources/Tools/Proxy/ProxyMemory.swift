import ByteText
import Client
import Digests
import Glibc
import Platform
import ProxyRouting

/// What the proxy has learned from its cluster, and keeps across its restarts: lines of `name: value`, and then the
/// certificate authorities in PEM form.
struct ProxyMemory: Equatable {
    private static let maxBytes = 1 << 20
    private static let certificateStart = "-----BEGIN "

    /// Stands for the nodes and the authority in the proxy's file. If the operator changes those, the memory is outdated.
    let source: String
    var nodes: [NodeRoll<HostPort>.Entry]
    /// The authorities that the nodes have named last; nil if none has.
    var authority: String?

    /// What the proxy knows from the file alone.
    init(of file: ProxyFile) {
        let given = file.nodes.map(\.text) + [file.authority ?? ""]
        self.source = Hexadecimal.encode(SHA256.digest(of: Array(given.joined(separator: "\n").utf8)))
        self.nodes = file.nodes.map { NodeRoll.Entry($0, id: nil) }
    }

    /// Nil unless there is a memory of this very file, which nobody else could have written.
    init?(of file: ProxyFile, at path: String) {
        self.init(of: file)
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & 0o077 == 0, status.st_uid == geteuid(),
            let bytes = try? Files.read(path, limit: Self.maxBytes)
        else { return nil }
        let lines = String(fileContents: bytes).lines
        guard lines.contains("source: \(self.source)") else { return nil }
        self.nodes = lines.compactMap { $0.removing(prefix: "node: ") }.compactMap(Self.entry)
        guard !self.nodes.isEmpty else { return nil }
        let certificates = lines.drop { !$0.hasPrefix(Self.certificateStart) }
        if !certificates.isEmpty { self.authority = certificates.joined(separator: "\n") }
    }

    private static func entry(_ text: String) -> NodeRoll<HostPort>.Entry? {
        let fields = text.fields(" ")
        guard let address = fields.first.flatMap({ HostPort($0) }) else { return nil }
        return NodeRoll.Entry(address, id: fields.dropFirst().first.flatMap { Int($0) })
    }

    func write(to path: String) throws(FileError) {
        var lines = [
            "# What `kintsugi proxy` has learned from its cluster. It is safe to delete.", "source: \(self.source)",
        ]
        for node in self.nodes { lines.append("node: \(node.address.text) \(node.id.map { "\($0)" } ?? "unknown")") }
        lines += self.authority?.lines ?? []
        try Files.replacePrivately(path, with: lines.joined(separator: "\n") + "\n")
    }
}

extension Files {
    /// With mode 600.
    static func replacePrivately(_ path: String, with text: String) throws(FileError) {
        // A leftover of another mode would keep it.
        unlink(path + ".new")
        let directory = path.cut(atLast: "/").map { $0.before + "/" } ?? "."
        try Files.replace(path, with: Array(text.utf8), directory: directory)
    }
}
