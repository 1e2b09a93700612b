import Cache
import Replication
import Testing

@Suite struct CompactionTests {
    @Test(arguments: [CommandID.set, .hset]) func sparseChunksGoBack(_ command: CommandID) {
        let (cache, twin) = (CacheMachine.small(), CacheMachine.small())
        func enter(_ id: CommandID, _ arguments: [[UInt8]]) {
            for cache in [cache, twin] { cache.enter(id, arguments) }
        }
        let prefix = command == .hset ? [bytes("hash")] : []
        func write(_ key: Int) {
            enter(command, prefix + [bytes("k\(key)"), [UInt8](repeating: UInt8(key % 251), count: 4000)])
        }
        for key in 0..<4000 { write(key) }
        enter(command == .hset ? .hdel : .del, prefix + (0..<4000).filter { $0 % 4 > 0 }.map { bytes("k\($0)") })

        cache.beginCheckpoint()
        #expect(!cache.compact())
        cache.cancelCheckpoint()
        var slices = 0
        while slices < 100, cache.compact() {
            slices += 1
            write(slices)
        }
        #expect((2..<100).contains(slices))
        #expect(cache.reservedMemory <= 8 << 20 && twin.reservedMemory >= 16 << 20)
        #expect(cache.usedMemory == twin.usedMemory)
        let isSame = cache.wholeCheckpoint() == twin.wholeCheckpoint()
        #expect(isSame)
    }
}
