package import AdminAPI
import Catalog
import NodeCore
import Replication

extension AdminService {
    func handle(_ request: SpaceRequest, _ completion: @escaping AdminCompletion) {
        func reply(_ outcome: Result<Space, SpaceRefusal>) {
            completion(outcome.map { self.list([$0]) }.mapError { AdminError($0) })
        }
        func setLimits(_ settings: SpaceSettings, after outcome: Result<Space, SpaceRefusal>) {
            guard case .success(let space) = outcome else { return reply(outcome) }
            self.setSpread(settings, of: space) { outcome in
                guard case .success = outcome else { return reply(outcome) }
                self.setDiskQuota(settings, of: space) { outcome in
                    guard case .success(let space) = outcome else { return reply(outcome) }
                    self.setReads(settings, of: space) { outcome in
                        guard case .success(let space) = outcome else { return reply(outcome) }
                        self.setLimits(settings, of: space, reply)
                    }
                }
            }
        }
        if case .create(_, let kind?, let settings) = request, SpaceKind(name: kind.text)?.rules.holdsKeys != true,
            settings.shards != nil
        {
            return completion(.failure(.refused("only caches have shards")))
        }
        if case .create(_, _, let settings) = request, let name = settings.replaces {
            guard self.maySwap else { return completion(.failure(Self.needsSwapVersion)) }
            guard SpaceTable.isName(name, of: .standard) else { return completion(.failure(SpaceRequest.usage)) }
        }
        if self.handleSupervised(request, completion) { return }
        switch request {
        case .list: self.list(named: nil, completion)
        case .find(let name): self.list(named: name, completion)
        case .drop(let name): self.node.dropOnceArchived(name, reply)
        case .forceDrop(let name): self.node.change(.drop(name: name), reply)
        case .swap(let staged):
            guard staged.count <= SpaceTable.maxSpaces, staged.allSatisfy({ SpaceTable.isName($0, of: .standard) })
            else {
                return completion(.failure(SpaceRequest.usage))
            }
            self.withSwapVersion(completion) { self.node.swapOnceArchived(staged, reply) }
        case .convert(let staged, let keptName):
            guard [staged, keptName].allSatisfy({ SpaceTable.isName($0, of: .standard) }) else {
                return completion(.failure(SpaceRequest.usage))
            }
            self.withAgreedAccounts(completion) { _ in
                guard self.core.hasAgreed(on: .conversions) else {
                    return completion(.failure(.refused("a conversion needs all nodes to be upgraded")))
                }
                self.node.convertOnceArchived(staged, keptAs: keptName, reply)
            }
        case .protect(let name, let isOn):
            guard name.utf8.count <= UInt8.max else { return completion(.failure(SpaceRequest.usage)) }
            self.withSwapVersion(completion) { self.node.change(.protect(name: name, isOn: isOn), reply) }
        case .copy(let name): completion(self.copy(of: name))
        case .skip(let name): self.skip(in: name, completion)
        case .retry(let name): self.retry(in: name, completion)
        case .upgrade(let name, _, _): completion(.failure(.refused("'\(name)' is no space of kind postgres")))
        case .rebuild(let name, _):
            completion(
                .failure(
                    .refused("'\(name)' is no space of kind postgres. Other kinds repair their copies by themselves")))
        case .recover(let name, let compared):
            self.recover(name, compared: compared.compactMap { UInt32(exactly: $0).map { NodeID($0) } }, completion)
        case .alter(let name, let settings):
            guard var change = SpaceTable.Change(name, settings) else {
                return completion(.failure(SpaceRequest.usage))
            }
            guard settings.shards == nil else {
                return completion(
                    .failure(
                        .refused(
                            "the number of shards is fixed: change it with `space export` and `space import --shards`"))
                )
            }
            let kind = self.core.spaces.first { $0.name == name }?.kind ?? .standard
            let chunkCopies = self.spreads(settings, kind) ? change.copies.take() : nil
            if let refusal = self.core.control.planner.refusal(of: change) ?? self.refusal(
                ofLimits: settings, for: kind)
                ?? self.refusal(ofSpread: settings, for: kind) ?? self.refusal(ofReads: settings)
            {
                return completion(.failure(.refused(refusal)))
            }
            change.reads = self.readMode(in: settings)
            if settings.isForced != true,
                let shortage = self.core.control.planner.lackOfRoom(for: change, chunkCopies: chunkCopies)
            {
                return completion(.failure(.refused("\(shortage): add a node first, or pass --force")))
            }
            if let shard = self.leaderlessShard(of: name, setting: settings) {
                return completion(.failure(.timedOut("the shard '\(shard.name)' has no leader: nothing was changed")))
            }
            self.alter(change, until: Clock.monotonic + Self.patienceForCopies) { setLimits(settings, after: $0) }
        case .create(let name, let kind, let settings):
            guard let chosen = SpaceTable.Change(name, settings),
                let kind = SpaceKind(name: kind?.text ?? "\(SpaceKind.standard)")
            else { return completion(.failure(SpaceRequest.usage)) }
            var wish = self.node.wish(name, kind)
            wish.strategy = chosen.strategy ?? wish.strategy
            if let refusal = self.refusal(ofLimits: settings, for: kind) ?? self.refusal(ofSpread: settings, for: kind)
                ?? self.refusal(ofReads: settings, under: wish.strategy)
            {
                return completion(.failure(.refused(refusal)))
            }
            if !self.spreads(settings, kind) { wish.copies = chosen.copies ?? wish.copies }
            wish.minCopies = chosen.minCopies ?? wish.minCopies
            wish.maxLag = chosen.maxLag ?? wish.maxLag
            wish.number = settings.number.map { UInt32(clamping: $0) }
            wish.shards = settings.shards.map { UInt16(clamping: $0) }
            wish.replaces = settings.replaces
            func create() { self.node.create(wish) { setLimits(settings, after: $0) } }
            if wish.number == nil, settings.maxDisk == nil, settings.reads == nil, !self.spreads(settings, kind) {
                create()
            } else {
                self.withAgreedAccounts(completion) { _ in create() }
            }
        }
    }

    private static let patienceForCopies = Nanoseconds.seconds(5)

    /// Under load a copy falls behind for a moment now and then. A change of strategy waits for it.
    private func alter(
        _ change: SpaceTable.Change, until deadline: Instant, _ answer: @escaping (Result<Space, SpaceRefusal>) -> Void
    ) {
        self.node.change(self.core.control.planner.command(for: change)) { outcome in
            let now = Clock.monotonic
            guard case .failure(let refusal) = outcome, CatalogRefusal(refusal.description).mayPass,
                now < deadline
            else { return answer(outcome) }
            self.node.when({ self.core.control.planner.areCopiesInSync(of: change.name) }, atMost: deadline - now) {
                isMet in
                if isMet { self.alter(change, until: deadline, answer) } else { answer(outcome) }
            }
        }
    }

    private var maySwap: Bool { self.core.hasAgreed(on: .spaceSwaps) }

    private static let needsSwapVersion = AdminError.refused(
        "protecting and swapping spaces need all nodes to be upgraded: see `kintsugi node list`")

    private func withSwapVersion(_ completion: @escaping AdminCompletion, _ body: @escaping () -> Void) {
        self.withAgreedAccounts(completion) { _ in
            if self.maySwap { body() } else { completion(.failure(Self.needsSwapVersion)) }
        }
    }

    /// Includes every change that any node has acknowledged. Without a majority, a node that has served lists what it knows.
    private func list(named name: String?, _ completion: @escaping AdminCompletion) {
        func answer(isCurrent: Bool) {
            guard isCurrent || self.node.hasServed else {
                return completion(.failure(.timedOut("the node is starting, and has no catalog yet")))
            }
            var infos = self.infos(self.core.spaces.filter { name == nil || $0.name == name })
            if name != nil, !infos.isEmpty {
                infos[0].availability = AvailabilitySource(self.core).infos(of: name).first
            }
            completion(.success(.spaces(SpaceList(spaces: infos))))
        }
        if self.core.reachesMajority { self.node.catchUp(answer) } else { answer(isCurrent: false) }
    }

    func list(_ spaces: [Space]) -> AdminResponse { .spaces(SpaceList(spaces: self.infos(spaces))) }

    /// By this node's copy of the catalog, which may be behind.
    package var knownSpaces: [SpaceInfo] { self.infos(self.core.spaces) }

    private func infos(_ spaces: [Space]) -> [SpaceInfo] {
        let zones = self.core.table.zones
        return spaces.filter { !$0.isHidden }.map { space in
            let shards = space.shard == nil ? [] : self.core.table.parts(of: space)
            var info = SpaceInfo(shards: shards.map { self.info($0, zones: zones) }) ?? self.info(space, zones: zones)
            if let behind = ShardDefinitions(of: space.group.id, at: self.node)?.behind, !behind.isEmpty {
                info.shards_behind = behind
            }
            return info
        }
    }

    private func info(_ space: Space, zones: [(name: String, nodes: [NodeID])]) -> SpaceInfo {
        let status = self.core.table.status(of: space)
        let nodes = space.placement?.wanted ?? self.core.nodes.map(\.node)
        let record = self.core.table.copies(of: space.group.id)
        let copies = space.placement?.wanted.count ?? record?.wanted ?? nodes.count
        let needed = record?.needed ?? space.needed(of: copies)
        let spread = self.spread(of: space)
        func isPresent(_ node: NodeID, for use: DiskRoom.Use = .log) -> Bool {
            self.core.disks.takesWrites(node, for: use) && !self.core.table.isRefilling(node)
        }
        // Spread chunks and supervised copies are on other nodes than the group's, and are counted apart.
        let use = spread == nil && !space.rules.isSupervised ? space.rules.diskUse : .log
        // A copy that is still being made does not count. The one that it replaces does, until then.
        let voters = space.placement?.members.voters
        let current = self.core.bulk.currentCopies(of: space)
        let counting = (voters?.count == nodes.count ? voters!.map(\.node) : nodes).filter { node in
            isPresent(node, for: use) && !self.core.table.isRefilling(node, among: status.members)
                && current.contains(node)
        }
        // Without the cluster's majority no user can log in, and no node is ready, wherever the replicas are.
        func marginOfCluster(without lost: [NodeID]) -> Int {
            self.core.nodes.count { isPresent($0.node) && !lost.contains($0.node) } - self.core.nodes.count / 2 - 1
        }
        /// How many more nodes it can lose after these; negative if it stops.
        func margin(without lost: [NodeID]) -> Int {
            let left = min(copies, counting.count { !lost.contains($0) })
            let ofChunks = spread?.margin { isPresent($0, for: .contents) && !lost.contains($0) } ?? .max
            return min(left - needed, ofChunks, marginOfCluster(without: lost))
        }
        let unsettled = space.placement?.unsettled ?? []
        let awaited = unsettled.contains(where: self.core.isUp) ? [] : unsettled
        let holders = space.placement?.holders ?? nodes
        let asked = SpaceInfo.Desired(
            strategy: StrategyName(space.strategy.name), copies: space.placement == nil ? copies : Int(space.copies))
        var info = SpaceInfo(
            name: space.name, kind: KindName("\(space.kind)"), number: space.number.map { Int($0) },
            strategy: StrategyName(status.strategy.name), copies: copies, min_copies: needed,
            nodes: holders.map(\.number),
            wanted: nodes.map(\.number), leader: status.leader?.number,
            keys: space.rules.holdsKeys ? status.size?.keys : nil, bytes: status.size?.bytes ?? 0,
            survives: max(0, margin(without: [])), settled: space.placement?.isSettled ?? true,
            awaits: awaited.map(\.number),
            asked: asked)
        let cache = space.rules.holdsKeys ? self.core.memory.memoryUse(of: space.group.id) : nil
        info.maxmemory = cache?.quota ?? space.quota
        info.maxmemory_policy = cache?.policy.rawValue
        if info.maxmemory != nil { info.maxmemory_used = self.core.memory.quotaUsed(by: space.group.id) }
        info.disk_bytes = self.core.diskBytes(of: space.group.id)
        info.max_disk = space.diskQuota
        info.reads = space.reads.mode.name
        info.slots = space.shard.map { [$0.slots.lowerBound, $0.slots.upperBound - 1] }
        if space.isProtected { info.protected = true }
        if space.isRetired { info.retired = true }
        if space.isStaged { info.replaces = space.lastingName }
        if space.rules.isSupervised { self.node.supervisor?.amend(&info, of: space.group.id) }
        if let spread { self.amend(&info, by: spread) }
        let critical = zones.filter { zone in
            margin(without: zone.nodes) < 0 || info.lacksServers(without: zone.nodes.map(\.number))
        }
        if !zones.isEmpty { info.critical_zones = critical.map(\.name) }
        return info
    }

    private func copy(of name: String) -> Result<AdminResponse, AdminError> {
        guard let space = self.core.spaces.first(where: { $0.name == name }),
            let copy = self.core.control.recoverer.copy(of: space.group.id)
        else { return .failure(.refused("there is no space '\(name)'")) }
        return .success(
            .spaceCopy(SpaceCopy(leads: copy.leads, term: copy.term, index: copy.index, whole: copy.isWhole)))
    }

    private func recover(_ name: String, compared: [NodeID], _ completion: @escaping AdminCompletion) {
        guard let space = self.core.spaces.first(where: { $0.name == name }) else {
            return completion(.failure(.refused("there is no space '\(name)'")))
        }
        let recovery: Recovery
        do throws(CatalogRefusal) {
            recovery = try self.core.control.recoverer.recovery(of: space, compared: compared)
        } catch {
            return completion(.failure(.refused(error.description)))
        }
        self.recordAcceptedLoss(self.core.control.recoverer.change(by: recovery), completion) {
            self.carryOut(recovery, completion)
        }
    }

    private func carryOut(_ recovery: Recovery, _ completion: @escaping AdminCompletion) {
        self.node.write(CatalogCommand.recover(recovery).encoded(), to: .system) { outcome in
            guard case .reply(let bytes) = outcome else {
                return completion(.failure(.timedOut("no leader accepted the request: try again")))
            }
            if let refusal = CatalogCommand.refusal(in: bytes) {
                return completion(.failure(.refused(refusal.description)))
            }
            let away = recovery.lost.map(\.node).filter { !self.core.isUp($0) }.map(\.number)
            var outcome = SpaceRecovery(aside: recovery.keepsDisks ? [] : away, deleted: [])
            // A copy is deleted only if it has a successor.
            if recovery.keepsDisks, recovery.end.index > 0 {
                outcome.deleted = away
            } else if recovery.keepsDisks {
                outcome.copy_aside = away
            }
            completion(.success(.spaceRecovered(outcome)))
        }
    }
}

extension SpaceInfo {
    /// Stock PostgreSQL runs on fewer nodes than the group that supervises it.
    fileprivate func lacksServers(without lost: [Int]) -> Bool {
        guard let postgres else { return false }
        let serving = postgres.copies.count {
            [.primary, .standby].contains($0.state) && $0.problem == nil && !lost.contains($0.node)
        }
        return serving < self.min_copies
    }
}

extension SpaceTable.Change {
    /// Returns nil if a setting is out of range.
    fileprivate init?(_ name: String, _ settings: SpaceSettings) {
        let counts = [settings.copies, settings.minCopies].compactMap { $0 }
        let strategy = settings.strategy.flatMap { Strategy(name: $0.text) }
        guard counts.allSatisfy({ (1...255).contains($0) }), settings.strategy == nil || strategy != nil,
            (settings.maxLag?.milliseconds ?? 0) < 1 << 40
        else { return nil }
        self.init(name: name)
        self.strategy = strategy
        self.copies = settings.copies.map { UInt8($0) }
        self.minCopies = settings.minCopies.map { UInt8($0) }
        self.maxLag = settings.maxLag.map {
            MaxLag(writes: $0.writes, bytes: $0.bytes, time: .milliseconds($0.milliseconds))
        }
    }
}
