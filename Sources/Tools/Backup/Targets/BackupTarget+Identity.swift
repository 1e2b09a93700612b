package import AdminAPI
import BackupFormat
import Glibc

extension BackupTarget {
    /// For a job of the schedule: this target, bound to the identity that the catalog has for it. The first job adopts the target.
    func adopted(
        for schedule: BackupStatus.Schedule, by cluster: ClusterClient, isCancelled: @escaping @Sendable () -> Bool
    ) throws -> BackupTarget {
        let status = try cluster.ask(.backup(.status), for: BackupStatus.self)
        guard status.schedule == schedule, let history = try cluster.history() else {
            throw BackupScheduler.cancellation
        }
        if let identity = status.target_id { return self.bound(to: identity) }
        var identity = try self.open(isCancelled: isCancelled).adopt(
            for: status, history, nonce: .random(in: 0 ... .max))
        var isCurrent = false
        try cluster.changeStatus { stored in
            isCurrent = stored.schedule == schedule
            // Another job may have come first.
            identity = stored.target_id ?? identity
            var changed = stored
            changed.target_id = identity
            return isCurrent && changed != stored ? .report(changed) : nil
        }
        guard isCurrent else { throw BackupScheduler.cancellation }
        return self.bound(to: identity)
    }

    /// For a command: if the schedule has this location, it throws unless the schedule's target is there, and binds it.
    package func confirmed(by status: BackupStatus, of cluster: ClusterClient) throws -> BackupTarget {
        guard let scheduled = status.schedule?.target, self.canonical(scheduled) == self.canonical(self.location),
            let history = try cluster.history()
        else { return self }
        try self.open().confirm(isTargetOf: status, history)
        return self.bound(to: status.target_id)
    }

    /// Without links and final slashes, which shells and people add.
    private func canonical(_ location: String) -> String {
        if self.isDirectory, let resolved = realpath(location, nil) {
            defer { free(resolved) }
            return String(cString: resolved)
        }
        var trimmed = location[...]
        while trimmed.last == "/" { trimmed.removeLast() }
        return String(trimmed)
    }

    func bound(to identity: String?) -> BackupTarget {
        var target = self
        target.identity = identity
        return target
    }
}
