package import Accounts
package import Replication

/// The catalog's part of access control: users, the cluster's key and authority, the audit log, and how far each node
/// has followed.
package struct AccountRecords: Equatable, Sendable {
    package enum Command: Equatable, Sendable {
        /// Refused with `conflict` unless the table still has that generation.
        case change(AccountChange, basedOn: UInt64, AuditEvent)
        /// `masterKey` was derived from `old`, and is kept unless it has been replaced.
        case rotateKey(old: [UInt8], new: [UInt8], masterKey: S3Key, AuditEvent)
        case confirm(Confirmation)
        case record([AuditEvent])
        /// Only after `Feature.authority`. Refused unless its version is higher, so of two rotations at once only one
        /// counts.
        case setAuthority(Authority, audit: [AuditEvent])
    }

    /// The cluster's certificate authority. The catalog orders its versions, and does not interpret it.
    package struct Authority: Equatable, Sendable {
        /// 0 if there is none.
        package var version: UInt64
        package var secret: [UInt8]

        package init(version: UInt64 = 0, secret: [UInt8] = []) {
            self.version = version
            self.secret = secret
        }
    }

    /// A node enforces this generation of the table, and has saved this version of the keys.
    package struct Confirmation: Equatable, Sendable {
        package var node: NodeID
        package var generation: UInt64
        package var keyVersion: UInt64

        package init(node: NodeID, generation: UInt64 = 0, keyVersion: UInt64 = 0) {
            self.node = node
            self.generation = generation
            self.keyVersion = keyVersion
        }
    }

    package static let conflict = CatalogRefusal("another change of users came first: try again")
    /// Of all users as they are encoded, so that they fit in one request.
    package static let maxTableBytes = 512 << 10

    package internal(set) var table = AccountTable()
    /// Empty until the first rotation.
    package internal(set) var keys = KeyRing()
    package internal(set) var authority = Authority()
    package internal(set) var audit = AuditLog()
    /// Sorted by node.
    var confirmations: [Confirmation] = []

    package init() {}

    package func confirmation(of node: NodeID) -> Confirmation {
        self.confirmations.first { $0.node == node } ?? Confirmation(node: node)
    }

    /// Changes nothing if it throws.
    mutating func apply(_ command: Command, nodes: [NodeID]) throws(CatalogRefusal) {
        switch command {
        case .change(let change, let generation, let event):
            guard generation == self.table.generation else { throw Self.conflict }
            var table = self.table
            do { try table.apply(change) } catch { throw CatalogRefusal(error.reason) }
            guard AccountChange(stored: table.accounts).exported.count <= Self.maxTableBytes else {
                throw CatalogRefusal(
                    "all users together have at most \(Self.maxTableBytes >> 10) KiB of rights and rules")
            }
            self.table = table
            self.audit.append(event)
        case .rotateKey(let old, let new, let masterKey, let event):
            // The caller waits for the rotation that is under way.
            if self.keys.isRotating, self.keys.accepted.contains(old) { return }
            self.keys = self.keys.rotating(from: old, to: new)
            self.table.masterKey = self.table.masterKey ?? masterKey
            self.table.generation += 1
            self.audit.append(event)
        case .confirm(let confirmation):
            self.confirmations.removeAll { $0.node == confirmation.node }
            self.confirmations = (self.confirmations + [confirmation]).sorted { $0.node < $1.node }
            self.follow(nodes)
        case .record(let events):
            for event in events { self.audit.append(event) }
        case .setAuthority(let authority, let events):
            guard authority.version > self.authority.version else {
                throw CatalogRefusal("another command has just replaced the certificate authority: see `kintsugi ca`")
            }
            self.authority = authority
            for event in events { self.audit.append(event) }
        }
    }

    /// Forgets removed nodes, and takes the next step of a rotation if all others have saved this one.
    mutating func follow(_ nodes: [NodeID]) {
        self.confirmations.removeAll { !nodes.contains($0.node) }
        guard self.keys.isRotating, nodes.allSatisfy({ self.confirmation(of: $0).keyVersion >= self.keys.version })
        else {
            return
        }
        self.keys = self.keys.advanced
    }
}
