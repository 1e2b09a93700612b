import Accounts
import Authentication
import Catalog
import Formats
import Journal
import Listening
import Logging
import NIOCore
import NodeCore
import Platform
import Replication

/// How far this node has followed the catalog's accounts. Times are by `monotonicNow`.
struct AccountFollowing {
    /// What the servers enforce; nil until the node serves.
    var table: AccountTable?
    var publishedLeaseEnd: UInt64 = 0
    var wasCurrent = false
    var leaseEnd: UInt64 = 0
    var renewalDue: UInt64 = 0
    var isRenewing = false
    var isConfirming = false
    /// The version of the cluster's keys that is on this node's disk.
    var savedKeyVersion: UInt64 = 0
    var isSavingKeys = false
    var isKeySaveFailing = false
    /// Events that the catalog has not taken yet.
    var audit = AuditLog()
    var isRecording = false
}

/// Enforces the catalog's users and keys at this node. A cluster without users sends nothing for it.
extension Runtime {
    private static let renewalInterval: UInt64 = 1_000_000_000
    private static let maxPendingAuditEvents = 256

    var authenticator: Authenticator { self.configuration.authenticator }

    var masterKey: S3Key { self.core.accounts.table.masterKey ?? S3Key(clusterKey: self.directory.seed.key) }

    /// At each tick.
    func followAccounts() {
        guard self.hasServed else { return }
        self.publishAccounts()
        self.renewLease()
        self.followKeys()
        self.confirmAccounts()
    }

    func publishAccounts() {
        let latest = self.core.accounts.table
        // The catalog goes back for a moment while its state is rebuilt.
        let isNewer = self.accounts.table.map { $0.generation < latest.generation } ?? true
        if isNewer { self.accounts.table = latest }
        if isNewer || self.accounts.publishedLeaseEnd != self.accounts.leaseEnd {
            self.accounts.publishedLeaseEnd = self.accounts.leaseEnd
            self.authenticator.publish(self.accounts.table ?? latest, leaseEnd: self.accounts.leaseEnd)
        }
        let isCurrent = self.authenticator.isCurrent
        if isNewer || isCurrent != self.accounts.wasCurrent { self.tellServices(.accountsChanged) }
        self.accounts.wasCurrent = isCurrent
    }

    private func renewLease() {
        let began = monotonicNow()
        guard self.accounts.table?.accounts.isEmpty == false, !self.accounts.isRenewing,
            began >= self.accounts.renewalDue
        else { return }
        self.accounts.isRenewing = true
        self.catchUp { isCurrent in
            self.accounts.isRenewing = false
            guard isCurrent else { return }
            let generation = self.core.accounts.table.generation
            // Not while replies are delivered, because it may close connections.
            self.loop.assumeIsolated().execute {
                guard !self.services.isEmpty, self.core.accounts.table.generation >= generation else { return }
                self.accounts.leaseEnd = began + Authenticator.lease
                self.accounts.renewalDue = began + Self.renewalInterval
                self.publishAccounts()
            }
        }
    }

    private func confirmAccounts() {
        guard self.accounts.wasCurrent, !self.accounts.isConfirming, let table = self.accounts.table else { return }
        let node = self.identity.node
        let own = AccountRecords.Confirmation(
            node: node, generation: table.generation, keyVersion: self.accounts.savedKeyVersion)
        guard own != self.core.accounts.confirmation(of: node), table.generation > 0,
            self.core.register.nodes.contains(where: { $0.member.node == node })
        else { return }
        self.accounts.isConfirming = true
        self.change(accounts: .confirm(own)) { _ in self.accounts.isConfirming = false }
    }

    // MARK: The cluster's key

    private func followKeys() {
        let keys = self.core.accounts.keys
        if keys.succeeds(self.nodes.keyRing) {
            self.nodes.keyRing = keys
            self.peerKeys.replace(with: keys.accepted)
            self.logger.notice(keys.isRotating ? "the cluster key is being rotated" : "the cluster key was replaced")
        }
        guard self.nodes.keyVersion > self.accounts.savedKeyVersion, !self.accounts.isSavingKeys else { return }
        self.accounts.isSavingKeys = true
        let (directory, nodes) = (self.directory, self.nodes)
        self.snapshots.perform { [inbox] in
            do {
                try directory.keep(nodes)
                inbox.keysSaved(nodes.keyVersion, failure: nil)
            } catch { inbox.keysSaved(nodes.keyVersion, failure: "\(error)") }
        }
    }

    func keysSaved(_ version: UInt64, failure: String?) {
        defer { self.accounts.isKeySaveFailing = failure != nil }
        guard let failure else { return (self.accounts.savedKeyVersion, self.accounts.isSavingKeys) = (version, false) }
        if !self.accounts.isKeySaveFailing {
            self.logger.error("cannot save the new cluster key: the rotation waits", metadata: ["reason": "\(failure)"])
        }
        self.loop.assumeIsolated().scheduleTask(in: .seconds(1)) { self.accounts.isSavingKeys = false }
    }

    // MARK: The audit log

    /// The node's own log gets every command, also if the catalog cannot be reached.
    func log(_ event: AuditEvent) {
        self.logger.notice(
            "audit",
            metadata: [
                "user": "\(event.user)", "client": "\(event.address)", "action": "\(event.action)",
                "outcome": "\(event.outcome)", "count": "\(event.count)",
            ])
    }

    func record(_ event: AuditEvent) {
        self.log(event)
        self.accounts.audit.append(event, limit: Self.maxPendingAuditEvents)
    }

    /// Once a second, so a flood of wrong passwords costs one small entry a second.
    func flushAudit() {
        for var event in self.authenticator.takeEvents() {
            event.node = self.identity.node.rawValue
            if event.outcome != .denied { self.log(event) }
            self.accounts.audit.append(event, limit: Self.maxPendingAuditEvents)
        }
        let events = self.accounts.audit.events
        guard !events.isEmpty, !self.accounts.isRecording, self.hasServed, self.core.hasAgreed(on: .users) else {
            return
        }
        (self.accounts.audit, self.accounts.isRecording) = (AuditLog(), true)
        self.write(CatalogCommand.accounts(.record(events)).encoded(), to: .system) { answer in
            self.accounts.isRecording = false
            if case .reply = answer { return }
            // After an unknown outcome an event may appear twice, which is better than not at all.
            let later = self.accounts.audit.events
            self.accounts.audit = AuditLog(events: events)
            for event in later { self.accounts.audit.append(event, limit: Self.maxPendingAuditEvents) }
        }
    }

    /// Answers with why it was not done, or with nil.
    func change(accounts command: AccountRecords.Command, _ answer: @escaping (SpaceRefusal?) -> Void) {
        self.write(CatalogCommand.accounts(command).encoded(), to: .system) { reply in
            switch reply {
            case .reply(let bytes):
                answer(CatalogCommand.refusal(in: bytes).map { SpaceRefusal(.refused, $0.description) })
            case .refused(let refusal):
                answer(SpaceRefusal(.notInTime, "the node refused the request (\(refusal)): try again"))
            case .notDone:
                answer(SpaceRefusal(.notInTime, "nothing was changed: no majority of the nodes could be reached"))
            case .unknown: answer(SpaceRefusal(.notInTime, "timed out with an unknown outcome: check `kintsugi audit`"))
            }
        }
    }
}

extension ClusterSeed {
    var keyRing: KeyRing {
        get { KeyRing(version: self.keyVersion, key: self.key, otherKey: self.otherKey) }
        set { (self.keyVersion, self.key, self.otherKey) = (newValue.version, newValue.key, newValue.otherKey) }
    }
}
