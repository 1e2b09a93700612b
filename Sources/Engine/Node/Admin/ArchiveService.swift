import AdminAPI
import Archiving
import Catalog
import Digests
import Formats
import Journal
import NIOCore
import NodeCore
import Replication

/// Answers the uploader of the continuous archive. Only on the core loop, and it never waits there.
struct ArchiveService {
    let node: Runtime

    func answer(_ text: String, _ completion: @escaping AdminCompletion) {
        guard let request = try? Base64.decode(text).map({ try ArchiveRequest(encoded: $0) }) else {
            return completion(.failure(.refused("the request is malformed")))
        }
        self.answer(request) { completion($0.map(AdminResponse.archive).mapError(AdminError.init)) }
    }

    private func answer(_ request: ArchiveRequest, _ reply: @escaping ArchiveReply) {
        let feed = ArchiveFeed(self.node.core)
        switch request {
        case .founding: reply(.success(feed.founding.encoded))
        case .sources(let followed):
            guard let list = feed.sources(followed: followed) else { return reply(Self.later("the node is starting")) }
            reply(.success(list.encoded))
        case .stretches(let questions, let ofLeader):
            guard questions.contains(where: \.stream.isWAL), let supervisor = self.node.supervisor else {
                return reply(.success(feed.answers(to: questions, ofLeader: ofLeader).encoded))
            }
            supervisor.answer(questions) { reply(.success($0.encoded)) }
        case .borrow(let group, let index): self.lend(group, holding: index, reply)
        case .read(let loan):
            let needsRoom = self.node.core.disks.room.isShort(for: .contents)
            self.node.snapshots.read(loan: loan, needsRoom: needsRoom, self.onCoreLoop(reply))
        case .query(let group, let query):
            guard self.isBucket(group) else { return reply(Self.later("there is no such bucket")) }
            // A fenced node answers no read, and its state no longer changes.
            guard !self.node.core.outages.outage.isFenced else {
                let local = query.withUnsafeBytes { self.node.core.localRead($0, in: group) }
                return reply(local.isEmpty ? Self.later("the bucket is being loaded") : .success(local))
            }
            self.node.read(query, in: group) { answer in
                guard case .reply(let bytes) = answer else { return reply(Self.later("the bucket does not answer")) }
                reply(.success(bytes))
            }
        case .contents(let group, let id):
            guard self.isBucket(group), let service = self.node.service(where: \.isBucket) else {
                return reply(Self.later("there is no such bucket"))
            }
            service.contents(id, of: group, completion: reply)
        case .moment(let request): MomentService(node: self.node).answer(request, reply)
        }
    }

    private func isBucket(_ group: GroupID) -> Bool { self.node.core.space(of: group)?.rules.isBucket == true }

    private static func later(_ reason: String) -> Result<[UInt8], SpaceRefusal> {
        .failure(SpaceRefusal(.notInTime, reason))
    }

    private func lend(_ group: GroupID, holding index: LogIndex, _ reply: @escaping ArchiveReply) {
        switch self.node.core.state.checkpoints.snapshot(of: group, holding: index) {
        case .underWay: reply(.success(SnapshotLoan?.none.encoded))
        case .hindered: reply(Self.later("its node cannot take a snapshot now"))
        case .gone: reply(Self.later("its node no longer has a copy"))
        case .ready(let mark):
            let done: @Sendable (Result<SnapshotLoan?, any Error>) -> Void = self.onCoreLoop(reply)
            self.node.snapshots.lend(group, index: mark.index) { done($0.map(Optional.some)) }
        }
    }

    private func onCoreLoop<Value: ArchiveCodable & Sendable>(_ reply: @escaping ArchiveReply)
        -> @Sendable (Result<Value, any Error>) -> Void
    {
        let loop = self.node.loop
        let bound = NIOLoopBound(reply, eventLoop: loop)
        return { outcome in
            let encoded = outcome.map(\.encoded).mapError { SpaceRefusal(.notInTime, "\($0)") }
            loop.execute { bound.value(encoded) }
        }
    }
}
