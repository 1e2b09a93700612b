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
    /// Mostly no client has to wait for it. If at most one stream moves during three looks, then the others stood still at the
    /// instant at which the second look read that one.
    ///
    /// - Parameter mayHold: otherwise the result is nil if several streams move.
    package mutating func findMoment(of streams: [StreamID], mayHold: Bool) -> [StreamEnd]? {
        let looks = (0..<3).map { _ in self.undisputedEnds(of: streams) }
        let answering = streams.filter { stream in looks.allSatisfy { $0[stream] != nil } }
        let moving = answering.count { stream in looks.contains { $0[stream] != looks[0][stream] } }
        guard moving > 1 else { return answering.compactMap { looks[1][$0] } }
        guard mayHold else { return nil }
        self.hold(answering)
        let ends = self.undisputedEnds(of: answering)
        let held = self.release()
        return answering.filter(held.contains).compactMap { ends[$0] }
    }

    /// Leaves out a stream that two nodes believe they lead.
    private mutating func undisputedEnds(of streams: [StreamID]) -> [StreamID: StreamEnd] {
        Dictionary(grouping: self.ends(of: streams), by: \.stream).compactMapValues { $0.count == 1 ? $0[0] : nil }
    }
}
