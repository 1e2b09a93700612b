import Locking

/// What one reader of a file will want next, as long as it reads in order: blocks are fetched side by side, before it asks.
final class ReadAhead: @unchecked Sendable {
    static let blockBytes: UInt64 = 1 << 20
    /// Beyond the one that is being read.
    private static let blocks: UInt64 = 3

    private let lock = Lock()
    private var version: UInt64 = 0
    private var next: UInt64 = 0
    private var fetched: [UInt64: Pending<[UInt8]>] = [:]

    /// - Parameters:
    ///   - range: within the file.
    ///   - fetch: begins to read a part of that version of the file.
    /// - Returns: nil for who reads here and there.
    func read(
        _ range: Range<UInt64>, version: UInt64, size: UInt64,
        _ fetch: (_ range: Range<UInt64>) -> Pending<[UInt8]>
    ) throws(PosixError) -> [UInt8]? {
        let blocks = range.lowerBound / Self.blockBytes...(range.upperBound - 1) / Self.blockBytes
        let wanted: [Pending<[UInt8]>]? = self.lock.withLock {
            if self.version != version {
                self.version = version
                self.next = 0
                self.fetched = [:]
            }
            // The kernel reads ahead, too, and by several threads: so it comes in any order around the place.
            let isInOrder =
                range.lowerBound <= self.next && range.lowerBound + Self.blockBytes >= self.next
                || self.fetched[blocks.lowerBound] != nil
            guard isInOrder else {
                self.next = range.upperBound
                self.fetched = [:]
                return nil
            }
            self.next = max(self.next, range.upperBound)
            // Whoever reads the beginning alone gets no more than that.
            let last = min(
                (size - 1) / Self.blockBytes, blocks.upperBound + (self.next > Self.blockBytes / 2 ? Self.blocks : 0))
            for block in blocks.lowerBound...max(last, blocks.upperBound) where self.fetched[block] == nil {
                let start = block * Self.blockBytes
                self.fetched[block] = fetch(start..<min(start + Self.blockBytes, size))
            }
            let found = blocks.compactMap { self.fetched[$0] }
            self.fetched = self.fetched.filter { $0.key + 1 >= blocks.lowerBound }
            return found
        }
        guard let wanted else { return nil }
        var bytes: [UInt8] = []
        for (block, pending) in zip(blocks, wanted) {
            let start = block * Self.blockBytes
            let found: [UInt8]
            do throws(PosixError) { found = try pending.get() } catch {
                self.lock.withLock { self.fetched[block] = nil }
                throw error
            }
            let from = Int(max(range.lowerBound, start) - start)
            let end = min(found.count, Int(min(range.upperBound, start + Self.blockBytes) - start))
            bytes += found[min(from, end)..<end]
        }
        return bytes
    }
}
