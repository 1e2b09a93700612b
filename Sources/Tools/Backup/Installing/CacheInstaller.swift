import BackupFormat
import Cache
import Client

/// Gives a cache its keys in pieces, which each replica runs exactly once and without replies. So nothing is read back.
struct CacheInstaller {
    /// So many are sent before their replies are awaited.
    private static let piecesAtOnce = 4
    /// A cache gets a connection's patience once more for every so many pieces that it has to run in one command.
    private static let piecesPerWait = 500

    private let connection: CacheConnection
    private let sender: CacheSender
    private let hasOneDatabase: Bool
    private let progress: (Int) throws -> Void

    init(number: Int, in cluster: ClusterClient, progress: @escaping (Int) throws -> Void) {
        let addresses = CacheAddresses(cluster.nodes.map { ($0.id, $0.redis) }, access: cluster.access)
        self.connection = CacheConnection(addresses: addresses, number: number)
        self.sender = CacheSender(addresses: addresses, number: number)
        self.hasOneDatabase = number != 0
        self.progress = progress
    }

    /// Into an empty cache with as many shards, which has no clients yet.
    ///
    /// - Parameter room: the most bytes that it may take. It evicts nothing, and throws `NoRoom` instead.
    func fill(with shards: [CacheMachine], room: Int) throws {
        try self.sender.configure([CacheSetting.quota.rawValue: "\(room)"])
        var libraries: [[UInt8]] = []
        for shard in shards {
            var writer = self.writer(holds: false)
            try shard.forEachPart { part in
                if case .function(let code) = part, shard === shards.first { libraries.append(code) }
                if case .value(let value) = part { try writer.add(value) }
                if writer.waitingSteps >= Self.piecesAtOnce { try self.send(writer.takeSteps()) }
            }
            writer.end()
            try self.send(writer.takeSteps() + [writer.finishingStep].compactMap { $0 })
        }
        // The first shard passes these on to the others.
        _ = try self.sender.load { body in for code in libraries { try body(.function(code)) } }
        if let settings = shards.first?.settings { try self.sender.configure(settings) }
    }

    /// Replaces the keys, functions and settings of a cache without shards in one step. Its clients go on until then.
    ///
    /// - Parameter empties: false keeps the keys and functions that the parts lack.
    /// - Throws: `NoRoom` if the nodes cannot hold the pieces.
    func replace(settings: [String: String], empties: Bool, parts: CacheSender.Source) throws {
        var writer = self.writer(holds: true)
        // Subscribers would get an event for every key.
        writer.configure([CacheSetting.keyspaceEvents.rawValue: ""])
        if empties { writer.removeAll() }
        var pieceCount = 0
        func sendWaiting() throws {
            pieceCount += writer.waitingSteps
            try self.send(writer.takeSteps())
        }
        do {
            try parts { part in
                if case .function(let code) = part { writer.add(library: code) }
                if case .value(let value) = part { try writer.add(value) }
                if writer.waitingSteps >= Self.piecesAtOnce { try sendWaiting() }
            }
            writer.configure(settings)
            writer.end()
            try sendWaiting()
        } catch {
            // If this fails too, the cache forgets the pieces by itself.
            _ = try? Impatience.after(seconds: 3) { try self.connection.run([writer.cancellingStep]) }
            throw error is NoRoom ? error : BackupError("\(error). \(SpaceRestorer.nothingReplaced)")
        }
        if let step = writer.finishingStep { try self.finish(step, waits: 1 + pieceCount / Self.piecesPerWait) }
    }

    private func writer(holds: Bool) -> InstallWriter {
        InstallWriter(id: .random(in: 0 ... .max), holds: holds, hasOneDatabase: self.hasOneDatabase)
    }

    private func send(_ steps: [[[UInt8]]]) throws {
        guard !steps.isEmpty else { return }
        do { _ = try self.connection.run(steps) } catch {
            guard error.code == ClientError.outOfMemory else { throw error }
            throw NoRoom(description: error.description)
        }
        try self.progress(steps.joined().reduce(0) { $0 + $1.count })
    }

    private func finish(_ step: [[UInt8]], waits: Int) throws {
        let replies: [RedisReply]
        do { replies = try self.connection.replies(to: [step], in: 0) } catch {
            guard waits == 1 || Impatience.objection != nil else { return try self.finish(step, waits: waits - 1) }
            throw BackupError("\(error). The space is either as it was or as restored")
        }
        for case .error(let text) in replies { throw BackupError("installing its contents: \(text)") }
    }
}
