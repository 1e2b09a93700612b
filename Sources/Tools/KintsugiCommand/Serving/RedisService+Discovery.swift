import Client
import RedisServer
import Replication

/// The hosts that clients are sent to. A wildcard such as 0.0.0.0 would lead them nowhere.
struct AnnouncedHosts {
    var redisListen: String
    /// From `redis.advertise`.
    var advertised: String?
    /// Where the other nodes reach this one.
    var peer: String?

    func host(forListener host: String) -> String {
        if ["0.0.0.0", "::"].contains(host) { return self.advertised ?? self.peer ?? host }
        if host == self.redisListen, let advertised = self.advertised { return advertised }
        return host == "*" ? "localhost" : host
    }
}

extension RedisService {
    /// Adds the role, and the Sentinel and Cluster ports, that the settings ask for.
    func withDiscovery(_ settings: Settings, hosts: AnnouncedHosts) -> RedisService {
        var service = self
        service.role = RedisRole(rawValue: settings.text(.redisRole)!)!
        let mapAge = settings.milliseconds(.clusterMapAge)
        service.mapAge = mapAge == 0 ? nil : .milliseconds(UInt64(mapAge))
        for (setting, port) in [(Setting.sentinelListen, RedisPort.sentinel), (.clusterListen, .cluster)] {
            guard let address = settings.text(setting).flatMap(HostPort.init) else { continue }
            service.add(port, at: (address.host, address.port), announcedHost: hosts.host(forListener: address.host))
            guard port == .sentinel else { continue }
            service.sentinel = SentinelOptions(
                name: settings.text(.sentinelName)!, master: SentinelMaster(rawValue: settings.text(.sentinelMaster)!)!)
        }
        return service
    }
}
