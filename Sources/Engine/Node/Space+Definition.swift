package import Accounts
package import AdminAPI
package import Catalog
import Digests
package import Replication

/// What a backup records of the catalog. A node and a replay of the archive describe it alike.
extension Space {
    /// - Parameter settings: its own, or those that its supervisor keeps.
    package func definition(with settings: SpaceSettings) -> SpaceDefinition {
        var definition = SpaceDefinition(name: self.name, kind: KindName("\(self.kind)"), settings: settings)
        definition.settings.maxDisk = self.diskQuota
        if self.reads.mode == .lease { definition.settings.reads = self.reads.mode.name }
        if self.isProtected { definition.isProtected = true }
        return definition
    }

    /// A cache's quota and policy are part of its contents.
    ///
    /// - Parameter spread: of a bucket's contents.
    package func settings(parts: Int, spread: ContentsSpread?) -> SpaceSettings {
        var settings = SpaceSettings(strategy: StrategyName(self.strategy.name), maxMemory: self.quota)
        settings.number = self.number.map { Int($0) }
        settings.copies = self.placement == nil ? spread?.copies : Int(self.copies)
        if self.shard != nil { settings.shards = parts }
        if self.minCopies > 0 { settings.minCopies = Int(self.minCopies) }
        if self.strategy == .primaryBackup {
            settings.maxLag = SpaceSettings.Lag(
                writes: self.maxLag.writes, bytes: self.maxLag.bytes, milliseconds: self.maxLag.time / 1_000_000)
        }
        return settings
    }
}

extension UserExport {
    package init(_ table: AccountTable, masterKey: S3Key) {
        let contents = AccountChange(stored: table.accounts, masterKey: masterKey)
        self.init(blob: Base64.encode(contents.exported), users: contents.stored.count)
    }
}
