package import AdminAPI

/// A restore from the archive describes what it has replayed like a backup. Nothing of it is stored.
extension Manifest {
    package init(ofReplayFrom id: String, started: UInt32, cluster: String, users: UserExport) {
        self.init(id: id, started: started)
        self.cluster = cluster
        self.users = users
    }
}

extension Manifest.Space {
    /// It has no stream.
    package init(replayed definition: SpaceDefinition) {
        self.init(definition: definition, bytes: definition.bytes ?? 0, index: [])
    }
}
