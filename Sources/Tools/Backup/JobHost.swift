import AdminAPI
import Client
import Glibc
import Platform

/// The clock, the threads and the nodes, as a job meets them. Tests replace it to put a fault between any two requests.
protocol JobHost: Sendable {
    typealias Connection = (AdminRequest, _ milliseconds: Int) -> Result<RedisReply, ClientError>

    /// Monotonic, in nanoseconds.
    var now: UInt64 { get }
    var date: UInt32 { get }

    func sleep(_ nanoseconds: UInt64)
    func startThread(_ name: String, _ body: @escaping @Sendable () -> Void)

    /// Adds the nodes that the known ones name.
    func discover(_ view: inout ClusterView)
    /// Over a connection of its own. Nil if the node does not answer.
    func ask(_ address: HostPort, _ request: AdminRequest, as access: Access, patience: Int) -> RedisReply?
    func connect(to address: HostPort, as access: Access) throws(ClientError) -> Connection
}

struct SystemHost: JobHost {
    var now: UInt64 { monotonicNow() }
    var date: UInt32 { secondsSince1970() }

    func sleep(_ nanoseconds: UInt64) { usleep(UInt32(clamping: nanoseconds / 1000)) }

    func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) {
        let thread = JoinableThread()
        thread.start(name: name, body)
        thread.detach()
    }

    func discover(_ view: inout ClusterView) { _ = view.statuses() }

    func ask(_ address: HostPort, _ request: AdminRequest, as access: Access, patience: Int) -> RedisReply? {
        ClusterView.ask(address, request, as: access, patience: patience)
    }

    func connect(to address: HostPort, as access: Access) throws(ClientError) -> Connection {
        let client = try RedisClient(
            host: address.host, port: address.port, tls: access.tls, local: access.local, timeoutMilliseconds: 2000)
        if let login = access.login, case .error(let text) = try client.command(login) {
            throw ClientError(description: text)
        }
        return { request, milliseconds in
            client.limit(milliseconds)
            return Result { () throws(ClientError) in try client.command(["KINTSUGI"] + request.words) }
        }
    }
}
