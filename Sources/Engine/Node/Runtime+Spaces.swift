import Catalog
import Formats
import NIOCore
import NodeCore
import Platform
import Replication

/// How this node's own servers reach the groups. Each question is a client of its own to the core, so that none waits for
/// another.
extension Runtime: SpaceGateway {
    func noteRefusal(in group: GroupID) {
        self.begin()
        self.core.desk.service.refused(in: group)
        self.scheduleTurn()
    }

    typealias Answer = (SpaceAnswer) -> Void

    func read(_ query: [UInt8], in group: GroupID, _ answer: @escaping Answer) {
        self.ask(.read, query, group, answer)
    }

    func write(_ command: [UInt8], to group: GroupID, _ answer: @escaping Answer) {
        self.ask(.write, command, group, answer)
    }

    private func ask(_ kind: RequestKind, _ bytes: [UInt8], _ group: GroupID, _ answer: @escaping Answer) {
        self.begin()
        self.scheduleTurn()
        self.lastQuestion += 1
        // Each request to a bucket has a sender, unless the node makes it for itself.
        let isUpkeep = self.core.table.isBucket(group) && Sender.current == nil
        let question = (isUpkeep ? ServiceWatch.upkeep : Self.firstQuestion) + self.lastQuestion
        Sender.current?.note(as: question)
        do {
            try bytes.withUnsafeBytes {
                _ = try self.core.submit(kind, command: $0, from: question, to: group, mayWait: true)
            }
            self.questions[question] = answer
        } catch let refusal as Refusal {
            answer(.refused(refusal))
        } catch {
            fatalError("the core refuses by \(error)")
        }
    }

    /// Clients' connections are numbered from 1 on.
    static var firstQuestion: ClientID { 1 << 63 }

    func answer(_ question: ClientID, _ bytes: UnsafeRawBufferPointer, _ outcome: Reply.Outcome) {
        guard outcome != .admitted, let answer = self.questions.removeValue(forKey: question) else { return }
        self.core.desk.closed(question)
        answer(SpaceAnswer(outcome, bytes))
    }
}

extension Runtime: SpaceDirectory {
    func group(of name: String, _ kind: SpaceKind) -> GroupID? {
        self.core.spaces.first { $0.name == name && $0.kind == kind }?.group.id
    }

    func catchUp(_ answer: @escaping (Bool) -> Void) {
        self.read([], in: .system) { reply in
            guard case .reply = reply else { return answer(false) }
            // Queued before the answer, so that a server that comes back to this loop finds the accounts of this read.
            self.loop.assumeIsolated().execute { if !self.services.isEmpty { self.followAccounts() } }
            answer(true)
        }
    }

    func isUp(_ node: NodeID) -> Bool { self.core.isUp(node) }

    func isDropped(_ group: GroupID) -> Bool { self.core.table.hasDropped(group) }

    func isProtected(_ group: GroupID) -> Bool { self.core.space(of: group)?.isProtected == true }

    func mayLoseWrites(_ group: GroupID) -> Bool { self.core.tails.mayLoseWrites(group) }

    func groups(of kind: SpaceKind) -> [(name: String, group: GroupID)] {
        self.core.spaces.lazy.filter { $0.kind == kind }.map { (name: $0.name, group: $0.group.id) }.sorted {
            $0.name < $1.name
        }
    }

    func names(of kind: SpaceKind) -> [String] {
        self.core.spaces.filter { $0.kind == kind }.map(\.name).sorted()
    }

    func create(_ name: String, _ kind: SpaceKind, _ answer: @escaping (Result<GroupID, SpaceRefusal>) -> Void) {
        self.create(self.wish(name, kind)) { outcome in
            answer(outcome.map(\.group.id))
        }
    }

    func drop(_ name: String, _ kind: SpaceKind, _ answer: @escaping (SpaceRefusal?) -> Void) {
        guard self.group(of: name, kind) != nil else {
            return answer(SpaceRefusal(.refused, "there is no space '\(name)'"))
        }
        self.dropOnceArchived(name) { outcome in
            if case .failure(let refusal) = outcome { answer(refusal) } else { answer(nil) }
        }
    }

    /// Answers once a read of the new space has succeeded here.
    ///
    /// - Parameter firstGroup: as `CatalogCommand.createOnce` has it.
    func create(
        _ wish: SpaceTable.Wish, firstGroup: UInt32? = nil, _ answer: @escaping (Result<Space, SpaceRefusal>) -> Void
    ) {
        guard self.serves(wish.kind) else {
            return answer(.failure(SpaceRefusal(.refused, "this version has no spaces of kind \(wish.kind) yet")))
        }
        // In a cluster's first moments. Made now, the space would be on every node for good, or ignore the zones.
        let isSettled = { !self.core.table.isVersionAboutToRise && !self.core.control.balancer.awaitsZones }
        self.when(isSettled, atMost: .seconds(2)) { _ in self.createNow(wish, firstGroup: firstGroup, answer) }
    }

    private func createNow(
        _ wish: SpaceTable.Wish, firstGroup: UInt32?, _ answer: @escaping (Result<Space, SpaceRefusal>) -> Void
    ) {
        var wish = wish
        do { try self.core.control.planner.place(&wish) } catch { return answer(.failure(error)) }
        self.change(firstGroup.map { .createOnce(wish, firstGroup: $0) } ?? .create(wish)) { outcome in
            guard case .success(let space) = outcome else { return answer(outcome) }
            self.awaitLeaders(of: self.core.table.parts(of: space)[...], until: Clock.now + .seconds(5)) { areLed in
                let late = SpaceRefusal(.notInTime, "the space '\(space.name)' was created, but has no leader yet")
                answer(areLed ? outcome : .failure(late))
            }
        }
    }

    private func awaitLeaders(of parts: ArraySlice<Space>, until end: Instant, _ answer: @escaping (Bool) -> Void) {
        guard let part = parts.first else { return answer(true) }
        // The turn that applied its creation has opened the group. Any reply of it shows that somebody leads, and that a majority
        // says so.
        self.read([], in: part.group.id) { reply in
            if case .reply = reply { return self.awaitLeaders(of: parts.dropFirst(), until: end, answer) }
            // A database cannot be read without a copy, but its leader announces itself.
            guard part.rules.hasLocalSessions, part.placement != nil else { return answer(false) }
            self.when({ self.core.table.status(of: part).leader != nil }, atMost: end - Clock.now, answer)
        }
    }

    /// With 0 copies: nobody has said how many.
    func wish(_ name: String, _ kind: SpaceKind) -> SpaceTable.Wish {
        var wish = SpaceTable.Wish(name: name, kind: kind, members: self.core.nodes)
        wish.copies = 0
        return wish
    }

    func change(_ command: CatalogCommand, _ answer: @escaping (Result<Space, SpaceRefusal>) -> Void) {
        self.write(command.encoded(), to: .system) { reply in
            switch reply {
            case .reply(let bytes):
                do throws(CatalogRefusal) { answer(.success(try CatalogCommand.space(in: bytes))) } catch {
                    answer(.failure(SpaceRefusal(.refused, error.description)))
                }
            case .refused(let refusal):
                answer(.failure(SpaceRefusal(.notInTime, "the node refused the request (\(refusal)): try again")))
            case .notDone:
                answer(
                    .failure(SpaceRefusal(.notInTime, "nothing was changed: no majority of the nodes could be reached"))
                )
            case .unknown:
                answer(
                    .failure(
                        SpaceRefusal(.notInTime, "timed out with an unknown outcome: check `kintsugi space list`")))
            }
        }
    }
}

extension Runtime {
    /// What a group is called: its space's name.
    func name(of group: GroupID) -> String {
        self.core.space(of: group)?.name ?? "\(group)"
    }
}
