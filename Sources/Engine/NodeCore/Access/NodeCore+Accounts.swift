package import Catalog

extension NodeCore {
    /// By this node's copy of the catalog.
    package var accounts: AccountRecords { self.catalog.accounts }
    package var backups: BackupRecord { self.catalog.backups }
}
