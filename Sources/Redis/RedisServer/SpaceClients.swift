package import Cache
import RedisProxy
package import Replication
import Sharding

/// This node's clients of one space: who listens to its channels, and who waits for its keys. Both are the space's, as its
/// keys are: what is published in one is heard by nobody in another. A client that goes on to another space listens on in
/// the first, and to UNSUBSCRIBE names the channels of the one that it has selected.
final class SpaceClients {
    let space: GroupID
    /// As SELECT names the first database of it.
    let firstDatabase: Int
    /// As whom the node speaks for itself there.
    ///
    /// One for each space: what a client sends to one waits for what it sent to another, and a space that nobody leads would
    /// hold up the subscriptions of all.
    let speaker: ConnectionID
    /// As whom it renews and ends its clients' claims in waiting lines. Nobody takes the replies.
    let lineSpeaker: ConnectionID
    var subscribers = Subscribers()
    var waiting = WaitingClients()
    /// Hashes of the scripts that have passed a trial at this node.
    var triedScripts: Set<Int> = []

    init(space: GroupID, firstDatabase: Int, speaker: ConnectionID, lineSpeaker: ConnectionID) {
        self.space = space
        self.firstDatabase = firstDatabase
        self.speaker = speaker
        self.lineSpeaker = lineSpeaker
    }
}

extension RedisServer {
    /// Of the space that the connection has selected.
    func clients(besides connection: RedisConnection) -> SpaceClients {
        if let clients = self.spaces[connection.space] { return clients }
        let clients = SpaceClients(
            space: connection.space, firstDatabase: connection.state.selected - connection.state.database,
            speaker: self.nextID(), lineSpeaker: self.nextID())
        self.spaces[connection.space] = clients
        self.speakers[clients.speaker] = clients
        return clients
    }

    var waitingCount: Int { self.spaces.values.reduce(0) { $0 + $1.waiting.clients.count } }

    /// What an entry of a space's log means for this node's clients, or a command of `client` alone.
    ///
    /// - Parameter shard: the group whose log has the entry, if the space has several.
    package func notice(_ notice: Notice, of client: ConnectionID, in space: GroupID, shard: GroupID? = nil) {
        switch notice {
        case .numberedMessage(let number, let kind, let channel, let text):
            let message = MessageHistory.Message(kind, channel: channel, text: text)
            self.hear(message, at: MessagePosition(shard: shard ?? space, count: number), in: space)
        case .messageCount(let count): self.hear(MessagePosition(shard: shard ?? space, count: count), in: space)
        case .slow(let microseconds, let words):
            guard let connection = self.connections[client] else { return }
            self.slowLog.add(.words(words), microseconds: microseconds, of: connection)
        case .invalidated(let invalidation): self.trackers.invalidate(invalidation, in: space, by: client)
        case .scriptRead(let keys): self.connections[client]?.scriptRead(keys, in: space)
        case .message, .changed, .settled, .ready, .vanished, .line, .overflowed, .forgotten:
            if let clients = self.spaces[space] { self.notice(notice, of: client, to: clients) }
        }
    }

    private func notice(_ notice: Notice, of client: ConnectionID, to clients: SpaceClients) {
        switch notice {
        case .message(let kind, let channel, let message): self.publish(kind, channel, message, to: clients)
        case .changed(let isByKey, let key, let event):
            func announce(inDatabase number: Int, to hears: (RedisConnection) -> Bool) {
                let channel =
                    isByKey ? "__keyspace@\(number)__:".utf8 + key.key : "__keyevent@\(number)__:".utf8 + event
                self.publish(.channel, channel, isByKey ? event : key.key, to: clients) { connection in
                    hears(connection) && (connection.port != .cluster || self.isMaster(of: key.key, in: clients.space))
                }
            }
            // Each client hears the number by which it knows the database.
            let hasTwoNumbers = key.database == 0 && clients.firstDatabase != 0
            announce(inDatabase: clients.firstDatabase + key.database) {
                !hasTwoNumbers || !$0.takesForZero(clients.space)
            }
            if hasTwoNumbers { announce(inDatabase: 0) { $0.takesForZero(clients.space) } }
        case .slow, .invalidated, .scriptRead, .numberedMessage, .messageCount: break
        case .settled(let command):
            guard clients.waiting.clients[client] != nil else { return }
            clients.waiting.settle(client, command)
            self.connections[client]?.send(ProxyFrame.settled(command))
        case .ready(let key): self.wake(key, clients)
        case .vanished(let key): self.streamVanished(key, clients)
        case .line(let notice): self.hear(notice, clients)
        case .overflowed:
            self.wakeAll(clients)
            self.endListeners(in: clients.space) { $0.mayHearKeyspaceEvents }
        case .forgotten(let listener):
            if listener == self.backend?.listener { clients.subscribers.sayAll() }
        }
    }

    /// Cluster clients listen to the events of a sharded cache at every master, so one of them has to tell each.
    private func isMaster(of key: [UInt8], in space: GroupID) -> Bool {
        guard let map = self.backend?.shards(of: space) else { return true }
        return self.discovery.announcesEvents(of: map.shards[map.position(of: HashSlot.of(key))].group)
    }

    /// A space's state was made anew, and nobody saw meanwhile which keys got elements: who waits asks again. Where what was
    /// published is lost too, who listens is told by the end of its connection.
    package func stateReplaced(in space: GroupID, hasSkipped: Bool) {
        self.trackers.stateReplaced(in: space)
        guard let clients = self.spaces[space] else { return }
        // A state that was started empty knows of no subscribers.
        clients.subscribers.sayAll()
        self.backend?.setAwaited(clients.waiting.keys, true, in: space)
        self.wakeAll(clients)
        if hasSkipped { self.endListeners(in: space) }
    }

    /// Nothing comes from it any more.
    package func spaceDropped(_ space: GroupID) {
        self.trackers.spaceDropped(space)
        guard let clients = self.spaces[space] else { return }
        self.endListeners(in: space)
        // Their batches will get no reply.
        for id in clients.subscribers.saying.compactMap(\.connection) { self.connections[id]?.close() }
        // After a restore, a worker has to reconnect, and would exit at an error.
        let successor = self.backend?.space(numbered: UInt32(clamping: clients.firstDatabase))
        let isReplaced = successor != nil && successor != space
        for id in clients.waiting.clients.keys {
            if isReplaced { self.connections[id]?.cutOff() } else { _ = self.unblock(id, .spaceDropped) }
        }
        self.spaces[space] = nil
        self.speakers[clients.speaker] = nil
        self.backend?.closed(clients.speaker)
        self.backend?.closed(clients.lineSpeaker)
    }

    /// A restore gives a cache's number to another group. Connections that selected it end, so that their clients
    /// select it again.
    ///
    /// - Parameter haveParted: whether the group has another number now, or the number another group.
    func followNumbers(haveParted: (GroupID, UInt32) -> Bool) {
        var verdicts: [Selection: Bool] = [:]
        func isOutdated(_ space: GroupID, _ number: Int) -> Bool {
            guard space != .default else { return false }
            let selection = Selection(space: space, number: UInt32(clamping: number))
            let verdict = verdicts[selection] ?? haveParted(space, selection.number)
            verdicts[selection] = verdict
            return verdict
        }
        for clients in self.spaces.values where isOutdated(clients.space, clients.firstDatabase) {
            self.spaceDropped(clients.space)
        }
        for connection in self.connections.values
        where !connection.isClosing && isOutdated(connection.space, connection.state.selected) {
            connection.closeAfterReplies()
        }
        // Rights were resolved by the spaces' names.
        self.users = [:]
    }

    private struct Selection: Hashable {
        var space: GroupID
        var number: UInt32
    }

    private func endListeners(in space: GroupID, where hasMissed: (Subscription) -> Bool = { _ in true }) {
        for connection in self.connections.values
        where connection.subscriptions.contains(where: { $0.space == space && hasMissed($0) }) {
            connection.close()
        }
    }
}

extension Subscription {
    var mayHearKeyspaceEvents: Bool {
        guard self.kind == .pattern else { return self.kind == .channel && self.name.starts(with: "__key".utf8) }
        return zip(self.name.prefix { !"*?[\\".utf8.contains($0) }, "__key".utf8).allSatisfy { $0 == $1 }
    }
}
