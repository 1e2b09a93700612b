package import Replication

/// How a command is applied or read, pauses when the budget is spent, and goes on.
extension CacheMachine {
    /// Applies a command in canonical form. Total: whatever the bytes, there is a reply. False where it has paused, as the
    /// budget is spent: the call is to be repeated, with an empty reply, and no other command before.
    @discardableResult
    package func apply(
        _ command: UnsafeRawBufferPointer, index: LogIndex, random: UInt64 = 0, reply: inout ReplyBuffer
    ) -> Bool {
        self.begin(index)
        self.nodes.reclaim()
        self.isReading = false
        // What a write answers is the same on every replica: nothing of this node's clock or chance goes into it.
        self.readClock = self.time
        self.randomBits = random
        return self.runOn(command, reply: &reply)
    }

    /// What changes from now on does so with this entry.
    func begin(_ index: LogIndex) { self.appliedIndex = index }

    /// Answers a command that changes nothing. `clock`: this node's.
    package func read(
        _ command: UnsafeRawBufferPointer, random: UInt64, clock: WallTime, reply: inout ReplyBuffer
    ) -> ReadOutcome {
        self.isReading = true
        self.isBeforeVersion5 = false
        self.isBeforeVersion7 = false
        self.isBeforeVersion8 = false
        self.isBeforeVersion9 = false
        self.isBeforeVersion10 = false
        self.readClock = clock
        self.needsTime = false
        self.randomBits = random
        let start = reply.bytes.count
        let isDone = self.runOn(command, reply: &reply)
        self.isReading = false
        if self.needsTime {
            self.abandon()
            reply.bytes.removeSubrange(start...)
            return .needsTime
        }
        return isDone ? .answered : .paused
    }

    /// Nobody wants the read that has paused.
    package func abandonRead() { if self.isPaused, self.long.isRead { self.abandon() } }

    private func abandon() {
        self.dropResult()
        self.tracking.forgetReads()
        self.notices.removeAll()
        self.isPaused = false
        self.long = LongCommand()
        self.attempt = Attempt()
    }

    package enum ReadOutcome: Sendable {
        case answered
        /// A key is alive in the state's time and past its expiry by the clock: the state's time has to move on first.
        case needsTime
        /// The budget is spent: to be asked again, before anything else.
        case paused
    }

    /// Begins a command, or goes on with the one that has paused.
    private func runOn(_ command: UnsafeRawBufferPointer, reply: inout ReplyBuffer) -> Bool {
        if self.isPaused {
            invariant(self.long.isRead == self.isReading && reply.bytes.isEmpty, "another command than what paused")
            self.isPaused = false
            swap(&reply.bytes, &self.long.reply)
            self.randomBits = self.long.randomBits
            if self.isReading { self.readClock = WallTime(nanoseconds: self.long.readClock) }
        } else {
            self.long.start = reply.bytes.count
        }
        var isDone = self.undo.isClosing || self.run(command, reply: &reply)
        if isDone, self.attempt.isUnderWay { isDone = self.endAttempt(&reply) }
        if isDone {
            if !self.long.isFresh { self.long = LongCommand() }
            self.noticeTrackedKeys()
        } else {
            self.isPaused = true
            self.long.isBegun = true
            self.long.isRead = self.isReading
            self.long.randomBits = self.randomBits
            self.long.readClock = self.readClock.nanoseconds
            swap(&reply.bytes, &self.long.reply)
            reply.bytes.removeAll()
        }
        return isDone
    }

    private func run(_ command: UnsafeRawBufferPointer, reply: inout ReplyBuffer) -> Bool {
        guard var reader = CommandReader(command), let id = reader.id, self.knows(id) else {
            reply.error("ERR malformed command")
            return true
        }
        self.isNoTouch = reader.isNoTouch && self.isReading && id != .touch
        guard self.slots == nil || self.long.isBegun || self.serves(command) else {
            reply.error(Self.notHere)
            return true
        }
        self.select(reader.database)
        if id == .trial, self.isReading, let script = reader.next() {
            self.beginAttempt(.script)
            return self.trial(of: script, &reply)
        }
        if id == .definitions, self.isReading {
            reply.bytes += self.adoption
            return true
        }
        let spec = CommandTable.spec(id)
        guard !self.isReading || spec.kind == .read || id == .exec && self.mayRead(transaction: command) else {
            reply.error("ERR not a read")
            return true
        }
        if self.long.transaction == nil, self.exceedsLimit(reader, id, size: command.count) {
            reply.error((id == .exec ? Attempt.Kind.transaction : .command).reply(to: .outOfMemory))
            return true
        }
        if let kind = Attempt.Kind(spec, commandBytes: command.count) { self.beginAttempt(kind) }
        if id == .exec {
            let start = reply.bytes.count
            // A transaction fails only before its first command. One that resumes may add nothing to its reply.
            let isResumed = self.long.transaction != nil
            let begun = self.statistics.map { _ in CommandStatistics.now } ?? 0
            guard self.execute(reader, reply: &reply) else { return false }
            let hasFailed = self.attempt.refusal != nil || !isResumed && reply.bytes[start] == 0x2d
            self.statistics?.note(.exec, nil, CommandStatistics.now &- begun, hasFailed: hasFailed)
            return true
        }
        if id == .define { return self.define(reader, reply: &reply) }
        if id == .install { return self.install(reader, reply: &reply) }
        if id.blocks, self.popInTurn(command, reply: &reply) { return true }
        guard self.load(&reader, spec, reply: &reply) else { return true }
        return self.dispatch(id, reply: &reply)
    }

    /// Whether the version of the entry that is applied has the command.
    @inline(__always)
    func knows(_ id: CommandID) -> Bool {
        if id == .stand || id == .install || id == .attach { return !self.isBeforeVersion10 }
        return !self.isBeforeVersion8 || !id.needsVersion8
    }

    /// By the version of the entry that is applied.
    @inline(__always)
    func accepts(_ spec: CommandSpec, argumentCount: Int) -> Bool {
        if self.isBeforeVersion8, spec.id == .zrank || spec.id == .zrevrank { return argumentCount == 2 }
        return spec.accepts(argumentCount: argumentCount)
    }

    /// Takes the arguments apart; false, with an error as reply, where they are malformed or too few.
    func load(_ reader: inout CommandReader, _ spec: CommandSpec, reply: inout ReplyBuffer) -> Bool {
        self.arguments.removeAll(keepingCapacity: true)
        while let argument = reader.next() { self.arguments.append(argument) }
        var isComplete = reader.isComplete
        if spec.id.isScript {
            self.callerRules = isComplete ? nil : reader.trailer.flatMap(CommandRules.init(encoded:))
            isComplete = isComplete || self.callerRules != nil
        }
        guard isComplete, self.accepts(spec, argumentCount: self.arguments.count) else {
            reply.error("ERR wrong number of arguments for '\(spec.name)' command")
            return false
        }
        return true
    }
}
