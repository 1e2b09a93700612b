import NIOCore

/// A local request whose answer is about to change, as during an election. Its connection waits with it.
struct HeldRequest {
    /// A request waits this long for a master, or for the space of its user name. Then no master is named, or the login
    /// gets `WRONGPASS`, or `LOADING` while the node starts.
    static let patience = TimeAmount.milliseconds(500)

    fileprivate let connection: RedisConnection
    fileprivate let deadline = NIODeadline.now() + Self.patience
    fileprivate let isReady: () -> Bool
    fileprivate let answer: () -> Void

    func retry() {
        let connection = self.connection
        guard !connection.isClosing else { return }
        guard self.isReady() || .now() >= self.deadline else { return connection.server.discovery.held.append(self) }
        connection.isBlocked = false
        self.answer()
        connection.resume()
    }
}

extension RedisConnection {
    /// Calls `answer` once `isReady`, or after `HeldRequest.patience`.
    func hold(
        _ arguments: RedisArguments, until isReady: @escaping () -> Bool, answer: @escaping (RedisArguments) -> Void
    ) {
        guard self.executing == nil, self.state.replyMode == .on, !isReady() else { return answer(arguments) }
        let replay = arguments.copied()
        self.isBlocked = true
        self.server.discovery.held.append(
            HeldRequest(connection: self, isReady: isReady) { replay(answer) })
    }
}
