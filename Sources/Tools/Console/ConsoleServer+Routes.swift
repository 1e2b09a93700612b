import Accounts
import Authentication
import ByteText
import NIOCore
import NIOHTTP1
import Platform
import Telemetry

extension ConsoleServer {
    private static var notFound: Response {
        .error(.notFound, "Not found. /api/v1/openapi.yaml lists the API's paths.")
    }
    private static var starting: Response { .error(.serviceUnavailable, "The node is starting or stopping.") }

    func respond(to request: HTTPRequestHead, on channel: any Channel, _ send: @escaping (Response) -> Void) {
        guard request.method == .GET || request.method == .HEAD else {
            var response = Response.error(.methodNotAllowed, "The console is read-only.")
            response.headers.add(name: "allow", value: "GET, HEAD")
            return send(response)
        }
        let path = request.uri.cut(at: "?")?.before ?? request.uri
        if ["/livez", "/readyz", "/syncedz"].contains(path) {
            var probe = path == "/livez" ? self.monitor.liveness : self.monitor.readiness
            if path == "/syncedz" {
                probe = self.syncProbe.answer(probe, self.monitor.snapshot?.report, now: monotonicNow())
            }
            return send(.json(probe, probe.ok ? .ok : .serviceUnavailable))
        }
        let admission = self.options.admission(of: request.headers, from: channel.remoteAddress?.ipAddress ?? "")
        func proceed() {
            if let refusal = admission.refusal { return send(refusal) }
            if let login = admission.login { self.close(channel, whenRevoked: login) }
            self.serve(path, to: admission.login?.account, send)
        }
        guard admission.delay > 0 else { return proceed() }
        channel.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(admission.delay))) { proceed() }
    }

    /// A stream of events outlasts its login's check.
    private func close(_ channel: any Channel, whenRevoked login: Login) {
        channel.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(100)) {
            guard channel.isActive else { return }
            guard self.options.authenticator.renewed(login) != nil else { return channel.close(promise: nil) }
            self.close(channel, whenRevoked: login)
        }
    }

    /// - Parameter account: nil for the administrator `default`, and on loopback.
    private func serve(_ path: String, to account: Account?, _ send: @escaping (Response) -> Void) {
        if path == "/metrics" {
            return self.withPeerReports {
                send(Response(type: "text/plain; version=0.0.4; charset=utf-8", self.metrics()))
            }
        }
        let file = ["/": "index.html", "/api/v1/openapi.yaml": "openapi.yaml"][path] ?? path.removing(prefix: "/")
        if let asset = file.flatMap(Assets.response) { return send(asset) }
        guard let resource = path.removing(prefix: "/api/v1/") else { return send(Self.notFound) }
        if let name = resource.removing(prefix: "spaces/") {
            return send(self.monitor.snapshot?.availability(name).first.map { .json($0) } ?? Self.notFound)
        }
        if resource == "daily" {
            let user = account?.isAdministrator == false ? account?.name : nil
            return self.withPeerReports { send(self.daily(for: user).map { .json($0) } ?? Self.starting) }
        }
        self.withPeerReports { send(self.overview().map { self.response(resource, of: $0) } ?? Self.starting) }
    }

    private func withPeerReports(_ body: @escaping () -> Void) {
        guard let own = self.monitor.snapshot?.report else { return body() }
        self.peers.refresh(own).assumeIsolated().whenComplete { _ in body() }
    }

    private func response(_ resource: String, of overview: Overview) -> Response {
        switch resource {
        case "overview": return .json(overview)
        case "nodes": return .json(["nodes": overview.nodes])
        case "spaces": return .json(["spaces": overview.spaces])
        case "data": return .json(["data": overview.data])
        case "incidents": return .json(["incidents": overview.incidents])
        case "events":
            guard self.viewers.count < Viewers.limit else {
                return .error(.serviceUnavailable, "This node has \(Viewers.limit) viewers. Use another node.")
            }
            var response = Response(type: "text/event-stream", Self.event(overview))
            response.isStream = true
            return response
        default:
            return overview.incidents?.first { $0.id != 0 && resource == "incidents/\($0.id)" }.map { .json($0) }
                ?? Self.notFound
        }
    }
}
