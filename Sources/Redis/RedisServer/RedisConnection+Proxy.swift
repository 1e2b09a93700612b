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

/// The requests of `kintsugi proxy`. `ProxiedConnection` decides what follows from them.
extension RedisConnection {
    /// They are taken within a transaction too, and are no part of it.
    func runForProxy(_ arguments: RedisArguments) {
        let request = ProxyRequest((0..<arguments.count).map { Array(arguments[$0]) })
        guard let request, request == .greeting || request == .survey || self.proxy != nil else {
            return self.fail("ERR this command is for `kintsugi proxy`")
        }
        guard request == .greeting || self.isAuthenticated else { return self.fail("NOAUTH Authentication required.") }
        switch request {
        case .greeting: self.greetProxy()
        case .space: self.markSpace()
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

    private func markSpace() {
        guard !self.server.outage.affects(self.space), let mark = self.server.backend?.mark(of: self.space) else {
            return self.cutOff()
        }
        self.answer { $0.simple(mark.text.utf8) }
    }

    /// It depends on no space, because the proxy's user may have no cache.
    private func confirmHealth() {
        guard !self.server.outage.isCutOff else { return self.cutOff() }
        self.proxy?.isProbe = true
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
