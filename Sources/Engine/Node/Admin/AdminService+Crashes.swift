import AdminAPI
import Catalog
import Formats
import NodeCore
import Replication

extension AdminService {
    /// The commands that replicas have halted before. Nil if there are none.
    var haltedCommands: [HaltedCommand]? {
        let commands = self.core.containment?.openCases.map(self.describe) ?? []
        return commands.isEmpty ? nil : commands
    }

    /// Nil if there are none.
    var bans: [BanInfo]? {
        let bans = self.banningCrashes.map(Self.describe)
        return bans.isEmpty ? nil : bans
    }

    private var banningCrashes: [(crash: CrashLedger.Crash, incident: UInt64)] {
        self.core.containment?.banningCrashes(at: Clock.wall) ?? []
    }

    private func describe(_ subject: CrashLedger.Case) -> HaltedCommand {
        let lacking = subject.nodesLackingMemory.map(\.number).sorted()
        return HaltedCommand(
            space: self.node.name(of: subject.command.group), index: subject.command.index,
            nodes: subject.halted.map(\.node.number).sorted(),
            needs_operator: self.core.containment?.needsOperator(subject) == true,
            lacking_memory: lacking.isEmpty ? nil : lacking)
    }

    private static func describe(_ crash: CrashLedger.Crash, incident: UInt64) -> BanInfo {
        let now = Clock.wall
        let left = max(crash.endOfBan, now).nanoseconds - now.nanoseconds
        return BanInfo(incident: incident, node: crash.banningNode?.number, seconds_left: Int(left / .seconds(1)))
    }

    /// The commands that replicas of a space or of its shards have halted before. Never empty.
    private func openCases(in name: String) throws(AdminError) -> [CrashLedger.Case] {
        guard let space = self.core.spaces.first(where: { $0.name == name }) else {
            throw .refused("there is no space '\(name)'")
        }
        let shards = self.core.spaces.filter { $0.name == name || $0.parent == space.group.id }.map(\.group.id)
        let cases = self.core.containment?.openCases.filter { shards.contains($0.command.group) } ?? []
        guard !cases.isEmpty else {
            throw .refused("'\(name)' has not halted before a command: `kintsugi status` names the spaces that have")
        }
        return cases
    }

    /// Permits the skip of the command that a space has halted before, although a client may have seen its effect.
    func skip(in name: String, _ completion: @escaping AdminCompletion) {
        let cases: [CrashLedger.Case]
        do { cases = try self.openCases(in: name) } catch { return completion(.failure(error)) }
        let mayGetPast = AdminError.refused(
            "a running replica of '\(name)' has not halted, and may get past the command: try again later")
        guard let subject = cases.first(where: { $0.maySkip || self.describe($0).needs_operator }) else {
            return completion(.failure(mayGetPast))
        }
        let halted = self.describe(subject)
        guard !subject.maySkip else { return completion(.success(.halted(halted))) }
        let me = self.node.identity.node
        let change = LegacyRecord.GroupChange(
            group: subject.command.group, from: me, to: me, term: subject.command.point.entry.term)
        let loss = "the command of entry \(halted.index) in \(halted.space), which may have been acknowledged"
        self.recordAcceptedLoss(change, of: loss, completion) {
            self.commit(.halt(subject.command, .lossAccepted), completion) {
                // The last halted replica may have begun to try again meanwhile.
                let isPermitted = self.core.containment?.maySkip(subject.command) == true
                return isPermitted ? .success(.halted(halted)) : .failure(mayGetPast)
            }
        }
    }

    /// Has the running replicas that have halted try their command again, one after another.
    func retry(in name: String, _ completion: @escaping AdminCompletion) {
        guard self.core.hasAgreed(on: .memoryCrashes) else { return completion(.failure(Self.needsUpgrade)) }
        let cases: [CrashLedger.Case]
        do { cases = try self.openCases(in: name) } catch { return completion(.failure(error)) }
        func running(_ subject: CrashLedger.Case) -> [NodeID] {
            self.core.containment?.runningNodes(haltedIn: subject) ?? []
        }
        guard let subject = cases.first(where: { !running($0).isEmpty }) else {
            return completion(.failure(.refused("the nodes on which '\(name)' has halted are down: start them")))
        }
        guard !subject.maySkip else {
            return completion(.failure(.refused("the replicas of '\(name)' are already skipping the command")))
        }
        let halted = self.describe(subject)
        self.commit(.halt(subject.command, .retry(running(subject))), completion) { .success(.halted(halted)) }
    }

    func liftBans(of incident: UInt64, _ completion: @escaping AdminCompletion) {
        guard self.core.hasAgreed(on: .memoryCrashes) else { return completion(.failure(Self.needsUpgrade)) }
        let bans = self.banningCrashes.filter { $0.incident == incident }
        guard !bans.isEmpty else {
            let reason = "no request is refused because of incident \(incident): `kintsugi status` names those that are"
            return completion(.failure(.refused(reason)))
        }
        let lifted = LiftedBans(lifted: bans.map(Self.describe))
        self.commit(.liftBans(on: bans.compactMap(\.crash.request)), completion) { .success(.liftedBans(lifted)) }
    }

    private static let needsUpgrade = AdminError.refused(
        "this needs release 0.10.0 on all nodes (`kintsugi node list`)")

    /// - Parameter outcome: is asked once this node's catalog has applied the command.
    private func commit(
        _ command: CatalogCommand, _ completion: @escaping AdminCompletion,
        outcome: @escaping () -> Result<AdminResponse, AdminError>
    ) {
        self.node.write(command.encoded(), to: .system) { answer in
            guard case .reply = answer else {
                return completion(.failure(.timedOut("no leader accepted the request: try again")))
            }
            completion(outcome())
        }
    }
}
