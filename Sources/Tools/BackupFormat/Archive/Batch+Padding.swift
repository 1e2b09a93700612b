package import Archiving

/// When PostgreSQL switches to the next segment, as for each base, the rest of the old one is zeros. A stretch's positions tell its
/// length, so those need not be stored.
extension Batch {
    private static let paddingBytes = 64 << 10...16 << 20

    /// Nil if it has none. Releases before 0.9.0 cannot replay the result.
    package var withoutPadding: Batch? {
        let step = Self.paddingBytes.lowerBound
        var batch: Batch?
        for (at, stretch) in self.stretches.enumerated() where stretch.stream.isWAL {
            var kept = stretch.body[...]
            while stretch.body.count - kept.count < Self.paddingBytes.upperBound, kept.count >= step,
                Self.isZero(kept.suffix(step))
            {
                kept = kept.dropLast(step)
            }
            guard kept.count < stretch.body.count else { continue }
            batch = batch ?? self
            batch?.stretches[at].body = Array(kept)
        }
        return batch
    }

    private static func isZero(_ words: ArraySlice<UInt8>) -> Bool {
        words.withUnsafeBytes { bytes in
            var at = 0
            while at < bytes.count, bytes.loadUnaligned(fromByteOffset: at, as: UInt64.self) == 0 { at += 8 }
            return at == bytes.count
        }
    }

    init(stored bytes: [UInt8]) throws {
        try self.init(encoded: bytes)
        for (at, stretch) in self.stretches.enumerated() where stretch.stream.isWAL {
            let missing = Int(clamping: stretch.to.index &- stretch.from.index) - stretch.body.count
            if Self.paddingBytes.contains(missing) { self.stretches[at].body += [UInt8](repeating: 0, count: missing) }
        }
    }
}
