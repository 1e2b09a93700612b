import Glibc
import Node
import Tickles

/// The one address of a cluster, which keepalived gives to a host whose node serves.
struct FloatingAddress: Equatable {
    static let form = "an unused IP address of the hosts' subnet, such as 10.0.0.100"

    /// The ports that `connect` gives with it.
    static let listeners: [Setting] = [.redisListen, .postgresListen, .s3Listen]

    private let address: HostAddress

    /// Nil unless other machines could reach a host by it: not for loopback, link-local or multicast.
    init?(_ text: String) {
        guard let address = HostAddress(text) else { return nil }
        self.address = address
    }

    private var bytes: [UInt8] { self.address.bytes }
    var isIPv6: Bool { self.address.isIPv6 }
    var text: String { self.address.text }

    /// Why a node whose `listeners` are on these hosts must not hold it. It may keep some of them to loopback.
    func objection(toListeningOn hosts: [String]) -> String? {
        let wildcard = self.isIPv6 ? "::" : "0.0.0.0"
        let reachable: [String] = hosts.filter { !Server.isLoopback($0) }
        let judged: [String] = reachable.isEmpty ? hosts : reachable
        guard let host = judged.first(where: { !["::", wildcard, self.text].contains($0) }) else { return nil }
        let needed = self.isIPv6 ? "[::]" : wildcard
        return """
            this node will not hold \(self.text), because it listens for clients only on \(host). Use \(needed) in \
            redis.listen, and in any postgres.listen and s3.listen, and restart the node.
            """
    }

    /// This machine's interface whose subnet has it. Nil also if it is the interface's own or its broadcast address.
    var interface: String? {
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0, let first = list else { return nil }
        defer { freeifaddrs(first) }
        let found = sequence(first: first.pointee) { $0.ifa_next?.pointee }.first { interface in
            guard let own = self.address.bytes(of: interface.ifa_addr),
                let mask = self.address.bytes(of: interface.ifa_netmask)
            else { return false }
            let (subnet, broadcast) = (zip(own, mask).map(&), zip(own, mask.map(~)).map(|))
            return zip(self.bytes, mask).map(&) == subnet && ![own, subnet, broadcast].contains(self.bytes)
        }
        // An alias such as eth0:1 is no interface.
        return found.map { String(String(cString: $0.ifa_name).prefix { $0 != ":" }) }
    }

    /// It names no other host, so it holds as nodes come and go. Priorities differ so that hosts claim it in turn.
    func keepalivedConfiguration(on interface: String, node: UInt32) -> String {
        // Clusters with the same group and ID upset each other's timers. Their addresses are a multiple of 97 × 255 apart.
        let number = self.bytes.reduce(0) { ($0 << 8 | Int($1)) % (97 * 255) }
        return """
            # For kintsugi-address.service. Restart that after a change.
            global_defs {
                vrrp_version 3
                vrrp_priority -20
                # Not VRRP's usual groups, where the network's routers may have the same ID.
                vrrp_mcast_group4 224.0.0.\(151 + number % 97)
                vrrp_mcast_group6 ff12::\(151 + number % 97)
                # Neighbors learn within a second who has won, if two hosts have claimed the address.
                vrrp_higher_prio_send_advert true
                vrrp_garp_master_refresh 1
            }
            track_file silent {
                file \(ServingPulse.folder)/silent
            }
            vrrp_instance kintsugi {
                interface \(interface)
                virtual_router_id \(1 + number % 255)
                priority \(250 - node % 7 * 25)
                advert_int 0.15
                nopreempt
                virtual_ipaddress {
                    \(self.text)
                }
                track_file {
                    silent weight 0
                }
            }

            """
    }
}
