import Replication

/// The sizes of a space and of its writes, each drawn evenly over the orders of magnitude.
final class DrawnSizes {
    private unowned let world: World
    private var random: Random
    private let totalBytes: Int
    private let maxWriteBytes: Int
    private var writtenBytes: Int = 0

    /// Nil if the workload has no drawn sizes.
    init?(_ world: World, maxWriteBytes: Int, maxTotalBytes: Int) {
        guard world.options.workload.drawsSizes else { return nil }
        self.world = world
        self.random = world.options.generator(of: "sizes")
        self.totalBytes = self.random.magnitude(in: 16 << 10...maxTotalBytes)
        self.maxWriteBytes = min(maxWriteBytes, self.totalBytes)
    }

    /// Nil if none is due: the bytes are spread over the time of the faults.
    func nextWrite() -> Int? {
        let percent = Int(self.world.now * 100 / self.world.options.faultTime)
        guard self.world.phase == .faults, self.writtenBytes * 100 <= self.totalBytes * percent else { return nil }
        let bytes = self.random.magnitude(in: 1...self.maxWriteBytes)
        self.writtenBytes += bytes
        return bytes
    }
}
