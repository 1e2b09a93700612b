package import Files
import NIOCore
package import Replication

/// How many copies there are of what a space names.
package struct ChunkAudit: Sendable {
    package var chunks = 0
    package var bytes = 0
    package var wantedCopies: Int
    /// Chunks with no copy, with one, and so on.
    package var withCopies: [Int]
    /// Nodes that did not answer, or have only begun to look through their disks: what they have is not counted.
    package var away: [NodeID] = []
    /// The first chunks that have no copy.
    package var lost: [ChunkName] = []

    /// Chunks that have fewer copies than are wanted, be it none.
    package var short: Int { self.chunks - self.withCopies[self.wantedCopies] }
}

extension ChunkStore {
    private static let maxLost = 1000

    /// Asks every holder that counts for every chunk. Whether a copy is right shows when it is read.
    package func audit(_ group: GroupID) async throws -> ChunkAudit {
        // A new space has no placement before the first claim.
        try? await self.claim(group)
        try await self.checkFiles()
        let placement = try await self.lookForHolders(of: group).placement
        let (members, wanted) = (placement.isSpread ? placement.members : placement.wanted, placement.wantedCopies)
        var audit = ChunkAudit(wantedCopies: wanted, withCopies: Array(repeating: 0, count: wanted + 1))
        var after: UInt64 = 0
        var away = Set(members.map(\.node)).subtracting([self.options.member.node])
        let peers = self.peers(of: group).filter { members.contains($0.holder.member) }
        let counts = members.contains(self.options.member)
        for peer in peers { away.remove(peer.holder.member.node) }
        while true {
            let reply = try await self.client().ask(.chunks(after: after, limit: 2000), in: group)
            guard case .chunks(let page) = reply else { throw FilesFailure.unreadable }
            let names = page.named.map(\.name)
            var copies = Array(repeating: 0, count: names.count)
            if !counts {
                // It is joining or leaving.
            } else if let has = self.disk.has(names, in: group) {
                copies = has.map { $0 ? 1 : 0 }
            } else {
                away.insert(self.options.member.node)
            }
            for peer in peers where !away.contains(peer.holder.member.node) {
                guard let has = await peer.has(names, in: group) else {
                    away.insert(peer.holder.member.node)
                    continue
                }
                for at in has.indices where has[at] { copies[at] += 1 }
            }
            for count in copies { audit.withCopies[min(count, wanted)] += 1 }
            audit.lost += zip(names, copies).filter { $0.1 == 0 }.prefix(Self.maxLost - audit.lost.count).map(\.0)
            audit.chunks += names.count
            audit.bytes += page.named.reduce(0) { $0 + Int($1.length) }
            if page.isLast { break }
            after = page.through
        }
        audit.away = away.sorted()
        return audit
    }
}
