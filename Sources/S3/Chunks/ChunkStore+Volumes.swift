import Files
package import Replication

/// Tells the buckets whether this node's volume is encrypted, and learns from them whose are. See `VolumeDeclaration`.
extension ChunkStore {
    private static let declarationRetry = Duration.seconds(1)

    package var hasEncryptedVolume: Bool { self.options.hasEncryptedVolume }

    /// Until the bucket agrees with this node's setting, or the task is cancelled.
    func declareVolume(in group: GroupID) async {
        while (try? await self.updateDeclaration(in: group)) == nil {
            guard (try? await Task.sleep(for: Self.declarationRetry)) != nil else { return }
        }
    }

    private func updateDeclaration(in group: GroupID) async throws {
        let name = VolumeDeclaration.setting(of: self.options.member.node)
        let wanted = self.hasEncryptedVolume ? VolumeDeclaration.value(of: self.options.member) : nil
        guard case .settings(let settings) = try await self.client().ask(.settings(prefix: name), in: group) else {
            throw FilesFailure.unreadable
        }
        guard settings.first(where: { $0.name == name })?.value != wanted else { return }
        _ = try await self.client().send(.setting(name: name, value: wanted), to: group)
    }

    /// The cluster's nodes that are not known to have an encrypted volume. Any bucket's word counts, as a new one has not heard from
    /// a node that is down.
    package func nodesWithPlainVolumes() async throws -> [NodeID] {
        let me = self.options.member.node
        guard self.hasEncryptedVolume else { return [me] }
        return try await self.client().onCore { node, answer in
            let spaces = node.spaces
            let view = spaces.contentsView
            let disks = view.reachable + view.voters
            let groups = spaces.groups(of: .files).map(\.group)
            let plain = Set(view.expected + disks.map(\.node)).subtracting([me]).filter { other in
                let disk = disks.first { $0.node == other }
                return !groups.contains { group in
                    let machine = spaces.appliedState(of: group) as? FilesMachine
                    return machine?.declaresEncryptedVolume(of: other, disk: disk) == true
                }
            }
            answer(plain.sorted())
        }
    }
}
