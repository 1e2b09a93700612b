import Cache
import DequeModule
import NIOCore
import Replication
import Telemetry

/// A connection's unanswered requests, oldest first: when each arrived, and as much of it as SLOWLOG would show.
struct TimedRequests {
    struct Request {
        /// Nil if it is not a command on a space, and so is not measured.
        var id: CommandID?
        var space: GroupID
        var arrival: NIODeadline
        var argumentCount = 0
        fileprivate var keptBytes = 0
    }

    /// They stay packed until somebody asks: under load every request is slow, and hardly any is ever shown.
    struct KeptArguments {
        fileprivate let count: Int
        fileprivate let bytes: [UInt8]

        /// As SLOWLOG shows them.
        var shown: [[UInt8]] {
            let limit = TimedRequests.maxArguments
            let shownCount = self.count > limit ? limit - 1 : self.count
            var kept = ByteBuffer(bytes: self.bytes)
            let shown = (0..<shownCount).map { _ in
                let length = Int(kept.readInteger(endianness: .little, as: UInt32.self)!)
                let bytes = kept.readBytes(length: min(length, CommandStatistics.maxShownBytes))!
                return length == bytes.count ? bytes : bytes + CommandStatistics.omitted(length - bytes.count, "bytes")
            }
            guard shownCount < self.count else { return shown }
            return shown + [CommandStatistics.omitted(self.count - shownCount, "arguments")]
        }
    }

    private static let maxArguments = CommandStatistics.maxShownWords - 1
    private static let headerBytes = 8

    private var requests: Deque<Request> = []
    /// For each kept argument, its whole length as a `UInt32`, then its first bytes.
    private var arguments = ByteBuffer()

    /// - Parameter command: in canonical form, or empty.
    mutating func append(_ command: UnsafeRawBufferPointer, to space: GroupID, arrival: NIODeadline) {
        var request = Request(space: space, arrival: arrival)
        if var reader = CommandReader(command), reader.id != .setting {
            request.id = reader.id
            // Nothing of a short command is left out, so its arguments are kept as they are.
            let isShort = command.count - Self.headerBytes - 4 <= CommandStatistics.maxShownBytes
            if isShort {
                request.keptBytes = self.arguments.writeBytes(
                    UnsafeRawBufferPointer(rebasing: command[Self.headerBytes...]))
            }
            // The arguments of EXEC are encoded commands.
            while reader.id != .exec, let argument = reader.next() {
                request.argumentCount += 1
                guard !isShort, request.argumentCount <= Self.maxArguments else { continue }
                request.keptBytes += self.arguments.writeInteger(UInt32(argument.count), endianness: .little)
                request.keptBytes += self.arguments.writeBytes(
                    UnsafeRawBufferPointer(rebasing: argument.prefix(CommandStatistics.maxShownBytes)))
            }
        }
        self.requests.append(request)
    }

    var first: Request? { self.requests.first }

    /// Of the oldest request.
    var firstArguments: KeptArguments {
        let bytes = self.arguments.getBytes(at: self.arguments.readerIndex, length: self.first?.keptBytes ?? 0)
        return KeptArguments(count: self.first?.argumentCount ?? 0, bytes: bytes ?? [])
    }

    mutating func removeFirst() {
        self.arguments.moveReaderIndex(forwardBy: self.requests.removeFirst().keptBytes)
        if self.requests.isEmpty, self.arguments.capacity > 1 << 16 {
            self.arguments = ByteBuffer()
        } else if self.arguments.readerIndex > self.arguments.readableBytes {
            self.arguments.discardReadBytes()
        }
    }

    mutating func removeLast() -> Request {
        let request = self.requests.removeLast()
        self.arguments.moveWriterIndex(to: self.arguments.writerIndex - request.keptBytes)
        return request
    }
}

/// Counts by space. Replies come in runs of one space, which share one lookup.
struct AnsweredRequests {
    var current = RequestCounts()
    private var space = GroupID.default
    private var others: [GroupID: RequestCounts] = [:]

    mutating func turn(to space: GroupID) {
        guard space != self.space else { return }
        let before = exchange(&self.current, with: self.others.removeValue(forKey: space) ?? RequestCounts())
        if before.total > 0 { self.others[self.space] = before }
        self.space = space
    }

    mutating func takeAll() -> [GroupID: RequestCounts] {
        if self.current.total > 0 { self.others[self.space] = exchange(&self.current, with: RequestCounts()) }
        return exchange(&self.others, with: [:])
    }
}

/// Latencies are what the client waited: from its request to the reply, replication included.
extension RedisConnection {
    /// The oldest request has its reply.
    func measureReply(hasFailed: Bool) {
        guard let request = self.replies.timed.first else { return }
        defer { self.replies.timed.removeFirst() }
        guard let id = request.id, let waited = self.count(request, hasFailed: hasFailed) else { return }
        if CommandTable.hasSubcommands(id), let subcommand = self.replies.timed.firstArguments.shown.first {
            subcommand.withUnsafeBytes { self.server.waits.note(id, $0, waited, hasFailed: hasFailed) }
        } else {
            self.server.waits.note(id, nil, waited, hasFailed: hasFailed)
        }
        guard let slow = self.server.statistics.slowFrom, waited >= slow else { return }
        self.server.slowLog.add(.request(id, self.replies.timed.firstArguments), microseconds: waited / 1000, of: self)
    }

    /// The node has refused the newest request.
    func measureRefusal() { _ = self.count(self.replies.timed.removeLast(), hasFailed: true) }

    /// - Returns: the nanoseconds that the client waited, unless waiting is the command's purpose.
    private func count(_ request: TimedRequests.Request, hasFailed: Bool) -> UInt64? {
        guard let id = request.id else { return nil }
        let waited =
            id.blocks ? nil : UInt64(clamping: ((self.server.repliesAt ?? .now()) - request.arrival).nanoseconds)
        self.server.answered.turn(to: request.space)
        self.server.answered.current.record(
            nanoseconds: waited, hasFailed: hasFailed, operation: "\(CommandTable.spec(id).name)")
        return waited
    }
}
