import Cache
import NodeCore
import Replication
import Sharding

/// Three shards behind a router. Each answers only when the test says so. The keys `b`, `c` and `a` are in them in this order.
final class ShardedCache: ShardRouterDelegate {
    let map = ShardMap(
        [0..<5461, 5461..<10922, 10922..<16384].enumerated().map {
            ShardMap.Shard(GroupID(space: UInt32($0.offset + 2), shard: 0), slots: $0.element)
        })
    lazy var machines = self.map.shards.map {
        CacheMachine(shardCount: 4, hashKey: HashKey(low: 1, high: 2), slots: $0.slots)
    }
    lazy var router = ShardRouter(delegate: self)
    var listed = [0, 1, 2]
    var admissions: [Int: Result<Admission, Refusal>] = [:]
    var inboxes: [[(client: ClientID, command: [UInt8])]] = [[], [], []]
    /// With spaces for the ends of lines.
    var answers: [String] = []
    private var index: LogIndex = 0

    static func encode(_ words: [String]) -> (kind: RequestKind, command: [UInt8]) {
        let spec = CommandTable.specs.first { "\($0.name)" == words[0] }!
        return (
            spec.kind == .read ? .read : .write, CommandCoding.encode(spec.id, words.dropFirst().map { Array($0.utf8) })
        )
    }

    static func encode(_ line: String) -> (kind: RequestKind, command: [UInt8]) {
        self.encode(line.split(separator: " ").map(String.init))
    }

    @discardableResult
    func send(_ request: (kind: RequestKind, command: [UInt8])) throws -> Admission {
        try request.command.withUnsafeBytes {
            try self.router.submit(request.kind, $0, from: 7, to: self.map, mayWait: true)
        }
    }

    @discardableResult
    func send(_ line: String) throws -> Admission { try self.send(Self.encode(line)) }

    func ask(_ request: (kind: RequestKind, command: [UInt8])) throws -> String {
        try self.send(request)
        self.run(2, 0, 1)
        return self.answers.popLast() ?? "nothing"
    }

    func ask(_ line: String) throws -> String { try self.ask(Self.encode(line)) }

    func apply(_ command: [UInt8], at shard: Int) -> [UInt8] {
        var reply = ReplyBuffer()
        self.index += 1
        command.withUnsafeBytes { _ = self.machines[shard].apply($0, index: self.index, reply: &reply) }
        return reply.bytes
    }

    func run(_ shards: Int...) {
        for shard in shards {
            while let next = self.inboxes[shard].first {
                self.end(at: shard, .answered, self.apply(next.command, at: shard))
            }
        }
    }

    /// Gives the shard's oldest request this outcome.
    func end(at shard: Int, _ outcome: Reply.Outcome, _ bytes: [UInt8] = []) {
        let request = outcome == .admitted ? self.inboxes[shard][0] : self.inboxes[shard].removeFirst()
        bytes.withUnsafeBytes { self.router.receive(outcome, $0, for: request.client) }
    }

    func forward(
        _ kind: RequestKind, _ command: UnsafeRawBufferPointer, from client: ClientID, to shard: GroupID, mayWait: Bool
    )
        throws(Refusal) -> Admission
    {
        let at = self.map.shards.firstIndex { $0.group == shard }!
        let admission = try self.admissions[at, default: .success(.accepted)].get()
        self.inboxes[at].append((client, Array(command)))
        return admission
    }

    func listedShards(of map: ShardMap, for client: ClientID) -> [Int] { self.listed }

    func answer(_ client: ClientID, _ outcome: Reply.Outcome, _ bytes: UnsafeRawBufferPointer) {
        let lines = String(decoding: bytes, as: UTF8.self).split(separator: "\r\n")
        self.answers.append(outcome == .answered ? lines.joined(separator: " ") : "\(outcome)")
    }
}
