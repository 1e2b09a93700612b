package import Formats
import Glibc
import Platform
package import Replication

/// The files of a fence (docs/decisions/0086-recover-fences.md). A recovered node has the `FenceOrder`. A node of the old
/// cluster that has heard of it has `fenced-by-RECOVERY`, which an operator can turn into `unfenced-from-RECOVERY`.
/// Its `recovered-host-NODE` says which of its peers has become the other cluster.
///
/// Those three count by their names alone, so no corruption changes their meaning.
extension DataDirectory {
    private static let fencedPrefix = "fenced-by-"
    private static let unfencedPrefix = "unfenced-from-"
    private static let hostPrefix = "recovered-host-"

    static func isOfFence(_ name: String) -> Bool {
        name == FenceOrder.fileName
            || [Self.fencedPrefix, Self.unfencedPrefix, Self.hostPrefix].contains(where: name.hasPrefix)
    }

    /// Nil unless a confirmed recovery has made this directory.
    package var fenceOrder: FenceOrder? {
        (try? Files.read(self.path + "/" + FenceOrder.fileName)).flatMap(FenceOrder.init(file:))
    }

    /// The recoveries whose notices this node ignores.
    package var liftedFences: [String] { Self.names(after: Self.unfencedPrefix, in: self.path) }

    /// The peers that would serve as another cluster if they were started.
    package var recoveredHosts: Set<NodeID> {
        let numbers = Self.names(after: Self.hostPrefix, in: self.path).compactMap { UInt32($0) }
        return Set(numbers.map { NodeID($0) })
    }

    /// If this fails, the node forgets the host when it next links to it.
    package static func forgetRecoveredHost(_ node: NodeID, at path: String) {
        unlink("\(path)/\(Self.hostPrefix)\(node.rawValue)")
    }

    /// The recovery that has fenced the directory; nil if none has.
    package static func fence(at path: String) -> String? { Self.names(after: Self.fencedPrefix, in: path).first }

    private static func names(after prefix: String, in path: String) -> [String] {
        Files.list(path, prefix: prefix).map { String($0.dropFirst(prefix.count)) }.sorted()
    }

    /// The files are empty, so that a full disk takes them too.
    package func fence(by recovery: Incarnation, at host: NodeID) throws {
        for name in ["\(Self.fencedPrefix)\(recovery)", "\(Self.hostPrefix)\(host.rawValue)"] {
            close(try Files.open("\(self.path)/\(name)", O_WRONLY | O_CREAT))
        }
        try Files.syncDirectory(self.path)
    }

    package static func liftFence(by recovery: String, at path: String) throws {
        try Files.rename(
            "\(path)/\(Self.fencedPrefix)\(recovery)", "\(path)/\(Self.unfencedPrefix)\(recovery)", directory: path)
    }

    /// Moves all of a fenced node's files into a folder, and returns its path. The fence goes last, so that no node starts
    /// on half a directory, and an interrupted move can be repeated.
    package static func setAside(fencedBy recovery: String, at path: String) throws -> String {
        let aside = "\(path)/lost-before-\(recovery)"
        let fence = Self.fencedPrefix + recovery
        let others = try Files.names(in: path).filter { !Self.isSetAside($0) && $0 != "lost+found" && $0 != fence }
        try Files.makeDirectory(aside)
        for name in others + [fence] {
            try Files.rename("\(path)/\(name)", "\(aside)/\(name)", directory: aside)
            try Files.syncDirectory(path)
        }
        return aside
    }
}
