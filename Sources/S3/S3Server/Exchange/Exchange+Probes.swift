import NIOHTTP1
import Telemetry

extension Exchange {
    /// Answers MinIO's health paths, for which load balancers are often set up. A signed request names an object instead, so
    /// a bucket may still be called `minio`.
    ///
    /// - Returns: false if the request is not a probe.
    func answerProbe(_ monitor: NodeMonitor) async throws -> Bool {
        let probe: Probe
        switch self.request.uri {
        case "/minio/health/live": probe = monitor.liveness
        case "/minio/health/ready": probe = monitor.readiness
        default: return false
        }
        guard self.request.method == .GET || self.request.method == .HEAD, self.request.header("authorization") == nil
        else { return false }
        self.isKeptAlive = false
        try await self.answer(
            probe.ok ? .ok : .serviceUnavailable, [("content-type", "text/plain")],
            Array("\(probe.reason ?? "ok")\n".utf8))
        return true
    }
}
