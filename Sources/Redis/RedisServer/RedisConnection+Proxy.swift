import Accounts
import AdminAPI
import Authentication
import Cache
import Digests
import NIOCore
import Node
import NodeCore
import RedisProxy
import Replication
import Sharding

/// The requests of `kintsugi proxy`. `ProxiedConnection` decides what follows from them.
extension RedisConnection {
    /// They are taken within a transaction too, and are no part of it.
    func runForProxy(_ arguments: RedisArguments) {
        // Like the subcommands of CLIENT, it does not use up the exception that CLIENT CACHING has made.
        self.lastCommand = "client|proxy"
        let request = ProxyRequest((0..<arguments.count).map { Array(arguments[$0]) })
        guard let request, request == .greeting || request == .survey || self.proxy != nil else {
            return self.fail("ERR this command is for `kintsugi proxy`")
        }
        guard request == .greeting || self.isAuthenticated else { return self.fail("NOAUTH Authentication required.") }
        switch request {
        case .greeting: self.greetProxy()
        case .home(let name): self.enterHome(named: name)
        case .space(let seen): self.markSpace(after: seen)
        case .hold: self.holdMessages()
        case .resume(let positions): self.resumeMessages(after: positions)
        case .health: self.confirmHealth()
        case .survey: self.survey()
        case .announce(let next): self.proxy?.announce(next)
        case .attach(let lane, let epoch, let resumedEpoch): self.attach(lane, epoch: epoch, resuming: resumedEpoch)
        case .rewatch(let keys):
            self.rewatch(keys, RedisArguments(bytes: arguments.bytes, ranges: Array(arguments.ranges[1...])))
        }
    }

    /// Closes a proxy's connection, whose unanswered requests then go to another node. Returns false for any other client.
    func leaveToProxy() -> Bool {
        guard self.proxy != nil else { return false }
        self.flush()
        self.cutOff()
        return true
    }

    private func greetProxy() {
        guard let backend = self.server.backend else { return self.close() }
        guard !self.lacks(.proxyLanes) else { return self.fail(Self.needsUpgrade) }
        guard backend.hasServed, backend.hasAgreed(on: .proxyLanes) else { return self.cutOff() }
        self.proxy = self.proxy ?? ProxiedConnection()
        self.answer { $0.ok() }
    }

    /// Of the selected cache.
    var shardGroups: [GroupID] { self.shards?.shards.map(\.group) ?? [self.space] }

    private func enterHome(named name: [UInt8]) {
        guard self.state.transaction == nil else { return self.fail("ERR a transaction is of one space") }
        self.proxy?.home = name
        guard self.server.discovery.source?.number(ofCache: name) == nil else { return self.select(0) }
        // It may be a cache that this node has not heard of yet.
        self.submit(.read, [], .selection(0), to: .system)
    }

    private func markSpace(after seen: [ShardPosition]) {
        guard let backend = self.server.backend, !self.server.outage.affects(self.space),
            let mark = backend.mark(of: self.space)
        else { return self.cutOff() }
        let groups = self.shardGroups
        let fates = seen.filter { groups.contains($0.shard) }.map(backend.fate)
        guard !fates.contains(.lost) else {
            self.fail("NOQUORUM nothing was written: the cache has lost writes that this connection may have seen")
            return self.closeAfterReplies()
        }
        guard !fates.contains(.unknown) else { return self.cutOff() }
        self.proxy?.history.enter(self.space, breaks: backend.breaks(of: self.space))
        // An idle client's positions would otherwise become older than the terms that the catalog remembers.
        if !fates.isEmpty { _ = self.tellProgress() }
        self.answer { $0.simple(mark.text.utf8) }
    }

    private func holdMessages() {
        guard self.subscriptions.isEmpty else { return self.fail("ERR the connection has subscribed already") }
        self.proxy?.holdsMessages = true
        self.answer { $0.ok() }
    }

    // MARK: What the client may have seen

    /// Ends the connection, and returns false, if its cache may have lost something that the client has seen.
    func keepsHistory() -> Bool {
        guard self.proxy?.history.follows(self.space) == true, let breaks = self.server.backend?.breaks(of: self.space),
            self.proxy?.history.isBroken(breaks: breaks) == true
        else { return true }
        self.cutOff()
        return false
    }

    /// To be called before anything that shows the cache's state. If it returns false, the connection has ended instead.
    func tellProgress() -> Bool {
        guard self.keepsHistory() else { return false }
        guard self.proxy?.history.follows(self.space) == true,
            let positions = self.server.backend?.losablePositions(in: self.space),
            let frames = self.proxy?.history.frames(for: positions)
        else { return true }
        self.replies.output.writeBytes(frames)
        return true
    }

    /// Sends what answers no request.
    func send(_ frame: ProxyFrame) {
        guard self.proxy?.holdsMessages == false, self.tellProgress() else { return }
        self.pushUnframed(frame.encoded)
    }

    // MARK: The proxy's other requests

    /// It depends on no space, because the proxy's user may have no cache.
    private func confirmHealth() {
        self.proxy?.isProbe = true
        guard !self.server.outage.isCutOff else { return self.write(ProxyRequest.cutOffNotice) }
        self.answer { $0.ok() }
    }

    private func survey() {
        guard var survey = self.server.backend?.survey() else { return self.cutOff() }
        if let account = self.state.user?.login.account {
            survey.spaces.removeAll { account.right(in: $0.name) == nil }
        }
        self.answer { $0.bulk(AdminJSON.encode(survey)) }
    }

    private func attach(_ lane: UInt64, epoch: UInt64, resuming resumedEpoch: UInt64) {
        if let account = self.state.user?.login.account, !account.has(.write, in: self.server.name(of: self.space)) {
            // It is no mistake of the client, so it does not break a transaction.
            return self.answer { $0.error("NOPERM this user has no permissions to write in this space") }
        }
        let owner = SHA256.digest(of: Array(self.userName.utf8)).prefix(8).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        guard let command = self.proxy?.attach(owner: owner, lane: lane, epoch: epoch, resumedEpoch: resumedEpoch)
        else {
            return
        }
        self.submit(.write, command, .attachment)
    }

    /// - Parameter arguments: as those of a WATCH of the same keys.
    private func rewatch(_ keys: [[UInt8]], _ arguments: RedisArguments) {
        if let user = self.state.user, !self.permits(user, CommandTable.spec(.watch), arguments) { return }
        for key in keys { self.state.watch(key, from: WatchMark(database: self.state.database, index: 0)) }
        self.state.rollbacksAtWatch = self.server.backend?.rollbacks(of: self.space)
        guard self.state.watchedBytes <= Self.maxWatchedBytes else {
            self.state.unwatch()
            return self.fail("ERR too many keys are watched")
        }
        self.answer { $0.ok() }
    }
}
