package import AdminAPI

/// A step in a change of PostgreSQL's major version, or a dry run of it. Decision 0072 has the rules.
package enum UpgradeCommand: Codable, Equatable, Sendable {
    case begin(version: Int, isDryRun: Bool)
    case checked(node: Int, obstacles: [String], losses: [String])
    /// The primary has stopped, and has all its data in the new format as well.
    case converted
    case abandon(cause: String)
}

extension FailoverRecord {
    package var upgradeUnderWay: PostgresUpgrade? { self.upgrade?.isUnderWay == true ? self.upgrade : nil }
    package var nextUpgrade: Int { (self.upgrade?.number ?? 0) + 1 }
    package var isStoppedForUpgrade: Bool { self.upgrade?.stopsService == true }

    /// Whether the upgraded primary must still wait for clones before it serves. A copy of the old version is no
    /// witness, so a new version that served without all copies might not survive its first fault.
    var awaitsUpgradedCopies: Bool { self.upgrade?.stage == .cloning && !self.holders.allSatisfy(self.isInService) }

    /// The reason why an upgrade cannot begin now, or nil if it can. The new version serves only when all copies have
    /// been cloned, and any change of the quorum abandons the upgrade. So it begins only while all copies are settled
    /// and in service.
    package func objection(toUpgradingTo version: Int, available: [Int]) -> String? {
        guard self.upgradeUnderWay == nil else { return "another upgrade or dry run is under way" }
        guard let specification, self.phase == .serving, self.successor == nil else { return "it has no primary" }
        guard version > specification.version else { return "it has PostgreSQL \(specification.version) already" }
        guard self.quorum.members == self.holders else { return "its copies are moving, or one is behind" }
        let unfit = self.holders.first {
            !available.contains($0) || !self.isInService($0) || self.rebuilding == $0
                || self.nodes[$0]?.settingsVersion != specification.settingsVersion
        }
        return unfit.map { "the copy on node \($0) is not in service" }
    }

    mutating func apply(_ command: UpgradeCommand, toUpgrade number: Int) -> Bool {
        // A step names its upgrade by number, so a late step of an abandoned upgrade does nothing to the next one.
        let current = self.upgradeUnderWay.flatMap { $0.number == number ? $0 : nil }
        switch command {
        case .begin(let version, let isDryRun):
            guard number == self.nextUpgrade, let old = self.specification?.version,
                self.objection(toUpgradingTo: version, available: self.holders) == nil
            else { return false }
            self.upgrade = PostgresUpgrade(number: number, from: old, to: version, isDryRun: isDryRun)
        case .checked(let node, let obstacles, let losses):
            // A repeated report would list the node's obstacles twice, and a late one would set the stage back.
            guard var upgrade = current, upgrade.stage == .checking, !upgrade.checked.contains(node) else {
                return false
            }
            upgrade.checked.append(node)
            upgrade.obstacles += obstacles.map { "node \(node): \($0)" }
            upgrade.losses += losses
            // The conversion stops the service, so it begins only when every copy's node has found no obstacle.
            if self.holders.allSatisfy(upgrade.checked.contains) {
                if upgrade.obstacles.isEmpty {
                    upgrade.stage = upgrade.dry_run ? .passed : .converting
                } else {
                    upgrade.stage = .abandoned
                }
            }
            self.upgrade = upgrade
        case .converted:
            guard let current, current.stage == .converting else { return false }
            // No fencing is needed, because the only server that could acknowledge anything has stopped.
            self.term += 1
            self.epoch += 1
            self.appoint(self.primary)
            self.specification?.version = current.to
            self.upgrade?.stage = .cloning
        case .abandon(let cause):
            guard current != nil else { return false }
            self.abandonUpgrade(because: cause)
        }
        return true
    }

    /// Whether the command has to wait until the space serves again.
    func isHeldUpByUpgrade(_ command: FailoverCommand) -> Bool {
        switch command {
        case .alter, .place, .handOver, .rebuild: self.isStoppedForUpgrade
        default: false
        }
    }

    /// Finishes or abandons the upgrade under way, if a command that has just taken effect calls for that.
    mutating func reviewUpgrade(after command: FailoverCommand) {
        guard let upgrade = self.upgradeUnderWay else { return }
        switch command {
        // This command lets the new version serve. Clients hear from it from now on, so there is no way back.
        case .count where upgrade.stage == .cloning: self.upgrade?.stage = .done
        case .count: self.abandonUpgrade(because: "the quorum has changed")
        case .alter, .place, .rebuild: self.abandonUpgrade(because: "the space was changed meanwhile")
        case .depose, .handOver: self.abandonUpgrade(because: "node \(self.primary) ceased to be the primary")
        case .report(let node, let report):
            guard self.holders.contains(node), report.problem != nil || report.isDamaged else { return }
            self.abandonUpgrade(because: "node \(node): \(report.problem ?? "its copy is damaged")")
        case .diagnose(let node, let condition):
            if self.holders.contains(node), condition.isHung { self.abandonUpgrade(because: "node \(node) hangs") }
        case .create, .fenced, .promoted, .lost, .recover, .rebuilt, .upgrade: break
        }
    }

    /// Goes back to the old version. The new version has answered no client, so an ordinary failover among the old
    /// copies loses nothing.
    private mutating func abandonUpgrade(because cause: String) {
        guard let upgrade else { return }
        // The primary has stopped or runs the new version, so the old version needs a new term. While fencing, one is
        // open already.
        if upgrade.stopsService, self.phase != .fencing { self.open(self.term + 1) }
        self.specification?.version = upgrade.from
        self.upgrade?.stage = .abandoned
        self.upgrade?.obstacles.append(cause)
    }
}
