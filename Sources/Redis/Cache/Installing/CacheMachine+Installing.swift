import Replication

/// Takes the steps of an installation. Held pieces are records of an area of their own, under their numbers. So
/// checkpoints and new replicas have them, and eviction never finds them.
extension CacheMachine {
    private static let installationKey = Array("installation".utf8)
    /// Each creates keys without waiting, and has a short reply.
    private static let keyCommands: Set<CommandID> = [
        .mset, .set, .restore, .setrange, .rpush, .sadd, .hset, .hsetex, .zadd, .xadd, .xsetid, .xgroup, .xclaim,
        .pexpireat,
    ]
    /// A sharded cache does not take these, since they have to reach all its shards.
    private static let cacheCommands: Set<CommandID> = [.flushall, .function, .setting]

    /// False where it has paused.
    func install(_ command: CommandReader, reply: inout ReplyBuffer) -> Bool {
        guard let request = InstallRequest(command) else {
            reply.error("ERR malformed command")
            return true
        }
        if self.long.transaction == nil {
            do { try self.admit(request) } catch {
                reply.error(error.text)
                return true
            }
        }
        switch request.step {
        case .run: guard self.runOnce(request, &reply) else { return false }
        case .hold: self.hold(request)
        case .finish: guard self.runHeldPieces(&reply) else { return false }
        case .cancel: self.forgetInstallation()
        }
        self.storeInstallation()
        if let failure = self.installation?.failure, !failure.isEmpty { reply.error(failure) } else { reply.ok() }
        return true
    }

    /// A first piece takes the place of any other installation, whose later steps then fail.
    private func admit(_ request: InstallRequest) throws(CommandError) {
        let hasPiece = request.step == .run || request.step == .hold
        guard !hasPiece || self.isWellFormed(request.piece) else { throw CommandError("ERR malformed command") }
        if hasPiece, request.number == 0, self.installation?.id != request.id {
            self.forgetInstallation()
            self.installation = Installation(id: request.id)
        }
        guard let installation, installation.id == request.id else {
            throw CommandError("ERR the cache has given up this restore, perhaps for another one")
        }
        let isInOrder =
            switch request.step {
            case .run: request.number <= installation.received && installation.completed == installation.received
            case .hold: request.number <= installation.received
            case .finish: request.number == installation.received
            case .cancel: true
            }
        guard isInOrder else { throw CommandError("ERR the cache lacks an earlier piece of this restore") }
    }

    private func isWellFormed(_ piece: UnsafeRawBufferPointer) -> Bool {
        guard var commands = CommandReader(piece) else { return false }
        while let command = commands.next() {
            guard let reader = CommandReader(command), let id = reader.id,
                Self.keyCommands.contains(id) || self.slots == nil && Self.cacheCommands.contains(id),
                reader.database == 0 || !self.hasOneDatabase, self.serves(command)
            else { return false }
        }
        return commands.isComplete
    }

    // MARK: Steps

    private func runOnce(_ request: InstallRequest, _ reply: inout ReplyBuffer) -> Bool {
        guard request.number == self.installation?.received else { return true }
        guard self.runPiece(request.piece, &reply) else { return false }
        self.installation?.received += 1
        self.installation?.completed += 1
        return true
    }

    private func hold(_ request: InstallRequest) {
        guard request.number == self.installation?.received else { return }
        self.withInstallationKey(request.number.littleEndianBytes) { self.set($0, request.piece, expiry: nil) }
        self.installation?.received += 1
        self.installation?.heldBytes += request.piece.count
    }

    /// Each piece is freed once it has run, so the cache needs little more memory than before or afterwards.
    private func runHeldPieces(_ reply: inout ReplyBuffer) -> Bool {
        while let installation, installation.completed < installation.received {
            let key = installation.completed.littleEndianBytes
            // The piece is looked up again after each pause, which must leave some budget for its next command.
            let budget = self.budget
            let piece = self.withInstallationKey(key) { self.lookup($0, touches: false)?.value }
            self.budget = budget
            if let piece, !self.runPiece(piece, &reply) { return false }
            self.installation?.heldBytes -= piece?.count ?? 0
            self.installation?.completed += 1
            self.withInstallationKey(key) { _ = self.remove($0) }
        }
        return true
    }

    /// False where it has paused. A command that fails does not stop the others, since the former keys may be gone.
    private func runPiece(_ piece: UnsafeRawBufferPointer, _ reply: inout ReplyBuffer) -> Bool {
        guard var commands = CommandReader(piece) else { return true }
        if let position = self.long.transaction { commands.position = position }
        // These are no clients' commands.
        let statistics = self.statistics.take()
        defer { self.statistics = statistics }
        while true {
            self.long.transaction = commands.position
            guard let command = commands.next() else { break }
            guard self.runInstalled(command, &reply) else { return false }
            self.long.beginNext()
            self.long.transaction = commands.position
            guard self.mayGoOn else { return false }
        }
        self.long.transaction = nil
        return true
    }

    private func runInstalled(_ command: UnsafeRawBufferPointer, _ reply: inout ReplyBuffer) -> Bool {
        guard var reader = CommandReader(command), let id = reader.id else { return true }
        self.select(reader.database)
        if self.load(&reader, CommandTable.spec(id), reply: &reply), !self.dispatch(id, reply: &reply) { return false }
        let own = reply.bytes[self.long.start...]
        if own.first == UInt8(ascii: "-"), self.installation?.failure.isEmpty == true {
            self.installation?.failure = Array(own.dropFirst().dropLast(2).prefix(Installation.maxFailureBytes))
        }
        reply.bytes.removeSubrange(self.long.start...)
        return true
    }

    // MARK: Its records

    private func withInstallationKey<Result>(_ key: [UInt8], _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        self.enter(area: Databases.installation)
        defer { self.enter(area: Int(self.databases.area[self.database])) }
        return key.withUnsafeBytes(body)
    }

    private func storeInstallation() {
        self.installation?.lastStep = self.nowMilliseconds
        guard let installation else { return }
        self.heldBytes = installation.heldBytes
        installation.encoded.withUnsafeBytes { value in
            self.withInstallationKey(Self.installationKey) { self.set($0, value, expiry: nil) }
        }
    }

    private func forgetInstallation() {
        guard let installation = self.installation.take() else { return }
        for number in stride(from: installation.completed, to: installation.received, by: 1) {
            self.withInstallationKey(number.littleEndianBytes) { _ = self.remove($0) }
        }
        self.withInstallationKey(Self.installationKey) { _ = self.remove($0) }
        self.heldBytes = 0
    }

    /// At the end of each entry.
    func forgetAbandonedInstallation() {
        guard let lastStep = self.installation?.lastStep, self.nowMilliseconds > lastStep &+ Installation.patience
        else { return }
        self.forgetInstallation()
    }

    /// After a checkpoint was loaded.
    func gatherInstallation() {
        guard self.databases.keys[Databases.installation] > 0 else { return }
        let record = self.withInstallationKey(Self.installationKey) { self.lookup($0, touches: false) }
        self.installation = record.flatMap { Installation($0.value) }
        self.heldBytes = self.installation?.heldBytes ?? 0
    }
}
