import Catalog
import Formats
import NIOCore
import NodeCore
import Replication

/// How this node's own servers reach the groups. Each question is a client of its own to the core, so that none waits for
/// another.
extension Runtime: SpaceGateway {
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
        let question = Self.firstQuestion + self.lastQuestion
        do {
            try bytes.withUnsafeBytes { try self.core.submit(kind, command: $0, from: question, to: group) }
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
        guard let answer = self.questions.removeValue(forKey: question) else { return }
        self.core.closed(question)
        answer(SpaceAnswer(outcome, bytes))
    }
}

extension Runtime: SpaceDirectory {
    func group(of name: String, _ kind: SpaceKind) -> GroupID? {
        self.core.spaces.first { $0.name == name && $0.kind == kind }?.group.id
    }

    func catchUp(_ answer: @escaping (Bool) -> Void) {
        self.read([], in: .system) { reply in
            if case .reply = reply { answer(true) } else { answer(false) }
        }
    }

    var members: (members: [MemberID], version: UInt64) { self.core.agreedNodes }

    func isUp(_ node: NodeID) -> Bool { self.core.isUp(node) }

    func isDropped(_ group: GroupID) -> Bool { self.core.hasDropped(group) }

    func mayLoseWrites(_ group: GroupID) -> Bool { self.core.mayLoseWrites(group) }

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
        self.change(.drop(name: name)) { outcome in
            if case .failure(let refusal) = outcome { answer(refusal) } else { answer(nil) }
        }
    }

    /// Answers once a read of the new space has succeeded here.
    func create(
        _ wish: SpaceTable.Wish, since: NIODeadline = .now(), _ answer: @escaping (Result<Space, SpaceRefusal>) -> Void
    ) {
        guard self.serves(wish.kind) else {
            return answer(.failure(SpaceRefusal(.refused, "this version has no spaces of kind \(wish.kind) yet")))
        }
        // In a cluster's first moments. Made now, the space would be on every node for good.
        if self.core.isVersionAboutToRise, .now() - since < .seconds(2) {
            self.loop.assumeIsolated().scheduleTask(in: .milliseconds(10)) { self.create(wish, since: since, answer) }
            return
        }
        var wish = wish
        do { try self.place(&wish) } catch { return answer(.failure(error)) }
        self.change(.create(wish)) { outcome in
            guard case .success(let space) = outcome else { return answer(outcome) }
            // The turn that applied its creation has opened the group. Any reply of it shows that somebody leads, and that
            // a majority says so.
            self.read([], in: space.group.id) { reply in
                switch reply {
                case .reply: answer(outcome)
                case .refused, .notDone, .unknown:
                    answer(
                        .failure(
                            SpaceRefusal(.notInTime, "the space '\(space.name)' is made, and nobody serves it yet")))
                }
            }
        }
    }

    /// With 0 copies: nobody has said how many.
    private func wish(_ name: String, _ kind: SpaceKind) -> SpaceTable.Wish {
        var wish = SpaceTable.Wish(name: name, kind: kind, members: self.core.nodes)
        wish.copies = 0
        return wish
    }

    /// Says how many copies a new space has, and which nodes may keep them.
    private func place(_ wish: inout SpaceTable.Wish) throws(SpaceRefusal) {
        let nodes = wish.members.count
        if let refusal = self.refusal(ofCopies: wish.copies == 0 ? nodes : Int(wish.copies), under: wish.strategy) {
            throw SpaceRefusal(.refused, refusal)
        }
        wish.isPlaced = wish.kind == .cache && self.core.mayPlaceSpaces
        if wish.copies == 0 { wish.copies = wish.isPlaced ? max(3, wish.minCopies) : UInt8(nodes) }
        guard wish.isPlaced || wish.copies == nodes else {
            throw SpaceRefusal(
                .refused,
                wish.kind == .cache
                    ? "until all nodes have been there with this program a space is on every node: see `kintsugi node list`"
                    : "databases and files are on every node so far: copies can only be \(nodes)")
        }
        guard wish.isPlaced else { return }
        // Those that are away only where there are no others.
        let up = wish.members.filter { self.core.isUp($0.node) }
        wish.members = up + wish.members.filter { !up.contains($0) }.prefix(max(0, Int(wish.copies) - up.count))
    }

    private func refusal(ofCopies copies: Int, under strategy: Strategy) -> String? {
        let nodes = self.core.nodes.count
        if copies > nodes { return "\(copies) copies need as many nodes, and there are \(nodes): add one first" }
        guard strategy.isAppointed, copies < 2 else { return nil }
        return
            "\(strategy.name) keeps each write on two nodes or more, and \(nodes == 1 ? "there is one" : "one copy is asked for")"
    }

    private func change(_ command: CatalogCommand, _ answer: @escaping (Result<Space, SpaceRefusal>) -> Void) {
        self.write(command.encoded(), to: .system) { reply in
            switch reply {
            case .reply(let bytes):
                do throws(CatalogRefusal) { answer(.success(try CatalogCommand.space(in: bytes))) } catch {
                    answer(.failure(SpaceRefusal(.refused, error.description)))
                }
            case .refused(let refusal):
                answer(.failure(SpaceRefusal(.notInTime, "the node does not take it now (\(refusal)): try again")))
            case .notDone:
                answer(
                    .failure(SpaceRefusal(.notInTime, "nothing was changed: no majority of the nodes could be reached"))
                )
            case .unknown:
                answer(
                    .failure(
                        SpaceRefusal(.notInTime, "its outcome did not arrive in time: `kintsugi space list` tells")))
            }
        }
    }
}

// MARK: KINTSUGI SPACE

extension Runtime {
    private static let usage =
        "ERR usage: KINTSUGI SPACE LIST | DROP name | COPY name | RECOVER name nodes | ALTER name [STRATEGY s] [COPIES n] [MIN-COPIES n] [MAX-LAG entries,bytes,milliseconds] | CREATE name [KIND k] [STRATEGY s] [COPIES n] [MIN-COPIES n] [MAX-LAG entries,bytes,milliseconds]"

    /// `words` without SPACE. Errors begin with `ERR` where the cluster refuses, with `TIMEOUT` where it is not done in time
    /// and may go on by itself.
    func administerSpaces(_ words: [String], from caller: @escaping AdminCompletion) {
        func reply(_ outcome: Result<[UInt8], SpaceRefusal>) { self.deliver(outcome, to: caller) }
        switch (words.first?.uppercased(), words.count) {
        case ("LIST", 1):
            // With all that any node has said to be done. Without a majority as far as this one knows, if it has ever known all.
            func list(isCurrent: Bool) {
                guard isCurrent || self.hasServed else {
                    return reply(.failure(SpaceRefusal(.notInTime, "the node is starting, and has no catalog yet")))
                }
                reply(.success(self.spacesJSON(self.core.spaces)))
            }
            if self.core.reachesMajority { self.catchUp(list) } else { list(isCurrent: false) }
        case ("DROP", 2):
            self.change(.drop(name: words[1])) { outcome in reply(outcome.map { self.spacesJSON([$0]) }) }
        case ("ALTER", 4...):
            guard let change = self.alteration(words.dropFirst()) else {
                return reply(.failure(SpaceRefusal(.refused, String(Self.usage.dropFirst(4)))))
            }
            if let refusal = self.refusal(of: change) { return reply(.failure(SpaceRefusal(.refused, refusal))) }
            self.change(.alter(change)) { outcome in reply(outcome.map { self.spacesJSON([$0]) }) }
        case ("COPY", 2): reply(self.copyJSON(words[1]))
        case ("RECOVER", 3):
            let compared = words[2].split(separator: ",").compactMap { UInt32($0).map { NodeID($0) } }
            self.recover(words[1], compared: compared, reply)
        case ("CREATE", 2...):
            guard let wish = self.wish(words.dropFirst()) else {
                return reply(.failure(SpaceRefusal(.refused, String(Self.usage.dropFirst(4)))))
            }
            self.create(wish) { outcome in reply(outcome.map { self.spacesJSON([$0]) }) }
        default:
            reply(.failure(SpaceRefusal(.refused, String(Self.usage.dropFirst(4)))))
        }
    }

    private func copyJSON(_ name: String) -> Result<[UInt8], SpaceRefusal> {
        guard let space = self.core.spaces.first(where: { $0.name == name }),
            let copy = self.core.copy(of: space.group.id)
        else { return .failure(SpaceRefusal(.refused, "there is no space '\(name)'")) }
        let json = """
            {"leads":\(copy.leads),"term":\(copy.term),"index":\(copy.index),"whole":\(copy.isWhole)}
            """
        return .success(Array(json.utf8))
    }

    /// Goes on with this node's copy, which who asks has compared with those of other nodes.
    private func recover(
        _ name: String, compared: [NodeID], _ reply: @escaping (Result<[UInt8], SpaceRefusal>) -> Void
    ) {
        guard let space = self.core.spaces.first(where: { $0.name == name }) else {
            return reply(.failure(SpaceRefusal(.refused, "there is no space '\(name)'")))
        }
        let recovery: Recovery
        do throws(CatalogRefusal) { recovery = try self.core.recovery(of: space, compared: compared) } catch {
            return reply(.failure(SpaceRefusal(.refused, error.description)))
        }
        self.write(CatalogCommand.recover(recovery).encoded(), to: .system) { outcome in
            guard case .reply(let bytes) = outcome else {
                return reply(.failure(SpaceRefusal(.notInTime, "nobody takes it now: try again")))
            }
            if let refusal = CatalogCommand.refusal(in: bytes) {
                return reply(.failure(SpaceRefusal(.refused, refusal.description)))
            }
            let away = recovery.lost.map(\.node).filter { !self.core.isUp($0) }
            let (aside, deleted) = recovery.keepsDisks ? ([], away) : (away, [])
            reply(.success(Array("{\"aside\":\(Self.json(aside)),\"deleted\":\(Self.json(deleted))}".utf8)))
        }
    }

    /// Why a change cannot begin now, as far as this node knows; who asks for the present strategy takes a wish back.
    private func refusal(of change: SpaceTable.Change) -> String? {
        guard let space = self.core.spaces.first(where: { $0.name == change.name }) else { return nil }
        if change.copies != nil, space.placement == nil {
            return
                "'\(space.name)' is on every node, and stays so: a cache's keys get into a new one by `space export` and `import`"
        }
        let isOther = change.strategy.map { $0 != self.core.status(of: space).strategy } ?? false
        let copies = change.copies.map(Int.init) ?? space.placement?.wanted.count ?? self.core.nodes.count
        if isOther || change.copies != nil,
            let refusal = self.refusal(ofCopies: copies, under: change.strategy ?? space.strategy)
        {
            return refusal
        }
        if change.copies != nil, self.core.status(of: space).leader == nil {
            return "nobody within reach leads '\(space.name)', so no copy can be made: see `kintsugi status`"
        }
        if let copies = change.copies, copies > space.copies {
            var spaces = self.core.spaces
            spaces[spaces.firstIndex(of: space)!].copies = copies
            if let overfilling = self.overfilling(by: self.core.moves(of: spaces, by: self.core.register)) {
                return "\(overfilling): add a node first"
            }
        }
        guard isOther else { return nil }
        return self.core.missingCopy(of: space.group.id).map {
            "node \($0) is away: the strategy of '\(space.name)' changes when all its copies are there"
        }
    }

    func deliver(_ outcome: Result<[UInt8], SpaceRefusal>, to caller: AdminCompletion) {
        caller(outcome.mapError { AdminError($0) })
    }

    /// `words` without FILES.
    func administerFiles(_ words: [String], from caller: @escaping AdminCompletion) {
        guard let service = self.service(for: .files) else {
            return caller(.failure(AdminError(.refused, "this node serves no files")))
        }
        service.administer(words) { self.deliver($0, to: caller) }
    }

    private func wish(_ words: ArraySlice<String>) -> SpaceTable.Wish? {
        var wish = self.wish(words.first!, .cache)
        var rest = words.dropFirst()
        while let option = rest.popFirst()?.uppercased() {
            guard let value = rest.popFirst() else { return nil }
            switch option {
            case "KIND":
                guard let kind = SpaceKind.allCases.first(where: { "\($0)" == value }) else { return nil }
                wish.kind = kind
            case "STRATEGY":
                guard let strategy = Strategy.allCases.first(where: { $0.name == value }) else { return nil }
                wish.strategy = strategy
            case "COPIES":
                guard let copies = UInt8(value), copies > 0 else { return nil }
                wish.copies = copies
            case "MIN-COPIES":
                guard let copies = UInt8(value), copies > 0 else { return nil }
                wish.minCopies = copies
            case "MAX-LAG":
                guard let maxLag = Self.maxLag(value) else { return nil }
                wish.maxLag = maxLag
            default: return nil
            }
        }
        return wish
    }

    private static func maxLag(_ text: String) -> MaxLag? {
        let parts = text.split(separator: ",").compactMap { UInt64($0) }
        guard parts.count == 3, parts[2] < 1 << 40 else { return nil }
        return MaxLag(writes: parts[0], bytes: parts[1], time: .milliseconds(parts[2]))
    }

    private func alteration(_ words: ArraySlice<String>) -> SpaceTable.Change? {
        var change = SpaceTable.Change(name: words.first!)
        var rest = words.dropFirst()
        while let option = rest.popFirst()?.uppercased() {
            guard let value = rest.popFirst() else { return nil }
            switch option {
            case "STRATEGY":
                guard let strategy = Strategy(name: value) else { return nil }
                change.strategy = strategy
            case "COPIES":
                guard let copies = UInt8(value), copies > 0 else { return nil }
                change.copies = copies
            case "MIN-COPIES":
                guard let copies = UInt8(value), copies > 0 else { return nil }
                change.minCopies = copies
            case "MAX-LAG":
                guard let maxLag = Self.maxLag(value) else { return nil }
                change.maxLag = maxLag
            default: return nil
            }
        }
        return change
    }

    private func spacesJSON(_ spaces: [Space]) -> [UInt8] {
        let rows = spaces.map { space in
            let status = self.core.status(of: space)
            let nodes = space.placement?.wanted ?? self.core.nodes.map(\.node)
            let record = self.core.copies(of: space.group.id)
            let copies = space.placement?.wanted.count ?? record?.wanted ?? nodes.count
            let needed = record?.needed ?? space.needed(of: copies)
            // A copy that is still being made is none to count on.
            let missing = nodes.count { node in
                !self.core.isUp(node)
                    || space.placement?.members.voters.contains { $0.node == node && !self.core.isAway($0) } == false
            }
            // A primary is confirmed by a majority of the cluster.
            let ofCluster = self.core.nodes.count { self.core.isUp($0.node) } - self.core.nodes.count / 2 - 1
            let survives = min(copies - needed - missing, status.strategy.isAppointed ? ofCluster : .max)
            let unsettled = space.placement?.unsettled ?? []
            return """
                {"name":"\(space.name)","kind":"\(space.kind)","number":\(space.number.map { "\($0)" } ?? "null"),\
                "strategy":"\(status.strategy.name)","copies":\(copies),"min_copies":\(needed),\
                "nodes":\(Self.json(space.placement?.holders ?? nodes)),"wanted":\(Self.json(nodes)),\
                "leader":\(status.leader.map { "\($0)" } ?? "null"),\
                "keys":\(space.kind == .cache ? status.size.map { "\($0.keys)" } ?? "null" : "null"),\
                "bytes":\(status.size?.bytes ?? 0),\
                "survives":\(max(0, survives)),"settled":\(space.placement?.isSettled ?? true),\
                "awaits":\(Self.json(unsettled.contains(where: self.core.isUp) ? [] : unsettled)),\
                "asked":{"strategy":"\(space.strategy.name)","copies":\(space.placement == nil ? copies : Int(space.copies))}}
                """
        }
        return Array("{\"spaces\":[\(rows.joined(separator: ","))]}".utf8)
    }

    private static func json(_ nodes: [NodeID]) -> String { "[\(nodes.map { "\($0)" }.joined(separator: ","))]" }

    /// What a group is called: its space's name.
    func name(of group: GroupID) -> String {
        self.core.spaces.first { $0.group.id == group }?.name ?? "\(group)"
    }
}
