package import Replication

/// An operator's word that a node's data directory is on an encrypted volume. The node writes it into the settings of every bucket,
/// so the others know it also while that node is down. It names the disk, and so does not pass to the one that replaces it.
package enum VolumeDeclaration {
    package static let settingPrefix = Array("volume/".utf8)

    package static func setting(of node: NodeID) -> [UInt8] { Self.settingPrefix + Array("\(node.rawValue)".utf8) }

    package static func value(of member: MemberID) -> [UInt8] {
        [UInt8](words: member.incarnation.high, member.incarnation.low)
    }
}

extension FilesMachine {
    /// - Parameter disk: nil if it is not known which disk the node has.
    package func declaresEncryptedVolume(of node: NodeID, disk: MemberID?) -> Bool {
        guard let declared = self.map[Key.setting(VolumeDeclaration.setting(of: node))] else { return false }
        return disk.map { VolumeDeclaration.value(of: $0) == declared } ?? true
    }
}
