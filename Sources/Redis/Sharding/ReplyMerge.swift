import Cache
import NodeCore
import Replication

/// What became of a command at one shard, or at all.
struct ShardReply: Equatable {
    var outcome = Reply.Outcome.answered
    var bytes: [UInt8] = []

    static func error(_ text: String) -> ShardReply { ShardReply(bytes: Array("-\(text)\r\n".utf8)) }

    /// Why the shard has not carried out the command, or may not have.
    fileprivate var failure: String? {
        switch self.outcome {
        case .answered:
            self.bytes.first == UInt8(ascii: "-")
                ? String(decoding: self.bytes.dropFirst().dropLast(2), as: UTF8.self) : nil
        case .copies: nil
        case .refused(.outOfMemory): "OOM command not allowed when used memory > 'maxmemory'."
        case .refused(let refusal): "BUSY a shard refuses the command (\(refusal)): try again"
        default: "a shard did not answer in time"
        }
    }
}

/// How the shards' replies make the client's.
enum ReplyMerge {
    case first, sum, greatest, concatenation
    /// MGET, with the shard of each key.
    case values(owners: [Int])
    /// SCRIPT EXISTS.
    case conjunction
    case anyKey
    /// The cursors at which the scanned shard and the next one begin.
    case scan(start: Int, next: Int)
    /// WAIT.
    case fewestCopies
    case error(String)

    /// A write that some shard has applied, or may have, never gets an error that says that nothing was written.
    ///
    /// - Parameter turn: varies the choice of `anyKey`.
    func merge(_ replies: [(shard: Int, reply: ShardReply)], isWrite: Bool, turn: Int) -> ShardReply {
        let failed = replies.map(\.reply).filter { $0.failure != nil }
        guard let first = failed.first, let reason = first.failure else { return self.merge(successes: replies, turn) }
        if let unknown = failed.first(where: { $0.outcome == .unknown }) { return unknown }
        if isWrite, failed.count < replies.count {
            return .error("UNKNOWN only some shards have applied it: \(reason)")
        }
        if case .refused = first.outcome { return .error(reason) }
        return first
    }

    private func merge(successes replies: [(shard: Int, reply: ShardReply)], _ turn: Int) -> ShardReply {
        var readers = replies.map { ReplyReader(rest: $0.reply.bytes[...]) }
        var out = ReplyBuffer()
        func heads() -> [Int] { readers.indices.map { readers[$0].number() } }
        switch self {
        case .first: return replies[0].reply
        case .error(let text): return .error(text)
        case .fewestCopies:
            let counts = replies.map { if case .copies(let count) = $0.reply.outcome { count } else { 0 } }
            return ShardReply(outcome: .copies(counts.min() ?? 0))
        case .anyKey:
            let found = replies.filter { $0.reply.bytes.first == UInt8(ascii: "$") }
            guard found.isEmpty else { return found[turn % found.count].reply }
            out.null()
        case .sum: out.integer(Int64(heads().reduce(0, +)))
        case .greatest: out.integer(Int64(heads().max() ?? 0))
        case .concatenation:
            out.array(heads().reduce(0, +))
            return ShardReply(bytes: out.bytes + readers.flatMap(\.rest))
        case .conjunction:
            let count = heads()[0]
            out.array(count)
            for _ in 0..<count { out.integer(heads().contains(0) ? 0 : 1) }
        case .values(let owners):
            out.array(heads().reduce(0, +))
            let places = Dictionary(uniqueKeysWithValues: zip(replies.map(\.shard), 0...))
            return ShardReply(bytes: out.bytes + owners.flatMap { readers[places[$0]!].value() })
        case .scan(let start, let next):
            var reader = readers.first ?? ReplyReader(rest: ArraySlice("*2\r\n$1\r\n0\r\n*0\r\n".utf8))
            let (_, _, cursor) = (reader.number(), reader.number(), reader.number())
            out.array(2)
            out.bulk(Int64(cursor == 0 ? next : start + cursor))
            return ShardReply(bytes: out.bytes + reader.rest)
        }
        return ShardReply(bytes: out.bytes)
    }
}

/// Reads a reply that a cache's state machine has made.
private struct ReplyReader {
    var rest: ArraySlice<UInt8>

    /// The digits of the next line.
    mutating func number() -> Int {
        let line = self.rest.prefix { $0 != UInt8(ascii: "\r") }
        self.rest = self.rest.dropFirst(line.count + 2)
        return line.reduce(0) { (0x30...0x39).contains($1) ? $0 * 10 + Int($1 - 0x30) : $0 }
    }

    /// A bulk string or a null, as it is encoded.
    mutating func value() -> ArraySlice<UInt8> {
        let (all, length) = (self.rest, self.number())
        if all.first == UInt8(ascii: "$") { self.rest = self.rest.dropFirst(length + 2) }
        return all[..<self.rest.startIndex]
    }
}
