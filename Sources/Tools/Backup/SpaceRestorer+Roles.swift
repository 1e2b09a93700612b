import AdminAPI
import BackupFormat

/// A backup has the `--allow-roles` of its time, which an administrator may have taken away since.
extension SpaceRestorer {
    /// From this version of PostgreSQL on, writers can create roles unless the space forbids it. Before it, that right
    /// lets them run programs as PostgreSQL's user.
    private static let firstVersionWithSafeRoles = 16

    /// The live space decides whether writers can create roles, also in a copy of it. Without one, nothing tells
    /// whether the right was revoked, so only a new cluster gets it on a version where it is dangerous.
    func withoutRevokedRoles(_ order: Order, isIntoNewCluster: Bool) throws -> Order {
        let name = order.definition.name
        let wanted = order.definition.settings
        let isSafe = wanted.postgresVersion ?? 0 >= Self.firstVersionWithSafeRoles
        guard wanted.allowsRoles ?? isSafe else { return order }

        let namesakes = [order.source.space.definition.name, name]
        let liveRules = try namesakes.compactMap { try self.space(named: $0)?.postgres?.allows_roles }
        if liveRules.contains(false) {
            return self.forbiddingRoles(order, "keeps --no-allow-roles")
        }
        guard liveRules.isEmpty else { return order }
        guard isSafe || isIntoNewCluster else {
            return self.forbiddingRoles(order, "gets --no-allow-roles as a precaution")
        }
        if wanted.allowsRoles == true {
            self.warn(
                "\(name) gets the --allow-roles that it had at that time: "
                    + "`kintsugi space alter \(name) --no-allow-roles` takes that right away")
        }
        return order
    }

    private func forbiddingRoles(_ order: Order, _ outcome: String) -> Order {
        let name = order.definition.name
        self.warn(
            "\(name) \(outcome), although its writers could create roles at that time: "
                + "`kintsugi space alter \(name) --allow-roles` grants that right again")
        var changed = order
        changed.definition.settings.allowsRoles = false
        return changed
    }
}
