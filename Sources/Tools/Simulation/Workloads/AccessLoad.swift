import Accounts
import Catalog
import NodeCore
import Replication

/// The workload `access`: operators change a user's right and rotate the cluster's key through any node, while each node
/// runs the real `AccessFollower`.
final class AccessLoad: WorldPart, SimulatedLoad {
    /// What `Runtime` holds for access control. It ends with its node's process.
    final class Process {
        let life: Int
        var follower: AccessFollower
        var hasServed = false
        /// What `Authenticator` would hold.
        var served: (table: AccountTable, leaseEnd: Instant)?
        /// What `PeerKeys` would hold.
        var keys: KeyRing
        /// When the last save of keys that was begun ends.
        var savingUntil: Nanoseconds = 0
        var waiters = Waiters()
        var questions: [ClientID: ([UInt8]?) -> Void] = [:]
        /// What the shell was about to do when the process was paused.
        var interrupted: [() -> Void] = []
        /// For a planted bug: the last read's answer, which the follower gets when it asks for the next one.
        var keptAnswer: AccountTable?

        init(_ node: SimulatedNode, keys: KeyRing) {
            self.life = node.life
            self.keys = keys
            self.follower = AccessFollower(node: node.member.node, keys: keys, leaseLength: AccessLoad.leaseLength)
        }
    }

    /// Shorter than many cuts and pauses.
    private static let leaseLength = Nanoseconds.milliseconds(800)
    private static let clients: Range<ClientID> = 1 << 40..<1 << 41
    private static let user = "ada"
    private static let keyBytes = 32
    private static let firstKeys = KeyRing(key: [UInt8](repeating: 0, count: keyBytes))
    private static let event = AuditEvent(time: 0, node: 0, user: "", address: "", action: "", outcome: .done)

    private var processes: [Int: Process] = [:]
    /// By machine. A disk that is replaced gets the current key from its operator, so these survive it.
    private var savedKeys: [Int: KeyRing] = [:]
    private var lastClient = AccessLoad.clients.lowerBound
    /// Each right is named by the generation of the table that its change replaced. Those before this one are revoked.
    private var oldestRight: UInt64 = 0
    /// Changes of users that have returned.
    private var revocations = 0
    /// A process has begun, a step was taken or a change has returned, since the last check.
    private var isCheckDue = false
    /// At most one node at a time is held up with its lease.
    private var ambushEnd: Nanoseconds = 0

    private var newestKeys: KeyRing { self.savedKeys.values.max { $0.version < $1.version } ?? Self.firstKeys }
    private var rotations: Int { Int(self.newestKeys.version / 3) }

    func begin() {
        for node in self.present { self.savedKeys[node.index] = Self.firstKeys }
        self.after(.milliseconds(200)) { try self.operatorActs() }
    }

    /// Of a running node.
    private func process(of node: SimulatedNode) -> Process {
        if let process = self.processes[node.index], process.life == node.life { return process }
        // A node that joins is given the current keys.
        let keys = self.savedKeys[node.index] ?? self.newestKeys
        let process = Process(node, keys: keys)
        self.savedKeys[node.index] = keys
        self.processes[node.index] = process
        self.isCheckDue = true
        return process
    }

    /// Its closures refer to it, and to the world.
    func processEnded(at node: SimulatedNode) {
        guard let process = self.processes.removeValue(forKey: node.index) else { return }
        process.waiters = Waiters()
        process.questions = [:]
        process.interrupted = []
    }

    // MARK: Operators

    private func operatorActs() throws {
        guard self.phase == .faults else { return }
        self.after(.milliseconds(20) + self.random.below(.milliseconds(200))) { try self.operatorActs() }
        let node = self.anyNode(&self.random)
        guard self.takesOperators(node) else { return }
        switch self.random.below(4) {
        case 0: self.rotateKey(through: node)
        case 1: try self.checkPlans(of: node, &self.random)
        default: self.changeUser(through: node)
        }
    }

    private func takesOperators(_ node: SimulatedNode) -> Bool {
        node.takesRequests && self.process(of: node).hasServed
            && node.core!.agreedVersion == node.version
    }

    /// As `AdminService.changeAccounts`. Every change takes the user's last right away.
    private func changeUser(through node: SimulatedNode) {
        let process = self.process(of: node)
        self.readCatalog(at: node) { records in
            guard let generation = records?.table.generation else { return }
            var account = Account(name: Self.user, salt: [])
            account.grant(.write, in: "\(generation)")
            let isRemoved = self.random.chance(1, in: 8)
            let change = isRemoved ? AccountChange(removed: [account.name]) : AccountChange(stored: [account])
            self.change(accounts: .change(change, basedOn: generation, Self.event), at: node) { isDone in
                guard isDone else { return }
                let revocation = Revocation(replacing: generation, under: process.follower.lease)
                let isConfirmed = { revocation.isConfirmed(in: node.core!.accounts, by: node.core!.register) }
                process.waiters.add(isConfirmed, until: node.instant(at: self.now) + revocation.patience) { _ in
                    self.oldestRight = max(self.oldestRight, generation)
                    self.revocations += 1
                    self.isCheckDue = true
                }
            }
        }
    }

    /// As `AdminService.rotateKey`.
    private func rotateKey(through node: SimulatedNode) {
        let process = self.process(of: node)
        self.readCatalog(at: node) { records in
            guard let records, let core = node.core, core.register.nodes.allSatisfy({ core.isUp($0.node) }) else {
                return
            }
            let command = AccountRecords.Command.rotateKey(
                old: process.follower.keys.currentKey(by: records.keys),
                new: Secret.bytes(Self.keyBytes, using: &self.random),
                masterKey: S3Key(id: "master", secret: "secret"), Self.event)
            self.change(accounts: command, at: node) { _ in }
        }
    }

    // MARK: The shell

    /// At each tick, as `Runtime.followAccounts`.
    func followAccounts(at node: SimulatedNode) {
        guard let core = node.core else { return }
        let process = self.process(of: node)
        while let resume = process.interrupted.popLast() { resume() }
        guard process.hasServed else { return }
        for step in process.follower.steps(core.accounts, core.register, now: node.instant(at: self.now)) {
            self.isCheckDue = true
            switch step {
            case .publish(let table, let leaseEnd): process.served = (table, leaseEnd)
            case .reviewLogins: break
            case .readCatalog: self.renewLease(of: process, at: node)
            case .useKeys(let ring): process.keys = ring
            case .saveKeys(let ring): self.save(ring, of: process, at: node)
            case .confirm(let confirmation):
                self.change(accounts: .confirm(confirmation), at: node) { _ in process.follower.confirmationEnded() }
            }
        }
    }

    /// At the end of each turn.
    func endTurn(at node: SimulatedNode) throws {
        let process = self.process(of: node)
        if !process.hasServed { process.hasServed = node.core!.health.mayServe }
        if !process.waiters.isEmpty {
            for resume in process.waiters.takeDue(now: node.instant(at: self.now)) { resume() }
        }
        if self.isCheckDue { try self.checkAccess() }
        self.isCheckDue = false
    }

    private func renewLease(of process: Process, at node: SimulatedNode) {
        if let table = process.keptAnswer.take() { return process.follower.catalogRead(table) }
        self.readCatalog(at: node) { records in
            let takeAnswer = {
                let isKept = self.options.bug == .leasesFromTheAnswer
                if isKept { process.keptAnswer = records?.table }
                process.follower.catalogRead(isKept ? nil : records?.table)
            }
            if records != nil, self.holdsUpLease(of: node) {
                process.interrupted.append(takeAnswer)
            } else {
                takeAnswer()
            }
        }
    }

    /// The thread of snapshots does it, which may be busy for a while.
    private func save(_ ring: KeyRing, of process: Process, at node: SimulatedNode) {
        let work = 1 + self.random.below(self.random.chance(1, in: 3) ? .milliseconds(300) : .milliseconds(5))
        process.savingUntil = max(process.savingUntil, self.now) + work
        let latency = process.savingUntil - self.now
        let isHasty = self.options.bug == .confirmsUnsavedKeys
        if isHasty { process.follower.keysSaved(isDurable: true, now: node.instant(at: self.now)) }
        self.considerCrash(of: node, within: latency + latency / 4)
        self.after(latency) {
            guard node.life == process.life else { return }
            let isDurable = node.disk.condition == .well
            if isDurable { self.savedKeys[node.index] = ring }
            if !isHasty { process.follower.keysSaved(isDurable: isDurable, now: node.instant(at: self.now)) }
        }
    }

    /// Answers nil if no majority confirms the read in time.
    private func readCatalog(at node: SimulatedNode, _ answer: @escaping (AccountRecords?) -> Void) {
        self.askCatalog(.read, [], at: node) { answer($0 == nil ? nil : node.core!.accounts) }
    }

    private func change(accounts: AccountRecords.Command, at node: SimulatedNode, _ isDone: @escaping (Bool) -> Void) {
        self.askCatalog(.write, CatalogCommand.accounts(accounts).encoded(), at: node) { reply in
            isDone(reply.map { CatalogCommand.refusal(in: $0) == nil } ?? false)
        }
    }

    private func askCatalog(
        _ kind: RequestKind, _ command: [UInt8], at node: SimulatedNode, _ answer: @escaping ([UInt8]?) -> Void
    ) {
        self.lastClient += 1
        self.begin(node)
        self.scheduleTurn(node)
        let admission = command.withUnsafeBytes {
            try? node.core!.submit(kind, command: $0, from: self.lastClient, to: .system, mayWait: true)
        }
        guard admission != nil else { return answer(nil) }
        self.process(of: node).questions[self.lastClient] = answer
    }

    /// - Returns: whether the reply was for this load.
    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) -> Bool {
        guard Self.clients.contains(reply.client) else { return false }
        node.core!.desk.closed(reply.client)
        let answer = self.process(of: node).questions.removeValue(forKey: reply.client)
        answer?(reply.outcome == .answered ? Array(bytes) : nil)
        return true
    }

    // MARK: Faults between the steps

    /// Now and then, if the run's faults include these kinds: the node is paused with a read's answer in hand, it is cut off,
    /// and the user is changed through another node.
    private func holdsUpLease(of node: SimulatedNode) -> Bool {
        guard self.phase == .faults, self.schedule.model[.pause] > 0, self.schedule.model[.partialPartition] > 0,
            self.now >= self.ambushEnd, self.random.chance(1, in: 6)
        else { return false }
        let length = 2 * Self.leaseLength
        self.ambushEnd = self.now + length
        self.world.counts.ambushes += 1
        self.world.pause(node, for: self.random.below(length))
        let others = self.present.filter { $0 !== node }
        for other in others {
            self.world.cut(node, other, for: length)
            self.world.cut(other, node, for: length)
        }
        self.after(0) {
            if let other = others.first(where: self.takesOperators) { self.changeUser(through: other) }
        }
        return true
    }

    /// Now and then, if the run's faults include crashes: before a save ends, or just after it.
    private func considerCrash(of node: SimulatedNode, within length: Nanoseconds) {
        guard self.phase == .faults, self.schedule.model[.processCrash] > 0, self.random.chance(1, in: 5)
        else { return }
        self.world.counts.ambushes += 1
        self.after(self.random.below(length), .kill(node.index, life: node.life))
    }

    /// A removed node is not waited for, and no longer has a peer to serve with.
    private var runningMembers: [SimulatedNode] {
        let newest = self.nodes.compactMap(\.core?.register).max { $0.version < $1.version }
        return self.nodes.filter { $0.isRunning && newest?[$0.member.node] != nil }
    }

    /// Paused nodes count too: they could go on at this instant.
    private func checkAccess() throws {
        // Disks that go back take acknowledged changes with them, which the fault model allows.
        guard self.schedule.model[.rollback] == 0 else { return }
        let members = self.runningMembers.map { (node: $0, process: self.process(of: $0)) }
        for (node, process) in members {
            if let served = process.served, node.instant(at: self.now) < served.leaseEnd,
                let right = served.table[Self.user]?.grants.first?.space, UInt64(right)! < self.oldestRight
            {
                throw Violation(
                    .revocationsHold, "node \(node.number) accepts right \(right) after change \(self.oldestRight)")
            }
            if let other = members.first(where: { !process.keys.accepted.contains($0.process.keys.key) }) {
                throw Violation(
                    .nodesShareAKey,
                    "node \(node.number), at step \(process.keys.version), refuses the key of node "
                        + "\(other.node.number), at step \(other.process.keys.version)")
            }
        }
    }

    var lack: String? { self.isSettled ? nil : "confirmed users and keys" }

    /// No rotation is under way, and every node serves the catalog's users and has confirmed them.
    private var isSettled: Bool {
        guard self.schedule.model[.rollback] == 0 else { return true }
        return self.present.allSatisfy { node in
            guard let records = node.core?.accounts, let served = self.process(of: node).served else { return false }
            let confirmation = records.confirmation(of: node.member.node)
            return !records.keys.isRotating && confirmation.keyVersion == records.keys.version
                && served.table == records.table && confirmation.generation == records.table.generation
                && (records.table.accounts.isEmpty || node.instant(at: self.now) < served.leaseEnd)
        }
    }

    /// Asks for what an operator's commands ask before they change anything, in whatever state the node is.
    private func checkPlans(of node: SimulatedNode, _ draw: inout Random) throws {
        let core = node.core!
        self.begin(node)
        self.scheduleTurn(node)
        let subject = self.anyNode(&draw).member.node
        let successor = self.anyNode(&draw).member.node
        var changes: [NodeRegister.Change] = [.remove(subject), .drain(subject, true)]
        if successor != subject { changes.append(.replace(subject, by: successor)) }
        for change in changes {
            guard let plan = try? core.control.planner.plan(change) else { continue }
            let remainingUp = core.register.nodes.count { $0.node != subject && core.isUp($0.node) }
            guard 2 * remainingUp > plan.nodes, 2 * plan.after < plan.nodes else {
                throw Violation(.plansAreSound, "node \(node.number) allows \(change) with \(remainingUp) up: \(plan)")
            }
        }

        var wish = SpaceTable.Wish(name: "planned", kind: .cache, members: core.nodes)
        wish.strategy = self.options.strategy
        wish.copies = 1 + UInt8(draw.below(UInt64(core.nodes.count) + 1))
        guard (try? core.control.planner.place(&wish)) != nil else { return }
        let copies = Int(wish.copies)
        // A drained node that is cut off sees no voter up.
        let hasChoice = wish.isPlaced && core.nodes.contains { core.isUp($0.node) }
        let prefersUp = !hasChoice || wish.members.count == copies || wish.members.allSatisfy { core.isUp($0.node) }
        let hasAllWriters = core.nodes.allSatisfy {
            !core.disks.takesWrites($0.node, for: .contents) || wish.members.contains($0)
        }
        guard Set(wish.members).intersection(core.nodes).count >= copies, prefersUp, hasAllWriters else {
            throw Violation(.plansAreSound, "node \(node.number) places \(copies) copies on \(wish.members)")
        }
    }

    func add(to report: inout SimulationReport) {
        report.revocations = self.revocations
        report.keyRotations = self.rotations
    }
}
