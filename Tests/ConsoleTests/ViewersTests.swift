import NIOCore
import NIOEmbedded
import Testing

@testable import Console

@Suite struct ViewersTests {
    @Test func aSlowViewerIsDroppedAndTheOthersContinue() throws {
        let (viewers, slow, fast) = (Viewers(), EmbeddedChannel(), EmbeddedChannel())
        viewers.add(slow)
        viewers.add(fast)
        slow.isWritable = false
        viewers.send("event")
        slow.embeddedEventLoop.run()
        #expect(viewers.count == 1)
        #expect(try slow.finish(acceptAlreadyClosed: true).isClean)
        #expect(try fast.finish().hasLeftOvers)
    }
}
