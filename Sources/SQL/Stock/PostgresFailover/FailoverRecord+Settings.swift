package import AdminAPI
import Replication

extension FailoverRecord {
    /// The settings with which a restore would create the space. They are empty until the space is set up.
    package var settings: SpaceSettings {
        guard let wanted = self.specification else { return SpaceSettings() }
        var settings = SpaceSettings(
            strategy: StrategyName(wanted.strategy.name), copies: wanted.copies, minCopies: wanted.minCopies)
        // Only this strategy has a lag. A space of another one would refuse to be created with it.
        if wanted.strategy == .primaryBackup {
            settings.maxLag = SpaceSettings.Lag(writes: 0, bytes: wanted.maxLagBytes, milliseconds: 0)
        }
        // An upgrade that is under way may still be abandoned, so the old version counts until it is done.
        settings.postgresVersion = self.upgradeUnderWay?.from ?? wanted.version
        settings.extensions = wanted.extensions
        settings.locale = wanted.locale
        settings.allowsRoles = wanted.allowsRoles
        settings.decodes = wanted.decodes
        // The settings are a dictionary, so they are sorted to give the same list every time.
        settings.parameters = wanted.settings.map { "\($0.key)=\($0.value)" }.sorted()
        return settings
    }
}
