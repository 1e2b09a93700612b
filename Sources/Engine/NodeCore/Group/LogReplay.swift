package import Archiving
import Formats
package import PageStore
package import Replication

/// Rebuilds a group's state from a snapshot and the entries after it, without a node. It reaches the digests of the replicas.
package struct LogReplay {
    package let machine: any StateMachine
    /// The mark of the last entry that was applied. Nil before the group's first.
    package private(set) var mark: SnapshotMark?
    /// These two must equal the replicas' settings, or the state or its digest would differ.
    package var maxKeptReplyBytes = NodeConfiguration.standardKeptReplyBytes
    package var snapshotBlockBytes = NodeConfiguration.standardSnapshotBlockBytes
    /// Called while a command runs on a thread of its own.
    package var pause: () -> Void = {}
    /// The commands that the replicas have skipped.
    package var skips: [CommandKey] = []
    private var sessions = SessionTable()
    /// The first blocks of a snapshot, until its sessions are whole.
    private var sessionBytes: [UInt8]? = []
    private var call = Call()
    private var leftOut: Set<CommandKey> = []

    /// - Parameter machine: an empty one.
    package init(_ machine: any StateMachine) { self.machine = machine }

    /// - Parameter snapshot: its blocks; empty if the log begins with the group.
    package init(_ machine: any StateMachine, snapshot: [[UInt8]], at mark: SnapshotMark?) throws {
        self.init(machine)
        guard let mark else { return }
        for block in snapshot { try self.load(block) }
        try self.endLoading(at: mark, pages: nil)
    }

    package var position: StreamPosition {
        StreamPosition(index: self.mark?.index ?? 0, hash: self.mark?.hash ?? .zero)
    }

    /// The latest start of any node that has written to the group.
    package var lastRun: Run { self.sessions.sessions.map { OriginStream.nodeRun($0.run) }.max() ?? 0 }

    /// The state's digest, as `NodeCore.stateDigest` computes it.
    package func stateDigest(key: HashKey) -> Hash128 {
        self.sessions.digest(with: self.machine, at: self.mark?.time ?? WallTime(nanoseconds: 0), key: key)
    }

    // MARK: Snapshots

    /// Takes the next block of a snapshot.
    package mutating func load(_ block: [UInt8]) throws {
        // A snapshot begins with its sessions. All blocks after them belong to the machine.
        guard let begun = self.sessionBytes.take() else {
            return try block.withUnsafeBytes { try self.machine.restore($0, isLast: false) }
        }
        let bytes = begun + block
        switch bytes.withUnsafeBytes(SessionTable.decode) {
        case .begun: self.sessionBytes = bytes
        case .whole(let sessions): self.sessions = sessions
        case .malformed: throw MalformedBytes("a snapshot's sessions are malformed")
        }
    }

    package mutating func endLoading(at mark: SnapshotMark, pages: StoredPages?) throws {
        guard self.sessionBytes == nil else { throw MalformedBytes("a snapshot is empty") }
        if let pages { (self.machine as? any PagedState)?.rest(on: pages) }
        try self.machine.restore(UnsafeRawBufferPointer(start: nil, count: 0), isLast: true)
        self.mark = mark
    }

    /// Gives the requests with which a replica would write this state, from the first block to the last.
    package func serialize(as group: GroupID, _ write: (SnapshotRequest) throws -> Void) rethrows {
        for block in self.sessions.encodedBlocks() { try write(.block(group, block)) }
        self.machine.beginCheckpoint()
        while let pages = (self.machine as? any PagedState)?.nextPages(maxBytes: self.snapshotBlockBytes) {
            try write(.pages(group, pages))
        }
        while true {
            let block = self.machine.nextBlock(maxBytes: self.snapshotBlockBytes)
            if !block.bytes.isEmpty { try write(.block(group, block.bytes)) }
            if block.isLast { return }
        }
    }

    // MARK: Entries

    /// False for an entry that was applied already, or is of another history.
    package func isNext(_ entry: Entry) -> Bool {
        StreamPosition(index: entry.index &- 1, hash: entry.previousHash) == self.position
    }

    /// - Parameter applied: called after each command that took effect.
    /// - Throws: for an entry of a later release, whose effect this program does not know.
    package mutating func apply(_ entry: Entry, applied: (UnsafeRawBufferPointer) -> Void = { _ in }) throws {
        var membership = self.mark?.membership ?? Membership(voters: [])
        self.call.begin(entry)
        switch entry.kind {
        case .empty: if !entry.payload.isEmpty { self.sessions.endStreams() }
        case .session:
            guard let (node, run) = SessionPayload.decode(entry.payload) else { break }
            _ = self.sessions.open(node, run, in: self.machine, &self.call)
        case .decision: try self.decide(entry.payload)
        case .commands: try entry.payload.withUnsafeBytes { try self.apply(commands: $0, applied) }
        case .membership: membership = Membership(encoded: entry.payload) ?? membership
        case .checkpoint:
            // If the command was not left out, the snapshot already had its effect, and this state would differ from
            // the replicas'.
            guard let key = entry.skippedCommand, self.leftOut.remove(key) == nil else { break }
            throw MalformedBytes(
                "entry \(entry.index) skips a command whose effect this state has: choose an earlier moment")
        case .time:
            guard let change = ClockChange(payload: entry.payload), let state = self.machine as? any ClockedState else {
                break
            }
            change.apply(to: state, &self.call)
        }
        self.machine.advance(&self.call)
        // A replay has no clients to notify.
        self.call.notices.removeAll()
        self.mark = SnapshotMark(
            index: entry.index, term: entry.term, hash: entry.hash, time: entry.time, membership: membership)
    }

    private static let tooNew = MalformedBytes("the log has entries of a later release: upgrade this program")

    private static func knows(_ version: UInt16) -> Bool { version <= WireCodec.highestVersion }

    private mutating func decide(_ payload: [UInt8]) throws {
        self.call.clearReply()
        self.call.budget = .max
        if let state = self.machine as? any SnapshottingState {
            guard state.decide(by: payload, &self.call, knows: Self.knows) else { throw Self.tooNew }
            return
        }
        guard let state = self.machine as? any EvictingState else {
            return payload.withUnsafeBytes { _ = self.machine.apply($0, &self.call) }
        }
        guard state.evict(by: payload, &self.call, knows: Self.knows) else { throw Self.tooNew }
    }

    private mutating func apply(commands bytes: UnsafeRawBufferPointer, _ applied: (UnsafeRawBufferPointer) -> Void)
        throws
    {
        var cursor = ByteCursor(bytes)
        let head = CommandsPayload.head(&cursor)
        self.call.stateLimit = head.limit
        self.call.version = head.version
        guard Self.knows(self.call.version) else { throw Self.tooNew }
        while let block = CommandsPayload.next(&cursor) {
            // Refused blocks, blocks after a gap and retries take no effect on the replicas, so they take none here.
            guard case .new(let at, var sequence, var commands) = self.sessions.begin(block) else { continue }
            while sequence < block.end, let command = CommandsPayload.nextCommand(&commands) {
                let key = CommandKey(origin: block.origin, run: block.run, sequence: sequence)
                if self.skips.contains(key) {
                    self.leftOut.insert(key)
                    let reply = self.machine.replyToSkipped
                    // A skipped command still gets a reply, because the sessions and their replies are part of the
                    // digest.
                    reply.withUnsafeBytes { self.sessions[at].remember($0) }
                } else {
                    self.apply(command, sequence, of: block.run, session: at)
                    if command.baseAddress != nil { applied(command) }
                }
                sequence += 1
            }
        }
    }

    private mutating func apply(_ command: UnsafeRawBufferPointer, _ sequence: UInt64, of run: Run, session at: Int) {
        let replyLimit = self.sessions[at].replyLimit(keeping: self.maxKeptReplyBytes, version: self.call.version)
        while true {
            self.call.budget = .max
            self.call.beginCommand(sequence, of: run, replyLimit: replyLimit)
            // A command without an address is void: its origin gave it up. It only uses up its sequence.
            switch command.baseAddress == nil ? .done : self.machine.apply(command, &self.call) {
            case .done, .needsTime:
                let reply = self.call.reply
                return reply.withUnsafeBytes { self.sessions[at].remember($0) }
            case .paused: continue
            case .working: self.pause()
            }
        }
    }
}

extension Entry {
    /// Includes retries, and commands that took no effect.
    package func forEachCommand(_ body: (UnsafeRawBufferPointer) -> Void) {
        guard self.kind == .commands else { return }
        self.payload.withUnsafeBytes { bytes in
            var cursor = ByteCursor(bytes)
            _ = CommandsPayload.head(&cursor)
            while let block = CommandsPayload.next(&cursor) {
                var commands = ByteCursor(block.commands)
                while let command = CommandsPayload.nextCommand(&commands) { body(command) }
            }
        }
    }
}
