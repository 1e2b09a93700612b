import Cache
import DequeModule
import Logging
import NIOCore
import NodeCore
import Platform
import RedisProxy
import Replication
import Sharding

/// What goes to the node, and waits there for its reply.
extension RedisConnection {
    /// Sends a command to the node, in canonical form.
    func submit(_ spec: CommandSpec, _ arguments: RedisArguments, purpose: Purpose = .command) {
        self.scratch.removeAll(keepingCapacity: true)
        self.encode(spec.id, arguments, database: self.state.database, into: &self.scratch)
        if self.state.noTouch, spec.kind == .read { CommandCoding.markAsNoTouch(&self.scratch) }
        #if PLANT_EARLY_REPLY
            if spec.id == .append {
                // The planted bug: a write is acknowledged before it is replicated.
                _ = self.server.backend?.submit(.write, self.scratch, from: 1 << 61, to: self.space, mayWait: false)
                return self.answer { $0.integer(1) }
            }
        #endif
        self.submit(spec.kind == .read ? .read : .write, self.scratch, purpose)
    }

    func submit(_ kind: RequestKind, _ command: [UInt8], _ purpose: Purpose, to space: GroupID? = nil) {
        guard self.server.backend != nil else { return self.answer { $0.error("ERR the node is stopping") } }
        self.isBlocked = purpose != .command
        self.owe(purpose, for: command)
        if self.state.tracking != nil, space == nil { self.track(command, purpose) }
        if self.intake.hasGivenUp, kind == .write {
            return self.refuse(Self.tooLate, command)
        }
        if self.refusesStill {
            return self.refuse(
                self.server.backend?.hasServed == true ? Self.tooSoon : PostponedRequest.loading, command)
        }
        self.offer(kind, command, to: space ?? self.space)
    }

    /// Its reply is owed already.
    ///
    /// - Parameter since: it has waited from then on.
    func offer(_ kind: RequestKind, _ command: [UInt8], to space: GroupID, since: NIODeadline? = nil) {
        guard let backend = self.server.backend else { return self.refuse("ERR the node is stopping", command) }
        self.usedSpace = space
        guard backend.hasServed else { return self.postponeUntilServing(kind, command, to: space, since: since) }
        if RequestWatch.hasBans, let reason = self.ban(on: command, in: space) {
            return self.refuse(saying: "ERR \(reason)", command)
        }
        let stamped = kind == .write ? self.proxy?.stamped(command) : nil
        switch backend.submit(kind, stamped ?? command, from: self.id, to: space, mayWait: !self.intake.isEnded) {
        case .success(.accepted): break
        case .success(.queued): self.postpone(PostponedRequest(work: .queued(command)))
        case .failure(let refusal): self.refuse(refusal, command)
        }
    }

    private func ban(on command: [UInt8], in space: GroupID) -> String? {
        let groups = self.server.backend?.shards(of: space)?.shards.map(\.group) ?? [space]
        return groups.compactMap { command.withUnsafeBytes(RequestWatch(in: $0).ban) }.first
    }

    func refuse(_ refusal: Refusal, _ command: [UInt8]) {
        if self.proxy?.leaves(after: refusal) == true, self.leaveToProxy() { return }
        switch refusal {
        case .busy, .malformed: self.refuse("BUSY too many requests are under way: try again", command)
        case .logFull:
            self.refuse("BUSY nothing was written: the log is full until a snapshot can be written; try again", command)
        case .disksFull:
            self.refuse(
                "MISCONF nothing was written: too many of the space's disks are full or failing; reads still work",
                command)
        case .tooFewCopies:
            self.refuse(
                "NOREPLICAS nothing was written: fewer copies are available than the space's min-copies", command)
        case .unknownGroup:
            self.refuse(Self.isDropped, command)
            self.server.spaceDropped(self.space)
        case .outOfMemory:
            self.refuse("OOM command not allowed when used memory > 'maxmemory'.", command)
        case .tooLarge:
            self.refuse("ERR nothing was written: a command that writes has at most 14 MiB; send it in parts", command)
        case .diverged:
            self.refuse(
                """
                NOQUORUM nothing was written: the replicas differ, and no majority says which is right, \
                or this one has halted before a command that crashes it (see kintsugi incidents)
                """, command)
        }
    }

    static let isDropped: StaticString = "ERR the space that this connection selected is dropped: SELECT another"
    private static let tooLate: StaticString =
        "NOQUORUM nothing was written: this node was stalled until the request had timed out"
    private static let tooSoon: StaticString =
        "LOADING NOQUORUM nothing was written: the request before this one found no leader"

    /// The reply that is owed first comes when a key has elements.
    var waitsForElements: Bool {
        if case .operation(.blocking, _, _, _)? = self.replies.owed.first { true } else { false }
    }

    /// A command that may have to wait for elements.
    func submitWaiting(_ spec: CommandSpec, _ arguments: RedisArguments) {
        var command: [UInt8] = []
        arguments.encode(spec.id, database: self.state.database, into: &command)
        let kind: RequestKind = spec.kind == .read ? .read : .write
        if let request = self.server.noteWaiting(self, kind, command) {
            self.submit(kind, request, .blocking)
        } else {
            self.submit(kind, command, .command)
        }
    }

    /// Its reply is owed already.
    func askAgain(_ kind: RequestKind, _ command: [UInt8]) {
        guard !self.isClosing else { return }
        self.offer(kind, command, to: self.space)
        // Refused: what came in meanwhile goes on.
        if !self.isBlocked { self.process() }
    }

    func beginRefusing() {
        let now = NIODeadline.now()
        self.refuses = (now + Self.pauseInPipeline, now + Self.longestPipeline)
    }

    private var refusesStill: Bool {
        guard let refuses = self.refuses else { return false }
        let now = NIODeadline.now()
        guard now < refuses.until else {
            self.refuses = nil
            return false
        }
        self.refuses!.until = min(now + Self.pauseInPipeline, refuses.atMost)
        return true
    }

    private static let pauseInPipeline = TimeAmount.milliseconds(20)
    private static let longestPipeline = TimeAmount.milliseconds(250)

    private func owe(_ purpose: Purpose, for command: [UInt8] = []) {
        let bytes = command.count
        let asked = if case .trial = purpose { self.onTrial } else { command }
        asked.withUnsafeBytes { bytes in
            let change = purpose == .definition ? CommandReader(bytes)?.remainingArguments.last : nil
            self.replies.timed.append(change ?? bytes, to: self.space, arrival: self.lastCommandAt)
        }
        self.invalidations.noteAsked(isOpenEnded: purpose == .blocking || command.isEmpty)
        self.isChangingRouting = false
        self.noteAsked(1, bytes: bytes)
        self.replies.owe(
            .operation(
                purpose, version: self.state.version,
                isSilent: self.state.replyMode == .off || self.state.replyMode == .skip,
                bytes: bytes))
    }

    func refuse(_ text: StaticString, _ command: [UInt8]) { self.refuse(saying: "\(text)", command) }

    private func refuse(saying text: String, _ command: [UInt8]) {
        // A command that is asked again may have another length than at first.
        let askedBytes = self.replies.withdrawLast()
        self.invalidations.noteRefused()
        // Never within the reply of a transaction, whose local commands submit nothing.
        self.sendInvalidations()
        self.measureRefusal()
        self.noteAsked(-1, bytes: -askedBytes)
        self.isBlocked = false
        self.server.endWaiting(self)
        let id = command.withUnsafeBytes { CommandReader($0)?.id }
        if let id { self.server.statistics.rejected(id) }
        if id == .exec { self.abort(text) } else { self.answer { $0.error(text) } }
    }

    func watch(_ keys: [[UInt8]], _ spec: CommandSpec, _ arguments: RedisArguments) {
        guard keys.reduce(self.state.watchedBytes, { $0 + $1.count + 16 }) <= Self.maxWatchedBytes else {
            self.state.watchRequests.refuse()
            return self.answer { $0.error("ERR too many keys are watched") }
        }
        if self.state.watched.isEmpty { self.state.rollbacksAtWatch = self.server.backend?.rollbacks(of: self.space) }
        self.state.watchRequests.begin(keys)
        self.submit(spec, arguments, purpose: .watch)
    }

    /// EXEC as one request; see `Transactions.swift` of the cache.
    func execute(_ transaction: ClientState.Transaction) {
        if !self.state.watched.isEmpty, self.state.rollbacksAtWatch != self.server.backend?.rollbacks(of: self.space) {
            self.state.unwatch()
            return self.answer { $0.nullArray() }
        }
        var operations: [[UInt8]] = []
        for case .operation(let operation) in transaction.commands { operations.append(operation) }
        if operations.isEmpty, self.state.watched.isEmpty {
            self.answer { $0.array(transaction.commands.count) }
            for case .local(let spec, let words) in transaction.commands {
                self.runQueued(spec, words, of: transaction.commands.count)
            }
            return
        }
        var command: [UInt8] = []
        command.reserveCapacity(transaction.bytes + 64)
        CommandCoding.begin(.exec, argumentCount: 1 + self.state.watched.count + operations.count, into: &command)
        withUnsafeBytes(of: UInt32(self.state.watched.count).littleEndian) { CommandCoding.append($0, into: &command) }
        for watch in self.state.watched {
            var bytes: [UInt8] = []
            withUnsafeBytes(of: watch.value.rawValue.littleEndian) { bytes.append(contentsOf: $0) }
            bytes.append(contentsOf: watch.key.key)
            bytes.withUnsafeBytes { CommandCoding.append($0, into: &command) }
        }
        for operation in operations { operation.withUnsafeBytes { CommandCoding.append($0, into: &command) } }
        // A client that was just woken may be changing a watched key. The log keeps their order.
        let mayOvertake =
            !self.state.watched.isEmpty && self.server.spaces[self.space]?.waiting.clients.isEmpty == false
        self.state.unwatch()
        let isRead =
            !mayOvertake && command.withUnsafeBytes(CommandTable.onlyReads)
            && self.server.backend?.supports(.readTransactions) == true
        if operations.count < transaction.commands.count {
            self.mixed = transaction.commands
            self.submit(isRead ? .read : .write, command, .mixedTransaction)
        } else {
            self.submit(isRead ? .read : .write, command, .command)
        }
    }

    func wait(replicas: Int, timeoutMilliseconds: UInt64, _ purpose: Purpose) {
        guard let backend = self.server.backend else { return self.answer { $0.error("ERR the node is stopping") } }
        self.isBlocked = purpose != .command
        self.owe(purpose)
        if !backend.wait(replicas: replicas, timeoutMilliseconds: timeoutMilliseconds, from: self.id, in: self.space) {
            self.refuse(Refusal.busy, [])
        }
    }

    /// What was not asked for, in the protocol that the client speaks. Between replies, never within one.
    func push(_ bytes: [UInt8]) {
        if self.proxy == nil { self.pushUnframed(bytes) } else { self.send(.push(bytes)) }
    }

    func pushUnframed(_ bytes: [UInt8]) {
        self.replies.output.writeBytes(bytes)
        self.markDirty()
        if self.replies.output.readableBytes > Self.flushBytes { self.flush() }
    }

    /// Its reply does not pass through the core's order of this client's replies, so it runs alone: after the earlier requests,
    /// and before the later ones.
    func administer(_ arguments: [[UInt8]]) {
        guard let backend = self.server.backend else { return self.answer { $0.error("ERR the node is stopping") } }
        guard !self.intake.hasGivenUp else { return self.answer { $0.error(Self.tooLate) } }
        self.isBlocked = true
        self.owe(.administration)
        if self.replies.owed.count == 1 {
            backend.administer(arguments, from: self.id)
        } else {
            self.waitingAdministration = arguments
        }
    }

    /// Called while a turn's replies are delivered, when the node takes no administration: so it starts after that turn.
    func startWaitingAdministration() {
        guard case .operation(.administration, _, _, _)? = self.replies.owed.first,
            let arguments = self.waitingAdministration
        else { return }
        self.waitingAdministration = nil
        self.server.loop.assumeIsolated().execute { self.server.backend?.administer(arguments, from: self.id) }
    }
}
