import Files
import NodeCore
import Replication
import S3Proxy

/// What the applications of the simulated S3 proxy ask. An object has no contents, and is known by its tag.
enum SimulatedS3Request {
    /// Takes one step for each command, as DeleteObjects does.
    case change([FilesCommand])
    /// Reads the source before its only step.
    case copy(from: [UInt8], to: [UInt8])
    /// The body has `downloadLength` items.
    case download([UInt8])

    static let downloadLength: UInt64 = 4

    var isChange: Bool { if case .download = self { false } else { true } }
}

/// A part of a node's answer.
enum SimulatedS3Answer {
    /// The whole answer, with the replies to the request's steps, or the refusal of a read.
    case whole(NodeNote?, [FilesReply])
    /// The node cannot tell whether the request has taken effect.
    case unjudged
    case head(NodeNote)
    case item(EntityTag, offset: UInt64)
}

/// A model of a node's `Exchange` for one request of the proxy, around the real `TicketedChange`.
final class SimulatedS3Exchange {
    private static let owner: UInt64 = 1

    private let process: FilesProcess
    private let answer: (SimulatedS3Answer) -> Void
    private var change: TicketedChange?
    private var replies: [FilesReply] = []
    private var mayHaveChanged = false

    init(at process: FilesProcess, answer: @escaping (SimulatedS3Answer) -> Void) {
        self.process = process
        self.answer = answer
    }

    private var mark: BucketMark {
        BucketMark(group: self.process.group, era: self.process.core.era(of: self.process.group))
    }

    func serve(_ request: SimulatedS3Request, _ note: ProxyNote) {
        guard !self.process.node.isStopping, self.process.core.hasAgreed(on: .proxyTickets) else {
            return self.leaveToOthers()
        }
        switch (note, request) {
        case (.open, _): self.openLane()
        case (.change(let ticket), _): self.begin(request, with: ticket)
        case (.plain, .download(let key)): self.download(key, resuming: nil, at: 0)
        case (.resume(let mark, let offset), .download(let key)): self.download(key, resuming: mark, at: offset)
        case (.plain, _), (.resume, _): fatalError("the proxy sends a change without a ticket")
        }
    }

    private func openLane() {
        let mark = self.mark
        let open = LaneCommand.open(owner: Self.owner, nonce: self.process.files.random.next())
        self.submit(.write, FilesCommand.proxied(open).encoded) { reply in
            guard case .session(let id) = reply else { return self.leaveToOthers() }
            self.answer(.whole(.lane(.inBucket(mark, id), isNamedByHost: false), []))
        }
    }

    // MARK: Changes

    private func begin(_ request: SimulatedS3Request, with ticket: S3Ticket) {
        // A real node catches up with the catalog before it finds a lane stale.
        if case .inBucket(let expected, _) = ticket.lane, self.mark.era < expected.era { return self.leaveToOthers() }
        self.change = TicketedChange(ticket)
        self.judging {
            let digest = Hash128(low: ticket.number, high: 0)
            guard let recall = try self.change?.begin(in: self.mark, owner: Self.owner, request: digest) else {
                return self.carryOut(request)
            }
            self.submit(.write, recall.encoded) { reply in
                try self.change?.takeRecall(self.process.bug == .recallsNothing ? .recalled([]) : reply)
                if self.change?.recalledStep != nil { self.process.world.counts.proxy.repeatedWrites += 1 }
                self.carryOut(request)
            }
        }
    }

    private func carryOut(_ request: SimulatedS3Request) {
        switch request {
        case .change(let commands): self.commit(commands[...])
        case .copy(let source, let key):
            if let step = self.change?.recalledStep { return self.answer(.whole(nil, [step.reply])) }
            self.submit(.read, FilesQuery.object(key: source, .all, limit: 0).encoded) { reply in
                guard case .object(let file, _, _, _) = reply else { return self.refuse(reply) }
                self.commit([.write(.bytes([]), to: .object(key: key, .none), file.tag, metadata: [])])
            }
        case .download: fatalError("a download has a ticket")
        }
    }

    private func commit(_ commands: ArraySlice<FilesCommand>) {
        guard let command = commands.first else { return self.answer(.whole(nil, self.replies)) }
        func goOn(after reply: FilesReply) {
            if case .refused = reply { return self.refuse(reply) }
            self.replies.append(reply)
            self.commit(commands.dropFirst())
        }
        self.judging {
            switch try self.change!.step(command) {
            case .known(let reply): goOn(after: reply)
            case .submit(let step):
                self.mayHaveChanged = true
                self.submit(.write, (self.process.bug == .changesWithoutTicket ? command : step).encoded) { reply in
                    try self.change?.take(reply)
                    goOn(after: reply)
                }
            }
        }
    }

    private func refuse(_ reply: FilesReply) {
        self.answer(self.change?.mayHaveRunBefore == true ? .unjudged : .whole(nil, [reply]))
    }

    // MARK: Downloads

    private func download(_ key: [UInt8], resuming mark: DownloadMark?, at offset: UInt64) {
        self.submit(.read, FilesQuery.object(key: key, .all, limit: 0).encoded) { reply in
            guard case .object(let file, _, _, _) = reply else { return self.refuse(reply) }
            let found = DownloadMark(contents: file.tag.md5, version: nil, begunAt: 0)
            guard mark == nil || mark == found else { return self.refuse(.refused(.changed)) }
            self.answer(.head(mark == nil ? .download(found) : .resumed(offset: offset)))
            self.sendItems(of: file.tag, from: offset)
        }
    }

    private func sendItems(of tag: EntityTag, from offset: UInt64) {
        guard offset < SimulatedS3Request.downloadLength else { return }
        self.process.after(.milliseconds(3)) {
            self.answer(.item(tag, offset: offset))
            self.sendItems(of: tag, from: offset + 1)
        }
    }

    // MARK: The node

    private func submit(_ kind: RequestKind, _ bytes: [UInt8], _ take: @escaping (FilesReply) throws -> Void) {
        self.process.submit(kind, bytes) { reply in
            guard let reply else { return self.leaveToOthers() }
            self.judging { try take(reply) }
        }
    }

    private func judging(_ body: () throws -> Void) {
        do { try body() } catch {
            self.answer(error as? TicketedChange.Failure == .stale ? .whole(.stale, []) : .unjudged)
        }
    }

    private func leaveToOthers() { self.answer(.whole(.unavailable(mayHaveRun: self.mayHaveChanged), [])) }
}
