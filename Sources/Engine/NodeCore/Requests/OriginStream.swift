import DequeModule
import Formats
import Replication

/// This run's stream of commands into one group: gives each its sequence, keeps it until its outcome is known, and sends
/// it again, in order and unchanged, to whoever leads next.
///
/// A sequence that has left this node is never skipped, because a gap would stop the stream for ever. Its content
/// changes in only two cases. One is a rollback (`amend`). The other is that its client was told that the outcome is
/// unknown: the command then becomes void, for this reason:
///
/// 1. B is cut off. Its client writes OLD, and is told after 5 s that nobody knows whether that took effect.
/// 2. Somebody else writes NEW, which is acknowledged.
/// 3. The cut heals, and B sends again what has no outcome. Were that OLD, it would take effect over NEW.
///
/// Whichever of the two contents comes first in the log counts. So once the void is applied, the original command can
/// never take effect.
struct OriginStream {
    enum State {
        /// The group does not know this run yet.
        case closed
        /// The leader has been asked to open this run's session.
        case opening
        case open
    }

    private struct Block {
        var firstSequence: UInt64
        var count: UInt32
        var commands: [UInt8]
        var created: Instant
        /// Extra time before the block times out, in proportion to the bytes that were outstanding up to its end.
        var allowance: Nanoseconds
        var isSent = false
        /// How often the leader has changed since the block was sent.
        var leadersLost = 0
        var answeredUnknown = false
        /// The clients that were told "unknown", by sequence. They are kept so that a crash note can still name them.
        var formerClients: [UInt64: ClientID] = [:]
        /// The expected bytes of those of its commands' replies that may be large.
        var replyBytes = 0
    }

    let node: NodeID
    /// Names the stream; see `Rewinder` for groups in which it may break off.
    private(set) var run: Run
    var state = State.closed
    var openAsked = Instant(nanoseconds: 0)
    /// The block that commands go into; it ends with the turn.
    private var building: [UInt8] = []
    private var buildingCount: UInt32 = 0
    private var buildingReplyBytes = 0
    /// The blocks that are not yet applied here. Their sequences are contiguous, and the first may be partly applied.
    private var blocks: Deque<Block> = []
    /// Position in `blocks` of the first that the present leader was not sent.
    private var unsent = 0
    /// The sum of `replyBytes` of the blocks before `unsent`.
    private var sentReplyBytes = 0
    /// Whose command each sequence is, from `firstUnapplied` on; 0 where nobody waits any longer.
    private var waiting: Deque<ClientID> = []
    /// Reads to be answered just before a write of the same client is applied; by its sequence, oldest first.
    private var reads: Deque<(sequence: UInt64, client: ClientID, commands: [[UInt8]])> = []
    private(set) var firstUnapplied: UInt64 = 1
    private(set) var outstandingBytes = 0
    private var lastProgress = Instant(nanoseconds: 0)

    init(node: NodeID, run: Run) {
        self.node = node
        self.run = run
    }

    var outstandingCommands: Int { self.waiting.count }
    var hasUnsent: Bool { self.buildingCount > 0 || self.unsent < self.blocks.count }
    /// Some commands have left this node and have no outcome.
    var hasSent: Bool { self.blocks.contains(where: \.isSent) }
    var isEmpty: Bool { self.waiting.isEmpty }
    /// The client that sent this command, if it is the next to be applied, and otherwise 0.
    func client(ofNext sequence: UInt64) -> ClientID {
        guard sequence == self.firstUnapplied, let client = self.waiting.first else { return 0 }
        return client != 0 ? client : self.blocks.first?.formerClients[sequence] ?? 0
    }
    /// The arrival time of the oldest command whose client satisfies `isAsked`.
    func waitingSince(_ isAsked: (ClientID) -> Bool) -> Instant? {
        guard let at = self.waiting.firstIndex(where: isAsked) else { return nil }
        return self.blocks.first { $0.firstSequence + UInt64($0.count) > self.firstUnapplied + UInt64(at) }?.created
    }
    var hasAttachedReads: Bool { !self.reads.isEmpty }
    var nextSequence: UInt64 { self.firstUnapplied + UInt64(self.waiting.count) }

    /// The bytes of the commands that are so large that they have a block to themselves.
    var largeBytes: Int {
        self.blocks.reduce(self.building.count > Self.maxBlockBytes ? self.building.count : 0) {
            $0 + ($1.commands.count > Self.maxBlockBytes ? $1.commands.count : 0)
        }
    }

    /// The most bytes of commands in a block. A larger command has a block to itself. However much the connections send
    /// in one turn, a block thus fits into an entry, a batch of the journal and a frame.
    static let maxBlockBytes = 1 << 20

    /// The expected bytes of large replies that may be under way. A command that would exceed this waits here, with all
    /// that follow it, because every replica keeps the replies until this node says that it has had them.
    static let maxReplyBytes = 16 << 20
    private static let maxBlockReplyBytes = 4 << 20
    /// Extends the timeout by a second for each 4 MB, because a cluster that takes in that much is slow, and not
    /// silent.
    static let allowancePerByte: Nanoseconds = 250

    /// Takes a command. O(bytes), no allocation of its own in steady state.
    /// - Parameter replyBytes: the expected size of its reply, if that may be large.
    mutating func append(
        _ command: UnsafeRawBufferPointer, for client: ClientID, replyBytes: Int = 0, now: Instant
    ) {
        if self.building.count + command.count + 4 > Self.maxBlockBytes
            || replyBytes > 0 && self.buildingReplyBytes + replyBytes > Self.maxBlockReplyBytes
        {
            self.seal(now: now)
        }
        self.buildingReplyBytes += replyBytes
        self.building.append(littleEndian: UInt32(command.count))
        self.building.append(contentsOf: command)
        self.buildingCount += 1
        self.waiting.append(client)
        self.outstandingBytes += command.count + 4
    }

    /// Attaches the client's earlier reads to the command that was appended last.
    mutating func attach(_ commands: [[UInt8]], for client: ClientID) {
        self.outstandingBytes += commands.reduce(0) { $0 + $1.count }
        self.reads.append((self.nextSequence - 1, client, commands))
    }

    /// Removes and returns the reads that are attached to this sequence.
    mutating func takeReads(before sequence: UInt64) -> (client: ClientID, commands: [[UInt8]])? {
        guard let first = self.reads.first, first.sequence == sequence else { return nil }
        self.reads.removeFirst()
        self.outstandingBytes -= first.commands.reduce(0) { $0 + $1.count }
        return (first.client, first.commands)
    }

    /// Ends the block that is being built.
    mutating func seal(now: Instant) {
        guard self.buildingCount > 0 else { return }
        if self.blocks.isEmpty { self.lastProgress = now }
        let first = self.nextSequence - UInt64(self.buildingCount)
        self.blocks.append(
            Block(
                firstSequence: first, count: self.buildingCount, commands: self.building, created: now,
                allowance: UInt64(self.outstandingBytes) * Self.allowancePerByte, replyBytes: self.buildingReplyBytes))
        self.buildingReplyBytes = 0
        self.building = []
        self.building.reserveCapacity(min(self.blocks[self.blocks.count - 1].commands.count, 1 << 16))
        self.buildingCount = 0
    }

    /// Passes `body` the blocks that the present leader was not sent, oldest first, until it returns false.
    mutating func takeUnsent(_ body: (OriginBlock) -> Bool) {
        while self.unsent < self.blocks.count {
            let block = self.blocks[self.unsent]
            // One block with large replies may always go, or a single reply above the limit would stop the stream for
            // ever.
            guard
                block.replyBytes == 0 || self.sentReplyBytes == 0
                    || self.sentReplyBytes + block.replyBytes <= Self.maxReplyBytes
            else { return }
            let message = OriginBlock(
                origin: self.node, run: self.run, firstSequence: block.firstSequence,
                lowestUnanswered: self.firstUnapplied, count: block.count, commands: block.commands)
            guard body(message) else { return }
            self.blocks[self.unsent].isSent = true
            self.sentReplyBytes += block.replyBytes
            self.unsent += 1
        }
    }

    /// Everything not yet applied goes out again, from the oldest on: the leader changed, or the connection to it.
    mutating func resend(toNewLeader isNew: Bool, now: Instant) {
        for at in self.blocks.indices where isNew && self.blocks[at].isSent { self.blocks[at].leadersLost += 1 }
        self.unsent = 0
        self.sentReplyBytes = 0
        self.lastProgress = now
    }

    /// If nothing that was sent has been applied for `limit`, returns an empty block that asks the leader how much has
    /// arrived (`ReceivedStreams`). It travels behind the blocks under way, so the answer covers them all.
    mutating func question(now: Instant, limit: Nanoseconds) -> OriginBlock? {
        guard self.unsent > 0, now - self.lastProgress > limit else { return nil }
        self.lastProgress = now
        let last = self.blocks[self.unsent - 1]
        return OriginBlock(
            origin: self.node, run: self.run, firstSequence: last.firstSequence + UInt64(last.count),
            lowestUnanswered: self.firstUnapplied, count: 0, commands: [])
    }

    /// Takes the leader's answer to the question with the sequence `asked`: it has the stream up to `through`. The rest
    /// is sent again.
    mutating func answered(asked: UInt64, through: UInt64) {
        // If the leader has all that was sent before the question, nothing is lost. Blocks that were sent after it may
        // still be on their way.
        guard through < asked - 1, through < UInt64.max,
            let first = self.blocks.firstIndex(where: { $0.firstSequence + UInt64($0.count) > through + 1 }),
            first < self.unsent
        else { return }
        for block in self.blocks[first..<self.unsent] { self.sentReplyBytes -= block.replyBytes }
        self.unsent = first
    }

    /// Notes that the lowest unapplied sequence was applied. Returns its client, or 0 if nobody waits for it.
    mutating func applied(_ sequence: UInt64, now: Instant) -> ClientID {
        invariant(sequence == self.firstUnapplied, "own sequence \(sequence) applied, \(self.firstUnapplied) expected")
        invariant(self.reads.first?.sequence != sequence, "reads before own sequence \(sequence) are not answered")
        guard let client = self.waiting.popFirst() else {
            fatalError("own sequence \(sequence) applied, none outstanding")
        }
        self.firstUnapplied += 1
        self.lastProgress = now
        if let block = self.blocks.first, block.firstSequence + UInt64(block.count) <= self.firstUnapplied {
            self.outstandingBytes -= block.commands.count
            self.blocks.removeFirst()
            if self.unsent > 0 {
                self.unsent -= 1
                self.sentReplyBytes -= block.replyBytes
            }
        }
        return client
    }

    /// Gives up on commands that are older than `limit` plus their block's allowance, or that were under way during
    /// more than two changes of leader.
    ///
    /// Calls `body` with each client, whether its command may still take effect, and the number of its attached reads,
    /// which are given up too. A command that was never sent is in no log, so it is removed. The later commands are
    /// renumbered to close the gap, which is safe because they were not sent either.
    ///
    /// - Parameters:
    ///   - isLeaderLost: commands that were never sent are given up at once.
    ///   - voids: a sent command that is given up is sent again without its content.
    mutating func expire(
        now: Instant, limit: Nanoseconds, isLeaderLost: Bool, isOutOfReach: Bool, voids: Bool,
        _ body: (ClientID, _ mayTakeEffect: Bool, _ reads: Int) -> Void
    ) {
        var position = 0
        while position < self.blocks.count {
            let block = self.blocks[position]
            let isOld = isOutOfReach || isLeaderLost && !block.isSent || now - block.created >= limit + block.allowance
            if !block.isSent {
                // Later blocks are younger, and replies must keep their order, so the search ends at the first that may
                // wait.
                guard isOld else { return }
                let start = Int(block.firstSequence - self.firstUnapplied)
                for at in start..<start + Int(block.count) where self.waiting[at] != 0 {
                    let reads = self.takeReads(before: self.firstUnapplied + UInt64(at))
                    body(self.waiting[at], false, reads?.commands.count ?? 0)
                }
                self.waiting.removeSubrange(start..<start + Int(block.count))
                self.outstandingBytes -= block.commands.count
                self.blocks.remove(at: position)
                for later in position..<self.blocks.count { self.blocks[later].firstSequence -= UInt64(block.count) }
                for later in self.reads.indices { self.reads[later].sequence -= UInt64(block.count) }
                continue
            }
            if !block.answeredUnknown {
                // A connection's replies go out in order: the answer to a later command would be taken for this one's.
                guard isOld || block.leadersLost > 2 else { return }
                self.blocks[position].answeredUnknown = true
                if voids { self.makeVoid(position) }
                for sequence in max(block.firstSequence, self.firstUnapplied)..<block.firstSequence
                    + UInt64(block.count)
                {
                    let at = Int(sequence - self.firstUnapplied)
                    let reads = self.takeReads(before: sequence)
                    if self.waiting[at] != 0 { body(self.waiting[at], true, reads?.commands.count ?? 0) }
                    self.blocks[position].formerClients[sequence] = self.waiting[at]
                    self.waiting[at] = 0
                }
            }
            position += 1
        }
    }

    /// The group is gone: calls `body` with each client, and whether its command may have taken effect before.
    mutating func abandon(_ body: (ClientID, _ mayHaveTakenEffect: Bool, _ reads: Int) -> Void) {
        var sent = self.firstUnapplied
        for block in self.blocks where block.isSent { sent = max(sent, block.firstSequence + UInt64(block.count)) }
        for (at, client) in self.waiting.enumerated() where client != 0 {
            let sequence = self.firstUnapplied + UInt64(at)
            let reads = self.takeReads(before: sequence)
            body(client, sequence < sent, reads?.commands.count ?? 0)
        }
        self = OriginStream(node: self.node, run: self.run)
    }

    /// Moves the commands without an outcome into a new stream, numbered from 1.
    mutating func beginAnew(as run: Run, now: Instant) {
        self.run = run
        let applied = self.firstUnapplied - 1
        if let block = self.blocks.first, block.firstSequence < self.firstUnapplied {
            // The applied part of the first block is left out, or it would take effect a second time.
            let count = UInt32(self.firstUnapplied - block.firstSequence)
            let bytes = block.commands.withUnsafeBytes { bytes in
                var cursor = ByteCursor(bytes)
                for _ in 0..<count { _ = CommandsPayload.nextCommand(&cursor) }
                return cursor.offset
            }
            self.blocks[0].commands.removeFirst(bytes)
            self.blocks[0].count -= count
            self.blocks[0].firstSequence = self.firstUnapplied
            self.outstandingBytes -= bytes
        }
        for at in self.blocks.indices { self.blocks[at].firstSequence -= applied }
        for at in self.reads.indices { self.reads[at].sequence -= applied }
        self.firstUnapplied = 1
        self.resend(toNewLeader: false, now: now)
    }

    /// Drops the commands that were sent, because their outcome can no longer be learned. Calls `body` with each client
    /// and the number of its attached reads.
    mutating func giveUpSent(_ body: (ClientID, _ reads: Int) -> Void) {
        while let block = self.blocks.first, block.isSent {
            let end = block.firstSequence + UInt64(block.count)
            while self.firstUnapplied < end {
                let reads = self.takeReads(before: self.firstUnapplied)
                let client = self.waiting.removeFirst()
                if client != 0 { body(client, reads?.commands.count ?? 0) }
                self.firstUnapplied += 1
            }
            self.outstandingBytes -= block.commands.count
            self.blocks.removeFirst()
        }
        self.unsent = 0
        self.sentReplyBytes = 0
    }

    /// Changes the commands without an outcome in place. O(commands).
    mutating func amend(_ change: (UnsafeMutableRawBufferPointer) -> Void) {
        func walk(_ commands: UnsafeMutableRawBufferPointer) {
            var cursor = ByteCursor(UnsafeRawBufferPointer(commands))
            while let command = CommandsPayload.nextCommand(&cursor) {
                change(UnsafeMutableRawBufferPointer(mutating: command))
            }
        }
        for at in self.blocks.indices { self.blocks[at].commands.withUnsafeMutableBytes { walk($0) } }
        self.building.withUnsafeMutableBytes { walk($0) }
    }

    /// Replaces each command of the block with a void one, so that the sequences stay without a gap.
    private mutating func makeVoid(_ position: Int) {
        let count = Int(self.blocks[position].count)
        self.outstandingBytes -= self.blocks[position].commands.count - 4 * count
        // These bytes are `CommandsPayload.voidLength`, once for each command.
        self.blocks[position].commands = [UInt8](repeating: 0xff, count: 4 * count)
    }

    /// Takes `time`, during which this node did not run, off the age of the commands.
    mutating func postpone(by time: Nanoseconds, now: Instant) {
        for at in self.blocks.indices { self.blocks[at].created = min(now, self.blocks[at].created + time) }
        self.lastProgress = self.lastProgress + time
    }

    /// Nobody waits for this client's replies any longer; its commands still take effect.
    mutating func forget(_ client: ClientID) {
        for at in self.reads.indices.reversed() where self.reads[at].client == client {
            self.outstandingBytes -= self.reads[at].commands.reduce(0) { $0 + $1.count }
            self.reads.remove(at: at)
        }
        for at in self.waiting.indices where self.waiting[at] == client { self.waiting[at] = 0 }
    }
}
