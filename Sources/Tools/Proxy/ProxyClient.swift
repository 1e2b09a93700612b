import RedisProxy
import Replication

/// A local client's connection, as the `ProxyServer` sees it. It calls `ProxyServer.closed` when its channel has ended.
protocol ProxyClient: AnyObject {
    /// Called every 20 ms. The client leaves a node here if `NodeChoice.shouldLeave` says so.
    func tick(now: Instant)

    /// The proxy stops. What has arrived is answered, and then the connection ends.
    func drain()

    /// The proxy's file was read again. `NodeWatch.access` has the rest of it.
    func replaceLogin(by login: ProxyLogin)
}
