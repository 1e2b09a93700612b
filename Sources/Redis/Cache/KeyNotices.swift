/// Notices stay in memory until their command ends, and a script can change a long key millions of times.
extension CacheMachine {
    /// The keyspace events of one command or script take at most this much, counting the key and `bytesPerNotice` for
    /// each. The rest are left out, and clients that subscribe to such events are disconnected.
    private static let maxKeyNoticeBytes = 128 << 20
    private static let bytesPerNotice = 48

    /// Beyond the limit, one `overflowed` stands for the rest.
    func give(_ notice: Notice, about key: DatabaseKey) {
        guard self.keyNoticeBytes <= Self.maxKeyNoticeBytes else { return }
        self.keyNoticeBytes += Self.bytesPerNotice + key.key.count
        self.notices.append(self.keyNoticeBytes <= Self.maxKeyNoticeBytes ? notice : .overflowed)
    }
}
