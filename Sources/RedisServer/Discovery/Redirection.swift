/// Decides which of a Cluster connection's requests with keys may be sent to another node. Pure.
///
/// It is asked before a request is submitted or queued, and never afterwards. So `MOVED` means that nothing was written.
struct Redirection {
    struct Request {
        var isRead = false
        /// The client will not see the reply (`CLIENT REPLY`).
        var isSilent = false
        /// Earlier requests are unanswered or queued in `MULTI`, or keys are watched.
        var continuesWork = false
    }

    /// Set by `READONLY`.
    var readsAnywhere = false
    private var hasServedLast = false

    /// - Parameter refusal: why the client should go elsewhere, if it should.
    /// - Returns: nil if this node is to serve the request.
    mutating func decide<Refusal>(_ request: Request, refusal: () -> Refusal?) -> Refusal? {
        if request.isSilent || request.isRead && self.readsAnywhere { return nil }
        // What began here ends here: some clients answer one MOVED by repeating their whole pipeline.
        if self.hasServedLast, request.continuesWork { return nil }
        let refusal = refusal()
        self.hasServedLast = refusal == nil
        return refusal
    }
}

enum HashSlot {
    static let count = 16384

    /// CRC16/XMODEM of the key, or of its first `{tag}` if that is not empty.
    static func of(_ key: some Collection<UInt8>) -> Int {
        let rest = key.drop { $0 != UInt8(ascii: "{") }.dropFirst()
        let tag = rest[..<(rest.firstIndex(of: UInt8(ascii: "}")) ?? rest.startIndex)]
        var crc: UInt16 = 0
        for byte in tag.isEmpty ? key[...] : tag {
            var mixed = crc >> 8 ^ UInt16(byte)
            mixed ^= mixed >> 4
            crc = crc << 8 ^ mixed << 12 ^ mixed << 5 ^ mixed
        }
        return Int(crc) % self.count
    }
}
