package import Accounts
package import Catalog
import Formats
package import Journal
import NodeCore
import PageStore
package import Replication

/// What `kintsugi recover` reads in the old cluster's catalog, and adds to it.
package struct CatalogSalvage {
    private let catalog: CatalogMachine
    private let replay: LogReplay
    private let founders: [MemberID]
    private let derivedMasterKey: S3Key?

    /// With each shard as a space of its own.
    package var spaces: [Space] { self.catalog.spaces.spaces }

    /// - Parameters:
    ///   - strategy: with which `default` was founded.
    ///   - founders: of the old cluster.
    ///   - derivedMasterKey: the S3 master key that came from the old cluster's key, if it is known.
    package init(_ draft: Salvage.Draft, strategy: Strategy, founders: [MemberID], derivedMasterKey: S3Key?) throws {
        self.founders = founders
        self.derivedMasterKey = derivedMasterKey
        self.catalog = CatalogMachine(
            hashKey: HashKey(draft.identity.cluster), strategy: strategy, founders: founders)
        self.replay = try draft.replayed(.system, into: self.catalog)
    }

    /// Whether applications can keep the S3 master key. It derives from the old cluster's key, unless it was ever replaced.
    package var keepsMasterKey: Bool { self.catalog.accounts.table.masterKey != nil || self.derivedMasterKey != nil }

    /// The record of backups, which a command in the draft's decisions may replace.
    package var backups: BackupRecord { self.catalog.backups }

    private func apply(_ command: CatalogCommand) {
        var call = Call()
        call.time = self.replay.mark?.time ?? call.time
        command.encoded().withUnsafeBytes { _ = self.catalog.apply($0, &call) }
    }

    /// A catalog that ends early may lack a change of strategy, and nobody leads in an era that the catalog does not know.
    /// The record then names an old disk, from which the new node inherits the space.
    private func addEras(of group: RecoveredGroup) {
        guard let founder = self.founders.first else { return }
        let last = group.readable.last
        let end = GroupRecord.LogEnd(
            index: last?.index ?? group.snapshot?.index ?? 0, term: last?.term ?? group.snapshot?.term ?? 0)
        var record: GroupRecord { self.catalog.records[group.group] ?? .ofVotingGroup }
        let primary = GroupRecord.Primary(member: founder, run: 0)
        for _ in stride(from: record.term.era, to: max(group.hardState.term, end.term).era, by: 1) {
            self.apply(
                .recover(Recovery(group: group.group, madeOf: record.version, primary: primary, end: end, lost: [])))
        }
    }

    /// The new node cannot tell where the old ones were, so a join file that named them would be unusable.
    private func register(only heir: MemberID) {
        let old = self.catalog.register
        var removals: [NodeRegister.Change] = []
        for other in old.nodes where other.node != heir.node {
            removals += [.remove(other.node), .forget(other.member)]
        }
        // It may be leaving, or be newer than the catalog's end.
        let admission: [NodeRegister.Change] =
            old.isAside(heir.node)
            ? [.drain(heir.node, false)] : [.forget(old[heir.node]?.member ?? heir), .add(heir, address: "")]
        // The register refuses the steps that are not needed. It may be full, and keeps its last member until it has the heir.
        for change in removals + admission + removals {
            self.apply(.changeNodes(change, madeOf: self.catalog.register.version))
        }
    }

    /// The new node must not replay the old log. As the only founder, it would refuse a space that the old cluster has made, and
    /// give its data to the next. And it would exit at a register that lacks it.
    private func storeSnapshot(in draft: inout Salvage.Draft) throws {
        guard var mark = self.replay.mark else { return }
        if mark.membership.voters.isEmpty { mark.membership = Membership(voters: [draft.identity.member]) }
        var blocks: [[UInt8]] = []
        self.replay.serialize(as: .system) { if case .block(_, let bytes) = $0 { blocks.append(bytes) } }
        try draft.replace(.system, with: blocks, at: mark)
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
        for group in draft.groups where group.group != .system { self.addEras(of: group) }
        self.register(only: draft.identity.member)
        try self.storeSnapshot(in: &draft)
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
        _ = try self.replayed(id, into: machine)
    }

    fileprivate func replayed(_ id: GroupID, into machine: any StateMachine) throws -> LogReplay {
        guard let group = self.groups.first(where: { $0.group == id }) else { return LogReplay(machine) }
        var replay = try LogReplay(machine, snapshot: self.snapshot(of: group), at: group.snapshot)
        for entry in group.readable where entry.index > group.snapshot?.index ?? 0 { try replay.apply(entry) }
        return replay
    }
}
