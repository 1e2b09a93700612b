import Archiving
import Replication

/// Puts the requests of one moment to the nodes. One that fails is not asked again, so it delays the others only once.
struct MomentLinks: MomentNodes {
    let token = UInt64.random(in: 0 ... .max)
    private(set) var nodes: [Int]
    private let links: NodeLinks

    init(to nodes: [Int], over links: NodeLinks) {
        self.nodes = nodes
        self.links = links
    }

    mutating func ends(of streams: [StreamID]) -> [StreamEnd] {
        self.askAll(.ends(streams), for: StreamEnd.self).map(\.item)
    }

    /// Returns whether all nodes are ready.
    mutating func prepare(_ streams: [StreamID]) -> Bool { self.askAll(.prepare(streams), for: StreamID.self).isEmpty }

    mutating func hold(_ streams: [StreamID]) {
        self.tell(.hold(WriteHold(self.token, of: streams, for: WriteHold.brief)))
    }

    mutating func release() -> Set<StreamID> { Set(self.releaseAndFindHolders().keys) }

    /// Leaves out a stream that two nodes believe they have led.
    mutating func releaseAndFindHolders() -> [StreamID: Int] {
        let claims = self.askAll(.release(token: self.token), for: StreamID.self)
        return Dictionary(grouping: claims, by: \.item).compactMapValues { $0.count == 1 ? $0[0].node : nil }
    }

    mutating func tell(_ request: MomentRequest) { _ = self.askAll(request, for: StreamID.self) }

    private mutating func askAll<Item: ArchiveCodable>(_ request: MomentRequest, for: Item.Type)
        -> [(node: Int, item: Item)]
    {
        var items: [(node: Int, item: Item)] = []
        for node in self.nodes {
            guard let reply = try? self.links.ask(.moment(request), at: node, for: [Item].self) else {
                self.nodes.removeAll { $0 == node }
                continue
            }
            items += reply.map { (node, $0) }
        }
        return items
    }
}
