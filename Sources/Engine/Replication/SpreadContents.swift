/// A state whose contents beside the log can lie on some of the nodes. How many is a setting in its own log.
package protocol SpreadContents: StateMachine {
    /// Nil while every node keeps everything.
    var spread: ContentsSpread? { get }
    /// Of one copy of the contents.
    var chunkBytes: Int { get }
    func command(settingCopies copies: UInt8) -> [UInt8]
}

package struct ContentsSpread: Equatable, Sendable {
    /// As asked for. There are fewer where there are fewer nodes.
    package var copies: Int
    /// The sets of nodes that keep some part of the contents together.
    package var holders: Set<[NodeID]>
    /// The nodes that have yet to fetch their part of a move.
    package var awaited: [NodeID]

    package init(copies: Int, holders: Set<[NodeID]>, awaited: [NodeID]) {
        self.copies = copies
        self.holders = holders
        self.awaited = awaited
    }

    /// How many more nodes may fail before some part is without a majority of its holders; negative if one is.
    package func margin(_ isPresent: (NodeID) -> Bool) -> Int {
        self.holders.map { $0.count(where: isPresent) - $0.count / 2 - 1 }.min() ?? .max
    }
}
