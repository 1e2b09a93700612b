import DequeModule
import Formats
import Replication

/// This run's stream of commands into one group: gives each its sequence, keeps it until its outcome is known, and sends
/// it again, in order and unchanged, to whoever leads next.
///
/// A sequence that has left this node is never skipped: a gap would stop the stream for ever. Nor does it change its content,
/// except after a rollback (`amend`), and where its client was told that the outcome is unknown: it then becomes void.
///
/// 1. B is cut off. Its client writes OLD, and is told after 5 s that nobody knows whether that took effect.
/// 2. Somebody else writes NEW, which is acknowledged.
/// 3. The cut heals, and B sends again what has no outcome. Were that OLD, it would take effect over NEW.
///
/// Of the two contents the one that stands first in the log counts, so what was not there when the void comes never will be.
struct OriginStream {
    enum State {
        /// The group does not know this run yet.
        case closed
        /// It was asked to.
        case opening
        case open
    }

    private struct Block {
        var firstSequence: UInt64
        var count: UInt32
        var commands: [UInt8]
        var created: Instant
        /// That it may take longer than others, for the bytes up to its end.
        var allowance: Nanoseconds
        var isSent = false
        /// Leaders that went with it under way.
        var leadersLost = 0
        var answeredUnknown = false
        /// Who got that answer, by sequence. A crash note still names them.
        var formerClients: [UInt64: ClientID] = [:]
        /// What its commands' replies are expected to have, where they may be large.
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
    /// Not yet applied here. Contiguous in sequence; the first may be applied in part.
    private var blocks: Deque<Block> = []
    /// Position in `blocks` of the first that the present leader was not sent.
    private var unsent = 0
    /// Of the blocks before.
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
    /// Who waits for this command, if it is the next to be applied; else 0.
    func client(ofNext sequence: UInt64) -> ClientID {
        guard sequence == self.firstUnapplied, let client = self.waiting.first else { return 0 }
        return client != 0 ? client : self.blocks.first?.formerClients[sequence] ?? 0
    }
    /// When the oldest command arrived that such a client waits for.
    func waitingSince(_ isAsked: (ClientID) -> Bool) -> Instant? {
        guard let at = self.waiting.firstIndex(where: isAsked) else { return nil }
        return self.blocks.first { $0.firstSequence + UInt64($0.count) > self.firstUnapplied + UInt64(at) }?.created
    }
    var hasAttachedReads: Bool { !self.reads.isEmpty }
    var nextSequence: UInt64 { self.firstUnapplied + UInt64(self.waiting.count) }

    /// Of commands that have a block to themselves.
    var largeBytes: Int {
        self.blocks.reduce(self.building.count > Self.maxBlockBytes ? self.building.count : 0) {
            $0 + ($1.commands.count > Self.maxBlockBytes ? $1.commands.count : 0)
        }
    }

    /// Bytes of commands in a block, beyond which another begins; a larger command has one to itself. Whatever many
    /// connections send in one turn: a block is never larger than an entry, a batch of the journal and a frame can hold.
    static let maxBlockBytes = 1 << 20

    /// Bytes of large replies that commands under way may bring; those that would bring more wait here, and what follows
    /// them. Every replica keeps the replies until this node has said that it has had them.
    static let maxReplyBytes = 16 << 20
    private static let maxBlockReplyBytes = 4 << 20
    /// A cluster that takes in 4 MB a second is slow, not silent.
    static let allowancePerByte: Nanoseconds = 250

    /// Takes a command. O(bytes), no allocation of its own in steady state.
    /// - Parameter replyBytes: what its reply is expected to have, where that may be much.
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

    /// The client's reads that came before the command appended last.
    mutating func attach(_ commands: [[UInt8]], for client: ClientID) {
        self.outstandingBytes += commands.reduce(0) { $0 + $1.count }
        self.reads.append((self.nextSequence - 1, client, commands))
    }

    /// To be answered now, before this sequence.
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

    /// The blocks that the present leader was not sent, oldest first.
    mutating func takeUnsent(_ body: (OriginBlock) -> Bool) {
        while self.unsent < self.blocks.count {
            let block = self.blocks[self.unsent]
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

    /// Where nothing of what was sent has been applied for `limit`: a block without commands, which asks the leader how much of
    /// it has come (`ReceivedStreams`). It follows what is under way, so the answer speaks of all that.
    mutating func question(now: Instant, limit: Nanoseconds) -> OriginBlock? {
        guard self.unsent > 0, now - self.lastProgress > limit else { return nil }
        self.lastProgress = now
        let last = self.blocks[self.unsent - 1]
        return OriginBlock(
            origin: self.node, run: self.run, firstSequence: last.firstSequence + UInt64(last.count),
            lowestUnanswered: self.firstUnapplied, count: 0, commands: [])
    }

    /// The leader has the stream up to `through`, of what was sent before it was asked at `asked`: the rest goes out again.
    mutating func answered(asked: UInt64, through: UInt64) {
        guard through < asked - 1, through < UInt64.max,
            let first = self.blocks.firstIndex(where: { $0.firstSequence + UInt64($0.count) > through + 1 }),
            first < self.unsent
        else { return }
        for block in self.blocks[first..<self.unsent] { self.sentReplyBytes -= block.replyBytes }
        self.unsent = first
    }

    /// The command with the lowest unapplied sequence was applied: whose was it?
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

    /// Gives up waiting for what is older than `limit`, and a second for each 4 MB that it and those before it had when it came;
    /// or was sent across more than two changes of leader.
    ///
    /// Calls `body` with each client, whether its command may still take effect, and how many of the client's reads stand before
    /// it, which are given up too. What was never sent entered no log:
    /// it is taken out, and the sequences after it, never seen by anyone, are given anew.
    ///
    /// - Parameters:
    ///   - isLeaderLost: what was never sent waits no longer.
    ///   - voids: what is given up goes out again without content.
    mutating func expire(
        now: Instant, limit: Nanoseconds, isLeaderLost: Bool, isOutOfReach: Bool, voids: Bool,
        _ body: (ClientID, _ mayTakeEffect: Bool, _ reads: Int) -> Void
    ) {
        var position = 0
        while position < self.blocks.count {
            let block = self.blocks[position]
            let isOld = isOutOfReach || isLeaderLost && !block.isSent || now - block.created >= limit + block.allowance
            if !block.isSent {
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

    /// What has no outcome begins anew in a stream of its own.
    mutating func beginAnew(as run: Run, now: Instant) {
        self.run = run
        let applied = self.firstUnapplied - 1
        if let block = self.blocks.first, block.firstSequence < self.firstUnapplied {
            // Some of it has its outcome.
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

    /// Of what was sent nobody will know the outcome. Calls `body` as `expire` does.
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

    /// A void command for each sequence of the block.
    private mutating func makeVoid(_ position: Int) {
        let count = Int(self.blocks[position].count)
        self.outstandingBytes -= self.blocks[position].commands.count - 4 * count
        // `CommandsPayload.voidLength`, so often.
        self.blocks[position].commands = [UInt8](repeating: 0xff, count: 4 * count)
    }

    /// This node did not run for so long.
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
