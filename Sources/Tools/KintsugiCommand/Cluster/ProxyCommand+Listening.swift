import ArgumentParser
import ByteText
import Client
import Proxy
import Terminal

extension ProxyCommand {
    /// Where a service's clients connect.
    struct Listener {
        var service: ProxyService
        var address: HostPort
    }

    private enum Placement {
        case nowhere
        case at(HostPort)
        /// On IPv4 loopback, at a port that the system chooses.
        case freePort
        /// On IPv4 and IPv6 loopback.
        case standardPort

        init(_ setting: ListenSetting) {
            switch setting {
            case .off: self = .nowhere
            case .at(let address): self = .at(address)
            }
        }
    }

    func flag(for service: ProxyService) -> String? {
        switch service {
        case .redis: self.redisListen
        case .postgres: self.postgresListen
        case .s3: self.s3Listen
        }
    }

    /// A port that is taken is an error: the application would otherwise talk to whatever has it.
    func listen(_ proxy: RunningProxy, as file: ProxyFile) throws -> [Listener] {
        try ProxyService.allCases.compactMap { service in
            let address = try self.listen(proxy, for: service, self.placement(of: service, in: file))
            return address.map { Listener(service: service, address: $0) }
        }
    }

    func listenForHTTP(_ proxy: RunningProxy, as file: ProxyFile) throws -> HostPort? {
        let fromFile = self.command.isEmpty ? file.httpListen : nil
        guard case .at(let address)? = self.httpListen.flatMap({ ListenSetting($0) }) ?? fromFile else { return nil }
        return try Self.listen(at: address, named: "http", by: proxy.listenForHTTP)
    }

    /// A flag comes before the file. A command's proxy leaves the file's addresses to a proxy that may already run there.
    private func placement(of service: ProxyService, in file: ProxyFile) -> Placement {
        if let setting = self.flag(for: service).flatMap({ ListenSetting($0) }) { return Placement(setting) }
        guard file.serves(service) else { return .nowhere }
        guard self.command.isEmpty else { return .freePort }
        return file.listeners[service].map(Placement.init) ?? .standardPort
    }

    private func listen(_ proxy: RunningProxy, for service: ProxyService, _ placement: Placement) throws -> HostPort? {
        func listen(at address: HostPort) throws -> HostPort {
            try Self.listen(at: address, named: service.rawValue) { try proxy.listen(for: service, at: $0) }
        }
        switch placement {
        case .nowhere: return nil
        case .at(let address):
            guard address.isLoopback || self.allowRemote else {
                throw ValidationError("\(address.text) is no loopback address. To listen there, add --allow-remote.")
            }
            return try listen(at: address)
        case .freePort: return try listen(at: HostPort("127.0.0.1:0")!)
        case .standardPort:
            let first = try listen(at: HostPort("127.0.0.1:\(service.standardPort)")!)
            let second = HostPort("[::1]:\(service.standardPort)")!
            // Not every machine has IPv6.
            if (try? listen(at: second)) == nil {
                Self.log("cannot listen at \(second.text), so clients have to use IPv4")
            }
            return first
        }
    }

    private static func listen(at address: HostPort, named name: String, by listen: (HostPort) throws -> Int) throws
        -> HostPort
    {
        var bound = address
        do { bound.port = try listen(address) } catch {
            let advice = "Give another address or `off`, with --\(name)-listen or as `\(name)-listen:` in the file."
            throw CommandFailure(code: 69, message: "Cannot listen at \(address.text): \(error). \(advice)")
        }
        return bound
    }
}
