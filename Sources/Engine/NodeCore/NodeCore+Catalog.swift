import Accounts
package import Catalog
package import Replication

/// What the shell asks most often. It reads the rest from the parts.
extension NodeCore {
    package var accounts: AccountRecords { self.catalog.accounts }
    package var backups: BackupRecord { self.catalog.backups }
    package var spaces: [Space] { self.table.spaces }
    package var nodes: [MemberID] { self.table.nodes }
    package var register: NodeRegister { self.roster.register }
    package var agreedVersion: UInt16 { self.table.agreedVersion }

    package func space(of group: GroupID) -> Space? { self.table.space(of: group) }
    package func era(of group: GroupID) -> UInt32 { self.catalog.records[group]?.term.era ?? 0 }
    package func hasAgreed(on feature: Feature) -> Bool { self.table.hasAgreed(on: feature) }
    package func isUp(_ node: NodeID) -> Bool { self.roster.isUp(node) }
}
