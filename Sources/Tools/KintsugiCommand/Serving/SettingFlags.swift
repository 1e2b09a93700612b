import ArgumentParser
import FoundationEssentials
import Journal
import LocalCluster
import Terminal

extension Setting {
    /// `redis.listen` is given as `--redis-listen`; `--redis.listen` is taken too.
    var flag: NameSpecification {
        let dashed = String(self.rawValue.map { $0 == "." ? "-" : $0 })
        return dashed == self.rawValue
            ? .customLong(self.rawValue) : [.customLong(dashed), .customLong(self.rawValue)]
    }

    var help: ArgumentHelp {
        let fallback = self.fallback.map { " Default: \($0)." } ?? ""
        return ArgumentHelp("\(self.explanation)\(fallback)", valueName: self.valueName)
    }

    private var valueName: String {
        switch self.form {
        case .text: self == .dir ? "dir" : "file"
        case .number: "n"
        case .bytes: "bytes"
        case .duration: "time"
        case .address, .announcedAddress: "host:port"
        case .domain, .name: "name"
        case .nodes: "n=host:port,…"
        case .hosts: "name,…"
        case .floatingAddress: "ip"
        case .choice: "word"
        case .zone: "zone"
        }
    }
}

/// One flag for each `Setting`.
struct SettingFlags: ParsableArguments {
    @Option(name: Setting.node.flag, help: Setting.node.help) var node: String?
    @Option(name: Setting.dir.flag, help: Setting.dir.help) var dir: String?
    @Option(name: Setting.seed.flag, help: Setting.seed.help) var seed: String?
    @Option(name: Setting.config.flag, help: Setting.config.help) var config: String?
    @Option(name: Setting.passwordFile.flag, help: Setting.passwordFile.help) var passwordFile: String?
    @Option(name: Setting.tls.flag, help: Setting.tls.help) var tls: String?
    @Option(name: Setting.tlsCertificate.flag, help: Setting.tlsCertificate.help) var tlsCertificate: String?
    @Option(name: Setting.tlsKey.flag, help: Setting.tlsKey.help) var tlsKey: String?
    @Option(name: Setting.tlsAuthority.flag, help: Setting.tlsAuthority.help) var tlsAuthority: String?
    @Option(name: Setting.tlsNames.flag, help: Setting.tlsNames.help) var tlsNames: String?
    @Option(name: Setting.floatingAddress.flag, help: Setting.floatingAddress.help) var floatingAddress: String?
    @Option(name: Setting.tlsLifetime.flag, help: Setting.tlsLifetime.help) var tlsLifetime: String?
    @Option(name: Setting.tlsClientAuthority.flag, help: Setting.tlsClientAuthority.help)
    var tlsClientAuthority: String?
    @Option(name: Setting.redisListen.flag, help: Setting.redisListen.help) var redisListen: String?
    @Option(name: Setting.redisAdvertise.flag, help: Setting.redisAdvertise.help) var redisAdvertise: String?
    @Option(name: Setting.redisRole.flag, help: Setting.redisRole.help) var redisRole: String?
    @Option(name: Setting.sentinelListen.flag, help: Setting.sentinelListen.help) var sentinelListen: String?
    @Option(name: Setting.sentinelName.flag, help: Setting.sentinelName.help) var sentinelName: String?
    @Option(name: Setting.sentinelMaster.flag, help: Setting.sentinelMaster.help) var sentinelMaster: String?
    @Option(name: Setting.clusterListen.flag, help: Setting.clusterListen.help) var clusterListen: String?
    @Option(name: Setting.clusterMapAge.flag, help: Setting.clusterMapAge.help) var clusterMapAge: String?
    @Option(name: Setting.peerListen.flag, help: Setting.peerListen.help) var peerListen: String?
    @Option(name: Setting.postgresListen.flag, help: Setting.postgresListen.help) var postgresListen: String?
    @Option(name: Setting.s3Listen.flag, help: Setting.s3Listen.help) var s3Listen: String?
    @Option(name: Setting.postgresBin.flag, help: Setting.postgresBin.help) var postgresBin: String?
    @Option(name: Setting.postgresPeerListen.flag, help: Setting.postgresPeerListen.help)
    var postgresPeerListen: String?
    @Option(name: Setting.s3Domain.flag, help: Setting.s3Domain.help) var s3Domain: String?
    @Option(name: Setting.filesListen.flag, help: Setting.filesListen.help) var filesListen: String?
    @Option(name: Setting.consoleListen.flag, help: Setting.consoleListen.help) var consoleListen: String?
    @Option(name: Setting.peerAdvertise.flag, help: Setting.peerAdvertise.help) var peerAdvertise: String?
    @Option(name: Setting.maxMemory.flag, help: Setting.maxMemory.help) var maxMemory: String?
    @Option(name: Setting.filesMemory.flag, help: Setting.filesMemory.help) var filesMemory: String?
    @Option(name: Setting.maxClients.flag, help: Setting.maxClients.help) var maxClients: String?
    @Option(name: Setting.requestTimeout.flag, help: Setting.requestTimeout.help) var requestTimeout: String?
    @Option(name: Setting.segmentBytes.flag, help: Setting.segmentBytes.help) var segmentBytes: String?
    @Option(name: Setting.checkpointBytes.flag, help: Setting.checkpointBytes.help) var checkpointBytes: String?
    @Option(name: Setting.checkpointSeconds.flag, help: Setting.checkpointSeconds.help) var checkpointSeconds: String?
    @Option(name: Setting.heartbeat.flag, help: Setting.heartbeat.help) var heartbeat: String?
    @Option(name: Setting.sickAfter.flag, help: Setting.sickAfter.help) var sickAfter: String?
    @Option(name: Setting.peerFind.flag, help: Setting.peerFind.help) var peerFind: String?
    @Option(name: Setting.peerEncryption.flag, help: Setting.peerEncryption.help) var peerEncryption: String?
    @Option(name: Setting.replaceAfter.flag, help: Setting.replaceAfter.help) var replaceAfter: String?
    @Option(name: Setting.zone.flag, help: Setting.zone.help) var zone: String?
    @Option(name: Setting.encryptedVolume.flag, help: Setting.encryptedVolume.help) var encryptedVolume: String?
    @Option(name: Setting.balanceAfter.flag, help: Setting.balanceAfter.help) var balanceAfter: String?
    @Option(name: Setting.failoverAfter.flag, help: Setting.failoverAfter.help) var failoverAfter: String?
    @Option(name: Setting.rebuildRate.flag, help: Setting.rebuildRate.help) var rebuildRate: String?
    @Option(name: Setting.scrubInterval.flag, help: Setting.scrubInterval.help) var scrubInterval: String?
    @Option(name: Setting.logLevel.flag, help: Setting.logLevel.help) var logLevel: String?
    @Option(name: Setting.logFormat.flag, help: Setting.logFormat.help) var logFormat: String?

    var given: [Setting: String] {
        let all: [Setting: String?] = [
            .node: self.node, .dir: self.dir, .seed: self.seed, .config: self.config, .passwordFile: self.passwordFile,
            .tls: self.tls, .tlsCertificate: self.tlsCertificate, .tlsKey: self.tlsKey,
            .tlsAuthority: self.tlsAuthority, .tlsNames: self.tlsNames, .tlsLifetime: self.tlsLifetime,
            .floatingAddress: self.floatingAddress,
            .tlsClientAuthority: self.tlsClientAuthority, .redisListen: self.redisListen,
            .redisAdvertise: self.redisAdvertise, .redisRole: self.redisRole, .peerListen: self.peerListen,
            .sentinelListen: self.sentinelListen, .sentinelName: self.sentinelName,
            .sentinelMaster: self.sentinelMaster, .clusterListen: self.clusterListen,
            .clusterMapAge: self.clusterMapAge,
            .postgresListen: self.postgresListen,
            .postgresBin: self.postgresBin, .postgresPeerListen: self.postgresPeerListen,
            .s3Listen: self.s3Listen, .s3Domain: self.s3Domain, .filesListen: self.filesListen,
            .consoleListen: self.consoleListen, .peerAdvertise: self.peerAdvertise,
            .maxMemory: self.maxMemory, .filesMemory: self.filesMemory, .maxClients: self.maxClients,
            .requestTimeout: self.requestTimeout,
            .segmentBytes: self.segmentBytes, .checkpointBytes: self.checkpointBytes,
            .checkpointSeconds: self.checkpointSeconds, .heartbeat: self.heartbeat, .sickAfter: self.sickAfter,
            .peerFind: self.peerFind, .peerEncryption: self.peerEncryption, .replaceAfter: self.replaceAfter,
            .scrubInterval: self.scrubInterval, .zone: self.zone, .balanceAfter: self.balanceAfter,
            .failoverAfter: self.failoverAfter, .rebuildRate: self.rebuildRate,
            .encryptedVolume: self.encryptedVolume, .logLevel: self.logLevel, .logFormat: self.logFormat,
        ]
        return all.compactMapValues { $0 }
    }

    /// With what a node of this directory last served with.
    func settings() throws(CommandFailure) -> Settings {
        var settings = try Settings(flags: self.given, environment: ProcessInfo.processInfo.environment)
        if let directory = settings.text(.dir) {
            settings.fill(
                from: try KeptSettings.load(directory, without: settings.cleared),
                source: LocalNode.settingsPath(in: directory))
            // A first start that was cut short has kept no settings, and yet the directory is a node's.
            if let node = DataDirectory.node(at: directory) {
                settings.fill(from: [.node: "\(node)"], source: directory)
            }
        }
        settings.warnings.forEach(note)
        return settings
    }
}
