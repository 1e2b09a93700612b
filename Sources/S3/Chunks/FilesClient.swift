package import Files
package import NIOCore
import Platform
package import Replication

/// A space of files, or a snapshot of it.
package struct FilesSpace: Sendable {
    package var name: String
    package var group: GroupID
    /// 0 for the living tree.
    package var snapshot: UInt64 = 0
}

/// Why a question to a space has no answer.
package enum FilesFailure: Error {
    /// By the space's state.
    case refused(FilesReply.Refusal)
    /// By the node: nothing was taken.
    case declined(Refusal)
    /// Nothing was written: no majority could be reached in time.
    case notDone
    /// It may or may not take effect.
    case unknown
    case unreadable
}

/// The core loop as tasks see it. Answers come by the servers' own loop: it goes on with the task, and with it may begin a
/// thread, which on the core loop would share the core loop's descriptors.
package struct FilesClient: Sendable {
    private let loop: any EventLoop
    package let serverLoop: any EventLoop
    private let node: NIOLoopBound<(gateway: any SpaceGateway, spaces: any SpaceDirectory)>

    /// To be called on the core loop.
    package init(
        _ gateway: any SpaceGateway, _ spaces: any SpaceDirectory, loop: any EventLoop, serverLoop: any EventLoop
    ) {
        self.loop = loop
        self.serverLoop = serverLoop
        self.node = NIOLoopBound((gateway, spaces), eventLoop: loop)
    }

    package func onCore<Answer: Sendable>(
        _ body:
            @escaping @Sendable (
                (gateway: any SpaceGateway, spaces: any SpaceDirectory), @escaping (Answer) -> Void
            ) -> Void
    ) async throws -> Answer {
        let promise = self.serverLoop.makePromise(of: Answer.self)
        let node = self.node
        self.loop.execute { body(node.value) { promise.succeed($0) } }
        return try await promise.futureResult.get()
    }

    /// Sorted by name.
    package func spaces() async throws -> [FilesSpace] {
        try await self.onCore { node, answer in
            answer(node.spaces.groups(of: .files).map { FilesSpace(name: $0.name, group: $0.group) })
        }
    }

    /// The same, with all that anybody had made before this call. The published accounts are then as current.
    package func currentSpaces() async throws -> [FilesSpace] {
        let knows: Bool = try await self.onCore { node, answer in node.spaces.catchUp(answer) }
        guard knows else { throw FilesFailure.notDone }
        return try await self.spaces()
    }

    func view() async throws -> ContentsView {
        try await self.onCore { node, answer in answer(node.spaces.contentsView) }
    }

    /// Looks at this node's applied states, which may be behind.
    func inspect<Answer: Sendable>(
        _ groups: [GroupID], _ body: @escaping @Sendable (FilesMachine) -> Answer?
    ) async throws -> [GroupID: Answer] {
        try await self.onCore { node, answer in
            var answers: [GroupID: Answer] = [:]
            for group in groups {
                answers[group] = (node.spaces.appliedState(of: group) as? FilesMachine).flatMap(body)
            }
            answer(answers)
        }
    }

    /// Whether all nodes have agreed on at least this protocol version.
    package func hasAgreed(on feature: Feature) async throws -> Bool {
        if try await self.view().agreedVersion >= feature.version { return true }
        _ = try await self.currentSpaces()
        return try await self.view().agreedVersion >= feature.version
    }

    /// Reports the progress of a space, and returns the current view.
    func exchange(_ progress: ContentsProgress, of group: GroupID) async throws -> ContentsView {
        try await self.onCore { node, answer in
            node.spaces.contentsChanged(progress, of: group)
            answer(node.spaces.contentsView)
        }
    }

    /// Runs a rebuild's fetch in its turn on the link from that node. Nil if it fails.
    func inTurn<Found>(bytes: Int, from peer: NodeID, for group: GroupID, _ fetch: () async throws -> Found) async
        -> Found?
    {
        let (tickets, turn) = AsyncStream.makeStream(of: UInt64.self)
        let end: @Sendable (UInt64, Bool) -> Void = { ticket, isTimed in
            self.loop.execute { self.node.value.spaces.endFetch(ticket, from: peer, isTimed: isTimed) }
        }
        self.loop.execute {
            self.node.value.spaces.awaitFetch(of: bytes, from: peer, for: group, atMost: .seconds(3600)) { ticket in
                self.serverLoop.execute { if case .terminated = turn.yield(ticket) { end(ticket, false) } }
            }
        }
        guard let ticket = await tickets.first(where: { _ in true }) else { return nil }
        let found = try? await fetch()
        end(ticket, found != nil)
        return found
    }

    func probedChunkPort(of peer: NodeID, isOpen: Bool) async throws {
        try await self.onCore { node, answer in answer(node.spaces.probedChunkPort(of: peer, isOpen: isOpen)) }
    }

    func isDropped(_ group: GroupID) async throws -> Bool {
        try await self.onCore { node, answer in answer(node.spaces.isDropped(group)) }
    }

    /// Includes every change that was acknowledged before this call.
    package func isProtected(_ group: GroupID) async throws -> Bool {
        _ = try await self.currentSpaces()
        return try await self.onCore { node, answer in answer(node.spaces.isProtected(group)) }
    }

    /// Makes a space, or drops it.
    package func change(
        _ change: @escaping @Sendable (any SpaceDirectory, @escaping (SpaceRefusal?) -> Void) -> Void
    ) async throws {
        let refusal: SpaceRefusal? = try await self.onCore { change($0.spaces, $1) }
        if let refusal { throw refusal }
    }

    package func ask(_ query: FilesQuery, in group: GroupID) async throws -> FilesReply {
        let bytes = query.encoded
        try RequestWatch(in: group).check(bytes)
        return try await self.submit { $0.read(bytes, in: group, $1) }
    }

    /// After this node has applied a change. Nil if the question needs a read.
    package func answerAfterChange(_ question: FeedQuestion, in group: GroupID) async throws -> FeedAnswer? {
        try await self.inspect([group]) { $0.answerAfterChange(question) }[group]
    }

    /// For commands without a `demand`. The others go through `ChunkStore.send`.
    package func send(_ command: FilesCommand, to group: GroupID) async throws -> FilesReply {
        let bytes = command.encoded
        try RequestWatch(in: group).check(bytes)
        return try await self.submit { $0.write(bytes, to: group, $1) }
    }

    private func submit(_ call: @escaping @Sendable (any SpaceGateway, @escaping (SpaceAnswer) -> Void) -> Void)
        async throws -> FilesReply
    {
        let sender = Sender.current
        let answer: SpaceAnswer = try await self.onCore { node, answer in
            Sender.acting(for: sender) { call(node.gateway, answer) }
        }
        return try Self.reply(in: answer)
    }

    static func reply(in answer: SpaceAnswer) throws -> FilesReply {
        switch answer {
        case .reply(let reply):
            guard let reply = try? FilesReply(reply) else { throw FilesFailure.unreadable }
            if case .refused(let refusal) = reply { throw FilesFailure.refused(refusal) }
            return reply
        case .refused(let refusal): throw FilesFailure.declined(refusal)
        case .notDone: throw FilesFailure.notDone
        case .unknown: throw FilesFailure.unknown
        }
    }
}
