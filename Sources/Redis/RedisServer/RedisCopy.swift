import Cache
import Listening
import NIOCore
import Replication
import Sharding

/// A space on its way to a client as one file of Redis's. Nobody knows before how long it will be: a mark says what ends it.
/// Redis sends a replica its data so, and `redis-cli --rdb` takes it.
package struct RedisCopy: Sendable {
    /// The token of the backup's hold whose state is wanted. Nil for the present state.
    let moment: UInt64?
    private let channel: any Channel
    private let mark: [UInt8]
    /// The connection is closed if the export's client reads nothing for this long.
    private static let patience = TimeAmount.seconds(60)

    init(_ channel: any Channel, of moment: UInt64?) {
        self.moment = moment
        self.channel = channel
        self.mark = (0..<40).map { _ in "0123456789abcdef".utf8.randomElement()! }
    }

    package var isWanted: Bool { self.channel.isActive }

    /// Nothing is ready yet: a line without anything in it, as Redis sends.
    package func keepAlive() { self.channel.writeAndFlush(ByteBuffer(string: "\n"), promise: nil) }

    /// In place of the file.
    package func refuse(_ reason: String) {
        let channel = self.channel
        channel.writeAndFlush(ByteBuffer(string: "-\(reason)\r\n")).whenComplete { _ in channel.close(promise: nil) }
    }

    /// The file's first bytes. This and what follows waits until the client has taken them: never on an event loop.
    package func begin() throws { try self.write(Array("$EOF:".utf8) + self.mark + Array("\r\n".utf8)) }

    package func write(_ bytes: [UInt8]) throws {
        let channel = self.channel
        let written = channel.writeAndFlush(ByteBuffer(bytes: bytes))
        let watch = channel.eventLoop.scheduleTask(in: Self.patience) { channel.close(promise: nil) }
        defer { watch.cancel() }
        try written.wait()
    }

    /// - Parameter isWhole: else the client finds that it ends early.
    package func end(isWhole: Bool) {
        if isWhole { try? self.write(self.mark) }
        self.channel.close(promise: nil)
    }
}

extension RedisConnection {
    static let isSaved = """
        ERR nothing is left to save: each write is on the nodes' disks before it is acknowledged. For a backup: \
        kintsugi space export SPACE FILE, or redis-cli --rdb FILE
        """
    static let isNoMaster = """
        ERR this is no master for replicas of Redis's. For a copy: kintsugi space export SPACE FILE, or redis-cli --rdb FILE
        """

    /// REPLCONF, as `redis-cli --rdb` says what it takes.
    func copyOptions(_ arguments: RedisArguments) {
        for at in stride(from: 1, to: arguments.count - 1, by: 2) {
            if arguments.isWord(at, "capa"), arguments.isWord(at + 1, "eof") { self.copying.takesMark = true }
            if arguments.isWord(at, "shard") { self.copying.shard = integer(arguments[at + 1]) }
            if arguments.isWord(at, "moment") { self.copying.moment = integer(arguments[at + 1]) }
            if arguments.isWord(at, "rdb-only") { self.copying.isFileOnly = !arguments.isWord(at + 1, "0") }
        }
        self.answer { $0.ok() }
    }

    /// SYNC. From here on the connection is the copy's, and ends with it.
    func copyOut() {
        // A replica of Redis's would come again as soon as it has all.
        guard self.copying.takesMark, self.copying.isFileOnly else { return self.fail(Self.isNoMaster) }
        guard self.executing == nil, self.replies.owed.isEmpty, let backend = self.server.backend, let context else {
            return self.fail("ERR SYNC has to come alone")
        }
        var group = self.space
        if let shards = self.shards?.shards {
            guard let shard = self.copying.shard, shard >= 1, shard <= shards.count else {
                return self.fail("ERR this cache has \(shards.count) shards: use `kintsugi space export`")
            }
            group = shards[Int(shard) - 1].group
        }
        self.flush()
        self.isClosing = true
        backend.copy(group, to: RedisCopy(context.channel, of: self.copying.moment.map(UInt64.init(bitPattern:))))
    }
}
