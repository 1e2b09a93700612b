/// The nodes, as somebody who looks for one moment of several streams meets them.
package protocol MomentNodes {
    /// Asks every node, one after another.
    mutating func ends(of streams: [StreamID]) -> [StreamEnd]
    /// Returns when every node that answers holds the streams' writes.
    mutating func hold(_ streams: [StreamID])
    /// Returns the streams that a leader has held throughout.
    mutating func release() -> Set<StreamID>
}

extension MomentNodes {
    /// Where the streams ended at one instant. Those that cannot tell are left out.
    ///
    /// Clients mostly need not wait for this. If at most one stream moves during three looks, then the others stood still at
    /// the instant at which the second look read that one. Two looks would not do, because a look reads the streams one after
    /// another: a stream could have moved just before its first reading, or just after its last.
    ///
    /// - Parameter mayHold: otherwise the result is nil if several streams move.
    package mutating func findMoment(of streams: [StreamID], mayHold: Bool) -> [StreamEnd]? {
        let looks = (0..<3).map { _ in self.undisputedEnds(of: streams) }
        let answering = streams.filter { stream in looks.allSatisfy { $0[stream] != nil } }
        let movingCount = answering.count { stream in looks.contains { $0[stream] != looks[0][stream] } }
        if movingCount <= 1 { return answering.compactMap { looks[1][$0] } }
        guard mayHold else { return nil }
        self.hold(answering)
        let ends = self.undisputedEnds(of: answering)
        let held = self.release()
        // A stream whose hold has run out, or whose leader has changed, may have moved while the others were read.
        return answering.filter(held.contains).compactMap { ends[$0] }
    }

    /// Leaves out a stream that two nodes believe they lead, because the end that the deposed one tells may be out of date.
    private mutating func undisputedEnds(of streams: [StreamID]) -> [StreamID: StreamEnd] {
        Dictionary(grouping: self.ends(of: streams), by: \.stream).compactMapValues { $0.count == 1 ? $0[0] : nil }
    }
}
