import AdminAPI
import PostgresFailover
import Replication

/// Major upgrades. Converted data has the same commits, on a history that begins again at timeline 1.
extension FailoverWorld {
    /// Seeds below it are on record, and keep their schedules.
    package static let firstSeedWithUpgrades: UInt64 = 50_000

    /// Each begins in full service, and most meet faults.
    mutating func runUpgrades() throws(Violation) {
        for _ in 0..<4 {
            let begin = UpgradeCommand.begin(version: self.record.version + 1, isDryRun: false)
            guard self.record.apply(.upgrade(number: self.record.nextUpgrade, command: begin)) else { continue }
            let calm = self.random.below(700)
            var hasCloned = false
            for step in 0..<calm + 400 {
                if step >= calm, self.random.chance(1, in: 80) { self.injectFault() }
                try self.step()
                hasCloned = hasCloned || self.copies.contains { $0.kept != nil }
            }
            self.heal()
            try self.settle()
            if self.record.upgrade?.stage == .done {
                self.upgrades.done += 1
            } else if hasCloned {
                self.upgrades.reverted += 1
            }
        }
    }

    mutating func followUpgrade(at node: Int) {
        let copy = self.copies[node]
        if copy.wal != nil, !copy.isHalfRewound, copy.version != copy.view.version {
            self.stopServer(node)
            self.copies[node].state = .ofOtherVersion
        } else if copy.state == .ofOtherVersion {
            self.stopServer(node)
        }
        self.copies[node].needs.keptVersion = copy.kept?.version
        guard let upgrade = copy.view.upgrade, upgrade.stage == .checking, copy.kept == nil,
            !upgrade.checked.contains(node)
        else { return }
        self.propose(
            .upgrade(number: upgrade.number, command: .checked(node: node, obstacles: [], losses: [])), at: node)
    }

    mutating func take(_ step: UpgradeStep, at node: Int) {
        let copy = self.copies[node]
        switch step {
        case .convert:
            self.stopServer(node)
            if self.random.chance(9, in: 10) { self.copies[node].needs.convertedFor = copy.view.upgrade?.number }
        case .adopt:
            self.replaceData(of: node, with: copy.wal?.map { ModelRecord(timeline: 1, id: $0.id, kind: $0.kind) })
        case .revert:
            self.replaceData(of: node, with: copy.kept?.wal)
            self.copies[node].kept = nil
        case .discardKept: self.copies[node].kept = nil
        }
    }
}

extension FailoverRecord {
    var version: Int { self.specification?.version ?? 0 }
}
