import Glibc
import TLS

/// Connections that speak TLS: what is to be sent is encrypted in its place, what comes is decrypted beside the others'.
extension LoadLoop {
    /// Bytes that encryption adds to so many, and those of a proof.
    static func overhead(of bytes: Int) -> Int { (bytes >> 14 + 1) * 32 + (8 << 10) }

    /// The connection has been made: both ends prove who they are, before anything else.
    mutating func beginProof(_ index: Int, _ context: TLSContext) throws(BenchError) {
        let name = self.name(index)
        let tls = TLSConnection(context, host: String(name[..<(name.lastIndex(of: ":") ?? name.endIndex)]))
        self.encryption[index] = tls
        self.connections[index].state = .proving
        do { try tls.begin() } catch { return try self.distrusted(index, error) }
        try self.sendSealed(index, tls)
    }

    private mutating func distrusted(_ index: Int, _ failure: TLSFailure) throws(BenchError) {
        // A node that ends ends in the middle of a proof, too.
        guard self.job.failover else { throw BenchError.refused("\(self.name(index)): TLS: \(failure).") }
        self.lost(index, now: Self.now())
    }

    private mutating func sendSealed(_ index: Int, _ tls: TLSConnection) throws(BenchError) {
        let connection = self.connections.baseAddress! + index
        connection.pointee.outLength = tls.takeOutput { bytes in
            UnsafeMutableRawPointer(connection.pointee.out).copyMemory(from: bytes.baseAddress!, byteCount: bytes.count)
            return bytes.count
        }
        connection.pointee.outSent = 0
        try self.flush(index)
    }

    /// Sends what stands in the connection's buffer.
    mutating func sendPrepared(_ index: Int) throws(BenchError) {
        guard self.job.tls != nil, let tls = self.encryption[index] else { return try self.flush(index) }
        let connection = self.connections[index]
        do {
            try tls.write(UnsafeRawBufferPointer(start: connection.out, count: connection.outLength))
        } catch { return try self.distrusted(index, error) }
        try self.sendSealed(index, tls)
    }

    /// - Returns: plain bytes of what was received; nil where there are none yet, or the connection has ended.
    mutating func opened(
        _ index: Int, _ received: UnsafeRawBufferPointer, into room: UnsafeMutableRawBufferPointer
    ) throws(BenchError) -> Int? {
        guard let tls = self.encryption[index] else { return nil }
        tls.lend(received)
        var total = 0
        do {
            while true {
                let count = try tls.read(into: UnsafeMutableRawBufferPointer(rebasing: room[total...]))
                guard count > 0 else { break }
                total += count
            }
        } catch {
            try self.distrusted(index, error)
            return nil
        }
        if self.connections[index].state == .proving {
            if tls.hasOutput { try self.sendSealed(index, tls) }
            // Its last word is some hundred bytes, which the kernel takes at once.
            if tls.isReady, self.connections[index].state == .proving { try self.greet(index) }
        }
        return total > 0 ? total : nil
    }
}
