import Accounts
import Authentication
import Catalog
import Formats
import Journal
import Listening
import Logging
import NIOCore
import NodeCore
import Replication

/// Audit events on their way to the catalog.
struct AuditBacklog {
    var log = AuditLog()
    var isRecording = false
}

/// Enforces the catalog's users and keys at this node, as `AccessFollower` decides.
extension Runtime {
    /// This many audit events of each kind may wait at a node. The oldest are dropped.
    private static let maxPendingAuditEvents = 256

    var authenticator: Authenticator { self.configuration.authenticator }

    var masterKey: S3Key { self.core.accounts.table.masterKey ?? S3Key(clusterKey: self.directory.seed.key) }

    /// At each tick. Not while replies are delivered, because it may close connections.
    func followAccounts() {
        guard self.hasServed else { return }
        let steps = self.access.steps(self.core.accounts, self.core.register, now: Clock.monotonic)
        for step in steps { self.perform(step) }
    }

    private func perform(_ step: AccessFollower.Step) {
        switch step {
        case .publish(let table, let leaseEnd): self.authenticator.publish(table, leaseEnd: leaseEnd.nanoseconds)
        case .reviewLogins: self.tellServices(.accountsChanged)
        case .readCatalog: self.catchUp { self.access.catalogRead($0 ? self.core.accounts.table : nil) }
        case .useKeys(let ring):
            self.nodes.keyRing = ring
            self.peerKeys.replace(with: ring.accepted)
            self.logger.notice(ring.isRotating ? "the cluster key is being rotated" : "the cluster key was replaced")
        case .saveKeys(let ring):
            var nodes = self.nodes
            nodes.keyRing = ring
            self.snapshots.perform { [directory, inbox, nodes] in
                do {
                    try directory.keep(nodes)
                    inbox.keysSaved(failure: nil)
                } catch { inbox.keysSaved(failure: "\(error)") }
            }
        case .confirm(let confirmation):
            self.change(accounts: .confirm(confirmation)) { _ in self.access.confirmationEnded() }
        }
    }

    func keysSaved(failure: String?) {
        if let failure, !self.access.keys.isFailing {
            self.logger.error("cannot save the new cluster key: the rotation waits", metadata: ["reason": "\(failure)"])
        }
        self.access.keysSaved(isDurable: failure == nil, now: Clock.monotonic)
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
        self.audit.log.append(event, limit: Self.maxPendingAuditEvents)
    }

    /// Once a second, so a flood of wrong passwords costs one small entry a second.
    func flushAudit() {
        for var event in self.authenticator.takeEvents() {
            event.node = self.identity.node.rawValue
            if event.outcome != .denied { self.log(event) }
            self.audit.log.append(event, limit: Self.maxPendingAuditEvents)
        }
        let events = self.audit.log.events
        guard !events.isEmpty, !self.audit.isRecording, self.hasServed, self.core.hasAgreed(on: .users) else { return }
        self.audit = AuditBacklog(isRecording: true)
        self.write(CatalogCommand.accounts(.record(events)).encoded(), to: .system) { answer in
            self.audit.isRecording = false
            if case .reply = answer { return }
            // After an unknown outcome an event may appear twice, which is better than not at all.
            let later = self.audit.log.events
            self.audit.log = AuditLog(events: events)
            for event in later { self.audit.log.append(event, limit: Self.maxPendingAuditEvents) }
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
