import Accounts
import Catalog
import NodeCore
import Replication

/// The workload `access`: operators change a user's right and rotate the cluster's key through any node, while each node
/// runs the real `AccessFollower`.
final class AccessLoad {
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
    static let leaseLength = Nanoseconds.milliseconds(800)
    static let clients: Range<ClientID> = 1 << 40..<1 << 41
    static let user = "ada"
    static let keyBytes = 32
    static let firstKeys = KeyRing(key: [UInt8](repeating: 0, count: keyBytes))
    static let event = AuditEvent(time: 0, node: 0, user: "", address: "", action: "", outcome: .done)

    var random: Random
    var processes: [Int: Process] = [:]
    /// By machine. A disk that is replaced gets the current key from its operator, so these survive it.
    var savedKeys: [Int: KeyRing] = [:]
    var lastClient = AccessLoad.clients.lowerBound
    /// Each right is named by the generation of the table that its change replaced. Those before this one are revoked.
    var oldestRight: UInt64 = 0
    /// Changes of users that have returned.
    var revocations = 0
    /// A process has begun, a step was taken or a change has returned, since the last check.
    var isCheckDue = false
    /// At most one node at a time is held up with its lease.
    var ambushEnd: Nanoseconds = 0

    init(seed: UInt64) { self.random = Random(seed: seed ^ 0x6163_6365_7373) }

    var newestKeys: KeyRing { self.savedKeys.values.max { $0.version < $1.version } ?? Self.firstKeys }
    var rotations: Int { Int(self.newestKeys.version / 3) }
}

extension World {
    func beginAccess() {
        guard let load = self.access else { return }
        for node in self.present { load.savedKeys[node.index] = AccessLoad.firstKeys }
        self.after(.milliseconds(200)) { try $0.operatorActs(load) }
    }

    /// Of a running node.
    func accessProcess(of node: SimulatedNode) -> AccessLoad.Process {
        let load = self.access!
        if let process = load.processes[node.index], process.life == node.life { return process }
        // A node that joins is given the current keys.
        let keys = load.savedKeys[node.index] ?? load.newestKeys
        let process = AccessLoad.Process(node, keys: keys)
        load.savedKeys[node.index] = keys
        load.processes[node.index] = process
        load.isCheckDue = true
        return process
    }

    /// Its closures refer to it, and to the world.
    func endAccess(at node: SimulatedNode) {
        guard let process = self.access?.processes.removeValue(forKey: node.index) else { return }
        process.waiters = Waiters()
        process.questions = [:]
        process.interrupted = []
    }

    // MARK: Operators

    private func operatorActs(_ load: AccessLoad) throws {
        guard self.phase == .faults else { return }
        self.after(.milliseconds(20) + load.random.below(.milliseconds(200))) { try $0.operatorActs(load) }
        let node = self.anyNode(&load.random)
        guard self.takesOperators(node) else { return }
        switch load.random.below(4) {
        case 0: self.rotateKey(through: node)
        case 1: try self.checkPlans(of: node, &load.random)
        default: self.changeUser(through: node)
        }
    }

    private func takesOperators(_ node: SimulatedNode) -> Bool {
        node.isRunning && !node.isPaused && !node.isStopping && self.accessProcess(of: node).hasServed
            && node.core!.agreedVersion == node.version
    }

    /// As `AdminService.changeAccounts`. Every change takes the user's last right away.
    private func changeUser(through node: SimulatedNode) {
        let load = self.access!
        let process = self.accessProcess(of: node)
        self.readCatalog(at: node) { records in
            guard let generation = records?.table.generation else { return }
            var account = Account(name: AccessLoad.user, salt: [])
            account.grant(.write, in: "\(generation)")
            let isRemoved = load.random.chance(1, in: 8)
            let change = isRemoved ? AccountChange(removed: [account.name]) : AccountChange(stored: [account])
            self.change(accounts: .change(change, basedOn: generation, AccessLoad.event), at: node) { isDone in
                guard isDone else { return }
                let revocation = Revocation(replacing: generation, under: process.follower.lease)
                let isConfirmed = { revocation.isConfirmed(in: node.core!.accounts, by: node.core!.register) }
                process.waiters.add(isConfirmed, until: node.instant(at: self.now) + revocation.patience) { _ in
                    load.oldestRight = max(load.oldestRight, generation)
                    load.revocations += 1
                    load.isCheckDue = true
                }
            }
        }
    }

    /// As `AdminService.rotateKey`.
    private func rotateKey(through node: SimulatedNode) {
        let load = self.access!
        let process = self.accessProcess(of: node)
        self.readCatalog(at: node) { records in
            guard let records, let core = node.core, core.register.nodes.allSatisfy({ core.isUp($0.node) }) else {
                return
            }
            let command = AccountRecords.Command.rotateKey(
                old: process.follower.keys.currentKey(by: records.keys),
                new: Secret.bytes(AccessLoad.keyBytes, using: &load.random),
                masterKey: S3Key(id: "master", secret: "secret"), AccessLoad.event)
            self.change(accounts: command, at: node) { _ in }
        }
    }

    // MARK: The shell

    /// At each tick, as `Runtime.followAccounts`.
    func followAccounts(at node: SimulatedNode) {
        guard let load = self.access, let core = node.core else { return }
        let process = self.accessProcess(of: node)
        while let resume = process.interrupted.popLast() { resume() }
        guard process.hasServed else { return }
        for step in process.follower.steps(core.accounts, core.register, now: node.instant(at: self.now)) {
            load.isCheckDue = true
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
    func endAccessTurn(at node: SimulatedNode) throws {
        guard let load = self.access else { return }
        let process = self.accessProcess(of: node)
        if !process.hasServed { process.hasServed = node.core!.reporter.mayServe }
        if !process.waiters.isEmpty {
            for resume in process.waiters.takeDue(now: node.instant(at: self.now)) { resume() }
        }
        if load.isCheckDue { try self.checkAccess() }
        load.isCheckDue = false
    }

    private func renewLease(of process: AccessLoad.Process, at node: SimulatedNode) {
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
    private func save(_ ring: KeyRing, of process: AccessLoad.Process, at node: SimulatedNode) {
        let load = self.access!
        let work = 1 + load.random.below(load.random.chance(1, in: 3) ? .milliseconds(300) : .milliseconds(5))
        process.savingUntil = max(process.savingUntil, self.now) + work
        let latency = process.savingUntil - self.now
        let isHasty = self.options.bug == .confirmsUnsavedKeys
        if isHasty { process.follower.keysSaved(isDurable: true, now: node.instant(at: self.now)) }
        self.considerCrash(of: node, within: latency + latency / 4)
        self.after(latency) { world in
            guard node.life == process.life else { return }
            let isDurable = node.disk.condition == .well
            if isDurable { load.savedKeys[node.index] = ring }
            if !isHasty { process.follower.keysSaved(isDurable: isDurable, now: node.instant(at: world.now)) }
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
        let load = self.access!
        load.lastClient += 1
        self.begin(node)
        self.scheduleTurn(node)
        let admission = command.withUnsafeBytes {
            try? node.core!.submit(kind, command: $0, from: load.lastClient, to: .system, mayWait: true)
        }
        guard admission != nil else { return answer(nil) }
        self.accessProcess(of: node).questions[load.lastClient] = answer
    }

    /// - Returns: whether the reply was for this load.
    func takeForAccess(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) -> Bool {
        guard AccessLoad.clients.contains(reply.client) else { return false }
        node.core!.desk.closed(reply.client)
        let answer = self.accessProcess(of: node).questions.removeValue(forKey: reply.client)
        answer?(reply.outcome == .answered ? Array(bytes) : nil)
        return true
    }

    // MARK: Faults between the steps

    /// Now and then, if the run's faults include these kinds: the node is paused with a read's answer in hand, it is cut off,
    /// and the user is changed through another node.
    private func holdsUpLease(of node: SimulatedNode) -> Bool {
        let load = self.access!
        guard self.phase == .faults, self.schedule.model[.pause] > 0, self.schedule.model[.partialPartition] > 0,
            self.now >= load.ambushEnd, load.random.chance(1, in: 6)
        else { return false }
        let length = 2 * AccessLoad.leaseLength
        load.ambushEnd = self.now + length
        self.counts.ambushes += 1
        self.pause(node, for: load.random.below(length))
        let others = self.present.filter { $0 !== node }
        for other in others {
            self.cut(node, other, for: length)
            self.cut(other, node, for: length)
        }
        self.after(0) { world in
            if let other = others.first(where: world.takesOperators) { world.changeUser(through: other) }
        }
        return true
    }

    /// Now and then, if the run's faults include crashes: before a save ends, or just after it.
    private func considerCrash(of node: SimulatedNode, within length: Nanoseconds) {
        let load = self.access!
        guard self.phase == .faults, self.schedule.model[.processCrash] > 0, load.random.chance(1, in: 5) else {
            return
        }
        self.counts.ambushes += 1
        self.after(load.random.below(length), .kill(node.index, life: node.life))
    }
}
