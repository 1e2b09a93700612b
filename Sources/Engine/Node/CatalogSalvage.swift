package import Accounts
package import Catalog
import Formats
package import Journal
import NodeCore
package import Replication

/// What `kintsugi recover` reads in the old cluster's catalog, and adds to it.
package struct CatalogSalvage {
    private let catalog: CatalogMachine
    private let derivedMasterKey: S3Key?

    /// With each shard as a space of its own.
    package var spaces: [Space] { self.catalog.spaces.spaces }

    /// - Parameters:
    ///   - strategy: with which `default` was founded.
    ///   - derivedMasterKey: the S3 master key that came from the old cluster's key, if it is known.
    package init(_ draft: Salvage.Draft, strategy: Strategy, derivedMasterKey: S3Key?) throws {
        self.derivedMasterKey = derivedMasterKey
        self.catalog = CatalogMachine(
            hashKey: HashKey(draft.identity.cluster), strategy: strategy, founders: [draft.identity.member])
        try draft.replay(.system, into: self.catalog)
    }

    /// Whether applications can keep the S3 master key. It derives from the old cluster's key, unless it was ever replaced.
    package var keepsMasterKey: Bool { self.catalog.accounts.table.masterKey != nil || self.derivedMasterKey != nil }

    /// The record of backups, which a command in the draft's decisions may replace.
    package var backups: BackupRecord { self.catalog.backups }

    /// The new node cannot tell where the old ones were, so a join file that named them would be unusable.
    private func removals(ofAllBut survivor: NodeID) -> [CatalogCommand] {
        var register = self.catalog.register
        var changes: [NodeRegister.Change] = register.isAside(survivor) ? [.drain(survivor, false)] : []
        for other in register.nodes where other.node != survivor {
            changes += [.remove(other.node), .forget(other.member)]
        }
        return changes.compactMap { change in
            let version = register.version
            // A node that is leaving already refuses the first step.
            guard (try? register.apply(change, madeOf: version)) != nil else { return nil }
            return .changeNodes(change, madeOf: version)
        }
    }

    /// Keeps the S3 master key and the certificate authority, removes the other nodes, and enters the loss in the
    /// ledger.
    ///
    /// - Parameters:
    ///   - loss: what the ledger says of it.
    ///   - others: further commands for the catalog.
    package func complete(_ draft: inout Salvage.Draft, loss: String, then others: [CatalogCommand] = []) throws {
        // A catalog that ends early gives out the groups of later spaces again, which must not have their data then.
        for group in draft.groups.map(\.group) where group != .system && self.catalog.spaces[group] == nil {
            try draft.remove(group)
        }
        let node = draft.identity.node
        let now = Clock.wall
        draft.offer(ClusterSeed.Authority(self.catalog.accounts.authority))
        // The other commands need this version. No older node is left that could hold it back.
        var commands: [CatalogCommand] = [.raise(to: Feature.recovery.version)]
        let table = self.catalog.accounts.table
        if table.masterKey == nil, let key = self.derivedMasterKey {
            let event = AuditEvent(
                time: now.nanoseconds / 1_000_000, node: node.rawValue, user: "", address: "", action: "RECOVER",
                outcome: .done)
            commands.append(.accounts(.change(AccountChange(masterKey: key), basedOn: table.generation, event)))
        }
        commands += self.removals(ofAllBut: node)
        let unsettled = self.catalog.records.all.compactMap { group, record in
            record.silent.first.map { record.changeByRecovery(of: group, from: $0.member.node, to: node) }
        }
        let incident = AcceptedLoss(unsettled, at: now).incident(
            at: node, run: draft.identity.run,
            action: loss)
        commands.append(.report(incident))
        draft.decisions[.system] = (commands + others).map { $0.encoded() }
    }
}

extension Salvage.Draft {
    package func has(_ group: GroupID) -> Bool { self.groups.contains { $0.group == group } }

    /// Brings an empty machine to the state that the new node will have before the draft's decisions.
    package func replay(_ id: GroupID, into machine: any StateMachine) throws {
        guard let group = self.groups.first(where: { $0.group == id }) else { return }
        var replay = try LogReplay(machine, snapshot: self.snapshot(of: group), at: group.snapshot)
        for entry in group.readable where entry.index > group.snapshot?.index ?? 0 { try replay.apply(entry) }
    }
}
