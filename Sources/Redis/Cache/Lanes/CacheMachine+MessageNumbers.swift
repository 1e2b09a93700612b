/// Once a proxy has subscribed, a cache numbers its messages. All nodes then know a message by the same number, and a node can
/// tell that it has missed one (docs/decisions/0099-proxy-moves.md).
extension CacheMachine {
    /// In the area of the lanes, whose own keys are longer.
    private static let keyOfMessageCount = [UInt8(ascii: "m")]

    /// Numbers all later messages, and tells each node how many were numbered so far.
    func beginNumberingMessages() {
        let count = self.messageCount ?? 0
        self.store(messageCount: count)
        if self.notifies { self.notices.append(.messageCount(count)) }
    }

    /// The number of the message that is being published, from 1 on. Nil if the cache does not number them.
    func takeMessageNumber() -> UInt64? {
        guard !self.isReading, let count = self.messageCount else { return nil }
        self.store(messageCount: count + 1)
        return count + 1
    }

    private var messageCount: UInt64? {
        guard self.databases.keys[Databases.lanes] > 0 else { return nil }
        return self.withKeyOfMessageCount { key in
            guard let record = self.lookup(key, touches: false) else { return nil }
            var fields = LineFields(record.value)
            return fields.next(UInt64.self)
        }
    }

    private func store(messageCount count: UInt64) {
        self.withKeyOfMessageCount { key in
            LineFields.encode([count]).withUnsafeBytes { self.set(key, $0, expiry: nil) }
        }
    }

    private func withKeyOfMessageCount<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        self.inLanes { Self.keyOfMessageCount.withUnsafeBytes(body) }
    }
}
