import AdminAPI
import Locking
import NIOCore
import Node
import NodeCore
import PostgresFailover
import Replication

extension RunningPostgres: SupervisingService {
    private static let maxSpaces = 32
    private static let needsUpgrade =
        "that needs protocol version 8: upgrade and start all nodes (`kintsugi node list`)"
    private static let upgrading = AdminError.refused("an upgrade of the space is under way: try again after it")

    func refusal(toCreate name: String, _ settings: SpaceSettings) -> String? {
        if ["postgres", "template0", "template1"].contains(name) { return "PostgreSQL reserves the name '\(name)'" }
        // A restore needs one more until its swap.
        if self.spaces.count >= Self.maxSpaces + (settings.replaces == nil ? 0 : 1) {
            return "a cluster has at most \(Self.maxSpaces) spaces of kind postgres"
        }
        if settings.needsPostgresRoles, !self.host.supports(.postgresRoles) { return Self.needsUpgrade }
        if settings.updatedExtensions != nil || settings.droppedExtensions != nil {
            return "a new space has no extensions to update or drop"
        }
        if let origin = settings.origin {
            guard self.host.hasAgreed(on: .installs) else { return "an origin needs protocol version 10" }
            guard settings.replaces != nil, origin.utf8.count <= Specification.maxOriginBytes else {
                return "only a restore gives a space an origin, of at most \(Specification.maxOriginBytes) bytes"
            }
        }
        do { _ = try Specification(settings, nodes: self.host.voters.count) } catch { return error.message }
        return nil
    }

    func configure(_ group: GroupID, _ settings: SpaceSettings, isNew: Bool, _ done: @escaping (AdminError?) -> Void) {
        self.followCatalog()
        guard let space = self.spaces[group], !space.shared.value.isConfiguring else {
            return done(.timedOut("another change of the space is under way: try again"))
        }
        self.refresh(space)
        guard space.record.upgradeUnderWay == nil else { return done(Self.upgrading) }
        if settings.needsPostgresRoles, !self.host.supports(.postgresRoles) { return done(.refused(Self.needsUpgrade)) }
        if settings.isForced != true, let shortage = settings.copies.flatMap({ self.shortage(of: space, copies: $0) }) {
            return done(.refused("\(shortage): add a node first, or pass --force"))
        }
        space.shared.quietly { $0.isConfiguring = true }
        let done = NIOLoopBound(done, eventLoop: self.node.context.loop)
        let change = SpaceChange(space: space, settings: settings, nodes: self.host.voters.count)
        self.node.startThread("pg-change") {
            let error = change.run(isNew: isNew)
            space.shared.quietly { $0.isConfiguring = false }
            space.node.onCoreLoop { _ in done.value(error) }
        }
    }

    private func shortage(of space: PostgresSpace, copies: Int) -> String? {
        let shared = space.shared.value
        guard var specification = shared.record.specification, copies > specification.copies else { return nil }
        specification.copies = copies
        var budgets = self.host.budgets
        let holders = shared.record.placement(of: specification, in: shared.view.surroundings)
        return shared.record.charge(holders, to: &budgets)
    }

    func settings(of group: GroupID) -> SpaceSettings { self.spaces[group]?.record.settings ?? SpaceSettings() }

    func transfer(_ group: GroupID, to node: Int?) -> Result<AdminResponse, AdminError> {
        let name = self.host.name(of: group)
        guard self.spaces[group]?.record.upgradeUnderWay == nil else { return .failure(Self.upgrading) }
        guard let space = self.spaces[group], case let shared = space.shared.value, case let record = shared.record,
            record.phase == .serving
        else {
            return .failure(AdminError(.noQuorum, "'\(name)' has no primary"))
        }
        if node != record.primary {
            guard let successor = record.successors(in: shared.view.surroundings).first(where: { $0 == node ?? $0 })
            else {
                return .failure(.refused("'\(name)' has no current standby\(node.map { " on node \($0)" } ?? "")"))
            }
            if let backlog = record.replayBacklog(of: successor) {
                return .failure(.refused("node \(successor) has yet to replay \(backlog >> 20) MiB: try again later"))
            }
            guard PlannedHandover(space: space, record: record, successor: successor, isNamed: node != nil).begin()
            else {
                return .failure(.refused("another transfer of '\(name)' is under way"))
            }
        }
        return .success(.transfer(TransferOutcome(group: name, from: record.primary, to: node)))
    }

    func copy(of group: GroupID) -> SpaceCopy {
        let record = self.spaces[group]?.record ?? FailoverRecord()
        let end = record.fenced[self.node.me]
        return SpaceCopy(
            leads: record.hasPrimary && record.primary == self.node.me, term: UInt64(clamping: end?.timeline ?? 0),
            index: end?.lsn ?? 0, whole: end != nil)
    }

    func refusal(toRecover group: GroupID, compared: [Int]) -> String? {
        guard let shared = self.spaces[group]?.shared.value else { return nil }
        let running = compared + shared.view.surroundings.available
        return running.first { shared.record.mayHaveMore($0, than: self.node.me) }.map {
            "node \($0) is running, and its copy may be newer: try again when it has replayed its WAL"
        }
    }

    func recover(_ group: GroupID, _ completion: @escaping AdminCompletion) {
        let command = FailoverCommand.recover(term: self.spaces[group]?.record.term ?? 0, node: self.node.me)
        self.host.gateway.write(FailoverMachine.encode(command), to: group) { answer in
            guard case .reply(let reply) = answer else {
                return completion(.failure(.timedOut("no leader accepted the request: try again")))
            }
            guard reply == [1] else {
                return completion(.failure(.refused("the space has a primary, or this node has no copy")))
            }
            completion(.success(.spaceRecovered(SpaceRecovery(aside: []))))
        }
    }

    func rebuild(_ group: GroupID, on node: Int, _ done: @escaping (AdminError?) -> Void) {
        guard self.host.hasAgreed(on: .postgresRoles) else { return done(.refused(Self.needsUpgrade)) }
        self.request(.rebuild(node: node), in: group, refusal: "nothing is rebuilt", done) {
            $0.objection(toRebuilding: node, available: $1)
        }
    }

    func upgrade(_ group: GroupID, to version: Int, isDryRun: Bool, _ done: @escaping (AdminError?) -> Void) {
        guard self.host.hasAgreed(on: .postgresUpgrades) else {
            return done(.refused("that needs protocol version 9: upgrade and start all nodes (`kintsugi node list`)"))
        }
        let command = FailoverCommand.upgrade(
            number: self.spaces[group]?.record.nextUpgrade ?? 0, command: .begin(version: version, isDryRun: isDryRun))
        self.request(command, in: group, refusal: "the space is not upgraded", done) {
            $0.objection(toUpgradingTo: version, available: $1)
        }
    }

    private func request(
        _ command: FailoverCommand, in group: GroupID, refusal: String, _ done: @escaping (AdminError?) -> Void,
        unless objection: @escaping (FailoverRecord, _ available: [Int]) -> String?
    ) {
        guard let space = self.spaces[group] else { return done(.timedOut("the space is not open yet: try again")) }
        self.refresh(space)
        let shared = space.shared.value
        if let reason = objection(shared.record, shared.view.surroundings.available) {
            return done(.refused("\(refusal): \(reason)"))
        }
        self.host.gateway.write(FailoverMachine.encode(command), to: group) { answer in
            self.refresh(space)
            if case .reply([0]) = answer {
                let reason = objection(space.record, space.record.holders) ?? "the space has changed meanwhile"
                return done(.refused("\(refusal): \(reason)"))
            }
            guard case .reply([1]) = answer else {
                return done(.timedOut("the request was not confirmed: check `kintsugi space list`, and try again"))
            }
            done(nil)
        }
    }

    func amend(_ info: inout SpaceInfo, of group: GroupID) {
        guard let shared = self.spaces[group]?.shared.value, let specification = shared.record.specification else {
            return (info.leader, info.survives, info.settled) = (nil, 0, false)
        }
        let (record, available) = (shared.record, shared.view.surroundings.available)
        let serving = record.holders.filter { record.isInService($0) && available.contains($0) }
        info.asked = SpaceInfo.Desired(
            strategy: StrategyName(specification.strategy.name), copies: specification.copies)
        info.strategy = StrategyName(record.strategy.name)
        info.copies = record.holders.count
        info.min_copies = specification.needed(of: record.holders.count)
        info.nodes = Set(record.holders + record.quorum.members).sorted()
        info.wanted = record.holders
        info.leader = record.isServing(with: available) ? record.primary : nil
        info.bytes = record.nodes[record.primary]?.bytes ?? 0
        info.disk_bytes = info.bytes
        let writing = serving.count { record.condition(of: $0).room != .scarce && !record.condition(of: $0).isHung }
        info.survives = max(0, min(info.survives, writing - info.min_copies))
        if record.isStalled || record.isStoppedForUpgrade { info.survives = 0 }
        info.settled = record.quorum.members == record.holders
        let unsettled = Set(record.holders).symmetricDifference(record.quorum.members).sorted()
        info.awaits = unsettled.contains(where: available.contains) ? [] : unsettled

        func state(of node: Int) -> PostgresCopyState {
            if !available.contains(node) { return .down }
            if record.nodes[node]?.isDamaged == true { return .damaged }
            if record.isStoppedForUpgrade { return .recovering }
            return node == info.leader
                ? .primary : record.isInService(node) && node != record.primary ? .standby : .recovering
        }
        var postgres = PostgresInfo()
        postgres.version = record.upgradeUnderWay?.from ?? specification.version
        postgres.upgrade = record.upgrade
        postgres.timeline = record.term
        postgres.extensions = specification.extensions
        postgres.settings = specification.settings
        postgres.locale = specification.locale
        postgres.allows_roles = specification.rolesRule == true
        postgres.logical_decoding = specification.decodes == true
        postgres.lost_slots = record.nodes[record.primary]?.lostSlots
        postgres.rebuilding = record.holders.first { $0 == record.rebuilding }
        postgres.wal_bytes_lost = record.losses.reduce(0) { $0 &+ ($1.lostBytes ?? 0) }
        postgres.copies = info.nodes.map { node in
            var copy = PostgresInfo.Copy(node: node, state: state(of: node), problem: record.problem(of: node))
            if serving.contains(node) { copy.slots = record.nodes[node]?.slots }
            guard record.hasPrimary, let lag = record.nodes[record.primary]?.lags?[node] else { return copy }
            copy.flush_lag_bytes = lag.flush
            copy.replay_lag_bytes = lag.replay
            return copy
        }
        info.postgres = postgres
    }

    func amend(_ plan: inout NodeChangePlan, without node: Int, successor: Int?) -> String? {
        for space in self.spaces.values.sorted(by: { $0.name < $1.name }) {
            let shared = space.shared.value
            let (record, surroundings) = (shared.record, shared.view.surroundings)
            guard let specification = record.specification, record.keeps(node) else { continue }
            let version = specification.version
            let present = record.quorum.members.filter(surroundings.available.contains)
            guard present.contains(record.primary) || present.count >= record.quorum.witnesses else {
                return
                    "'\(space.name)' cannot move, as too few of its copies are available: start their nodes, or see `kintsugi space recover` and `drop`"
            }
            let others = (surroundings.eligible + [successor ?? node]).filter { !record.keeps($0) }
            if others.contains(where: { record.nodes[$0]?.versions.contains(version) ?? true }) {
                plan.copyBytes += record.nodes[record.primary]?.bytes ?? 0
            } else if let other = others.last, !plan.isUnderWay {
                plan.warning =
                    plan.warning ?? "'\(space.name)' would lose a copy, as node \(other) lacks PostgreSQL \(version)"
            }
            guard !plan.isUnderWay else { continue }
            var later = surroundings
            later.eligible =
                surroundings.eligible.filter { $0 != node && $0 != successor } + [successor].compactMap { $0 }
            let holders = record.placement(of: specification, in: later)
            let shortage = record.charge(holders, to: &plan.budgets)
            plan.warning = plan.warning ?? shortage
            if let least = specification.minCopies, holders.count < least, plan.warning == nil {
                plan.warning = "'\(space.name)' would have \(holders.count) copies, and its min-copies is \(least)"
            }
        }
        return nil
    }

    func amend(_ status: inout ScrubStatus, startsPass: Bool) {
        for space in self.spaces.values {
            if startsPass { space.shared.change { $0.scrubs.asked += 1 } }
            let shared = space.shared.value
            // A pass that was asked for has not ended before these copies are verified.
            if shared.scrubs.asked > shared.scrubs.done || shared.verdict == .damaged {
                status.state = .running
                status.last_pass = nil
            }
            status.damaged? += shared.damage.found
            status.repaired? += shared.damage.repaired
            status.open? += shared.damage.found - shared.damage.repaired
        }
    }
}

extension FailoverRecord {
    /// Counts a clone for each of these nodes that has no copy. Returns a clause about the first that lacks the room.
    fileprivate func charge(_ holders: [Int], to budgets: inout [NodeID: NodeBudget]) -> String? {
        let clone = Footprint(disk: self.nodes[self.primary]?.bytes ?? 0)
        let newcomers = holders.filter { !self.keeps($0) }.map { NodeID(UInt32(clamping: $0)) }
        for node in newcomers { budgets[node]?.add(clone) }
        return newcomers.compactMap { budgets[$0]?.diskShortage }.first
    }

    fileprivate func problem(of node: Int) -> String? {
        let condition = self.condition(of: node)
        if let problem = self.nodes[node]?.problem { return problem }
        if condition.isHung {
            return "it hangs: PostgreSQL takes no login or flushes no WAL, or the disk does not answer"
        }
        if self.fenced[node] != nil, case let awaited = self.awaitedForCommits, !awaited.isEmpty,
            self.fenced.count >= self.quorum.witnesses
        {
            let nodes = awaited.map(String.init).joined(separator: " or ")
            return "its WAL lacks acknowledged commits: start node \(nodes), or see `kintsugi space recover`"
        }
        if self.phase == .fencing, let report = self.nodes[node], report.abstainsIn == self.term, report.bytes == 0,
            self.lastService != nil
        {
            return "its data is missing, and there is no primary to copy it from"
        }
        guard condition.room == .scarce else {
            return self.replayBacklog(of: node).map { "its replay is \($0 >> 20) MiB behind, which delays a failover" }
        }
        let refusal = node == self.primary ? ", so statements that add data are refused" : ""
        return "its disk is almost full\(refusal): drop or truncate a table, or make room"
    }
}
