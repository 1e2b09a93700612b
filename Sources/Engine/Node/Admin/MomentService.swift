import Archiving
import Catalog
import NodeCore
import Replication

/// A node's part in one moment of all spaces (docs/decisions/0080-one-moment.md). Only on the core loop.
struct MomentService {
    let node: Runtime

    func answer(_ request: MomentRequest, _ reply: @escaping ArchiveReply) {
        let core = self.node.core
        guard core.hasAgreed(on: .commonMoments) else {
            return reply(.failure(SpaceRefusal(.refused, "not all nodes are upgraded")))
        }
        var streams: [StreamID] = []
        switch request {
        case .ends(let wanted): return self.findEnds(of: wanted) { reply(.success($0.encoded)) }
        case .prepare(let wanted): streams = core.desk.holds.prepare(wanted)
        case .hold(let hold):
            self.node.supervisor?.hold(hold)
            self.node.keepCheckpoints(core.desk.holds.begin(hold), for: hold.token)
        case .release(let token):
            streams = core.desk.holds.release(token) + (self.node.supervisor?.release(token) ?? [])
        case .keep(let token): self.node.pinned.keep(token, now: Clock.now)
        case .forget(let token):
            self.node.pinned.forget(token)
            self.node.sweepPinnedCheckpoints()
        }
        reply(.success(streams.encoded))
    }

    private func findEnds(of streams: [StreamID], _ done: @escaping ([StreamEnd]) -> Void) {
        let ofLogs = ArchiveFeed(self.node.core).ends(of: streams)
        guard let supervisor = self.node.supervisor else { return done(ofLogs) }
        supervisor.findEnds(of: streams.filter(\.isWAL)) { done(ofLogs + $0) }
    }
}
