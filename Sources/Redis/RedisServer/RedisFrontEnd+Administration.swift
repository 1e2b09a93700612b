import AdminAPI
import Cache
import NIOCore
import Node

/// `KINTSUGI …`. A response is a bulk string, and an error begins with its kind.
extension RedisFrontEnd {
    func administer(_ arguments: [[UInt8]], from connection: ConnectionID) {
        let request: AdminRequest
        do { request = try AdminRequest(words: arguments.map { String(decoding: $0, as: UTF8.self) }) } catch {
            return self.send(.failure(error), to: connection)
        }
        // Without its connection nobody can tell whose request it is.
        guard let client = self.server.connections[connection] else { return }
        let isACL = "\(client.lastCommand)".hasPrefix("acl|")
        self.node.admin.handle(request, as: AdminCaller(client.state.user?.login, address: client.remoteHost)) {
            outcome in
            if isACL, case .success(.users(let list)) = outcome {
                return self.send(to: connection) { reply in
                    if case .user(.remove) = request { reply.integer(Int64(list.users.count)) } else { reply.ok() }
                }
            }
            guard case .success(let response) = outcome, response.isSlowToEncode else {
                return self.send(outcome.map(\.body), to: connection)
            }
            self.context.serverLoop.submit { response.body }.hop(to: self.context.loop).assumeIsolated()
                .whenSuccess { self.send(.success($0), to: connection) }
        }
    }

    private func send(_ outcome: Result<[UInt8], AdminError>, to connection: ConnectionID) {
        self.send(to: connection) { reply in
            switch outcome {
            case .success(let body): reply.bulk(body)
            case .failure(let error): reply.error("\(error.kind.rawValue) \(error.message)")
            }
        }
    }

    private func send(to connection: ConnectionID, _ body: (inout ReplyBuffer) -> Void) {
        var reply = ReplyBuffer()
        body(&reply)
        reply.bytes.withUnsafeBytes { self.server.deliver($0, to: connection) }
        self.node.scheduleTurn()
    }
}
