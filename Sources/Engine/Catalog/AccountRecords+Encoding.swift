package import Accounts
import Replication

extension AccountRecords {
    func encode(into out: inout FieldWriter) {
        out.put(self.table.generation)
        out.put(AccountChange(stored: self.table.accounts, masterKey: self.table.masterKey))
        out.put(self.keys.version)
        out.put(bytes: self.keys.key)
        out.put(bytes: self.keys.otherKey)
        out.list(self.confirmations) { $0.put($1) }
        out.list(self.audit.events) { $0.put($1) }
        if self.authority.version > 0 { out.put(self.authority) }
    }

    init?(_ reader: inout FieldReader) {
        guard let generation = reader.take(UInt64.self), let contents = reader.accountChange(),
            let version = reader.take(UInt64.self), let key = reader.bytes(), let otherKey = reader.bytes(),
            let confirmations = reader.list({ $0.confirmation() }), let events = reader.list({ $0.auditEvent() })
        else { return nil }
        self.init()
        do { try self.table.apply(contents) } catch { return nil }
        self.table.generation = generation
        self.keys = KeyRing(version: version, key: key, otherKey: otherKey)
        self.confirmations = confirmations
        self.audit = AuditLog(events: events)
        guard !reader.isAtEnd else { return }
        guard let authority = reader.authority() else { return nil }
        self.authority = authority
    }
}

extension AccountRecords.Command {
    func encode(into out: inout FieldWriter) {
        switch self {
        case .change(let change, let generation, let event):
            out.put(UInt8(1))
            out.put(change)
            out.put(generation)
            out.put(event)
        case .rotateKey(let old, let new, let masterKey, let event):
            out.put(UInt8(2))
            out.put(bytes: old)
            out.put(bytes: new)
            out.put(masterKey)
            out.put(event)
        case .confirm(let confirmation):
            out.put(UInt8(3))
            out.put(confirmation)
        case .record(let events):
            out.put(UInt8(4))
            out.list(events) { $0.put($1) }
        case .setAuthority(let authority, let events):
            out.put(UInt8(5))
            out.put(authority)
            out.list(events) { $0.put($1) }
        }
    }

    init?(_ reader: inout FieldReader) {
        switch reader.take(UInt8.self) {
        case 1:
            guard let change = reader.accountChange(), let generation = reader.take(UInt64.self),
                let event = reader.auditEvent()
            else { return nil }
            self = .change(change, basedOn: generation, event)
        case 2:
            guard let old = reader.bytes(), let new = reader.bytes(), old.count == 32, new.count == 32,
                let masterKey = reader.s3Key(), let event = reader.auditEvent()
            else { return nil }
            self = .rotateKey(old: old, new: new, masterKey: masterKey, event)
        case 3:
            guard let confirmation = reader.confirmation() else { return nil }
            self = .confirm(confirmation)
        case 4:
            guard let events = reader.list({ $0.auditEvent() }) else { return nil }
            self = .record(events)
        case 5:
            guard let authority = reader.authority(), let events = reader.list({ $0.auditEvent() }) else { return nil }
            self = .setAuthority(authority, audit: events)
        default: return nil
        }
    }
}

/// Users in a backup: "KAC1", then the change that stores them.
extension AccountChange {
    private static let magic = Array("KAC1".utf8)

    package var exported: [UInt8] {
        var out = FieldWriter()
        out.put(self)
        return Self.magic + out.bytes
    }

    /// Returns nil if the bytes are malformed, or of a later format.
    package init?(exported bytes: [UInt8]) {
        let change = bytes.dropFirst(Self.magic.count).withUnsafeBytes { bytes -> AccountChange? in
            var reader = FieldReader(bytes)
            let change = reader.accountChange()
            return reader.isAtEnd ? change : nil
        }
        guard bytes.starts(with: Self.magic), let change, change.removed.isEmpty,
            change.stored.count <= AccountTable.maxAccounts, change.stored.allSatisfy({ (try? $0.validate()) != nil })
        else { return nil }
        self = change
    }
}

extension FieldWriter {
    fileprivate mutating func put(_ key: S3Key) {
        self.put(key.id)
        self.put(key.secret)
    }

    fileprivate mutating func put(_ change: AccountChange) {
        self.list(change.stored) { $0.put($1) }
        self.list(change.removed) { $0.put($1) }
        self.list(change.masterKey.map { [$0] } ?? []) { $0.put($1) }
    }

    private mutating func put(_ account: Account) {
        self.record { record in
            record.put(account.name)
            record.put(UInt8(account.isEnabled ? 1 : 0))
            record.put(bytes: account.salt)
            record.list(account.credentials) { out, credential in
                for bytes in [credential.digest, credential.scram.storedKey, credential.scram.serverKey] {
                    out.put(bytes: bytes)
                }
                out.put(credential.s3)
            }
            record.list(account.grants) { out, grant in
                out.put(grant.space)
                out.put(grant.right.rawValue)
            }
            for rules in [account.redis.commands, account.redis.keys, account.redis.channels] {
                record.list(rules) { $0.put($1) }
            }
            guard account.credentials.contains(where: { $0.preparedScram != nil }) else { return }
            for credential in account.credentials {
                record.put(bytes: credential.preparedScram?.storedKey ?? [])
                record.put(bytes: credential.preparedScram?.serverKey ?? [])
            }
        }
    }

    fileprivate mutating func put(_ confirmation: AccountRecords.Confirmation) {
        self.put(confirmation.node.rawValue)
        self.put(confirmation.generation)
        self.put(confirmation.keyVersion)
    }

    fileprivate mutating func put(_ authority: AccountRecords.Authority) {
        self.put(authority.version)
        self.put(bytes: authority.secret)
    }

    fileprivate mutating func put(_ event: AuditEvent) {
        self.record { record in
            record.put(event.time)
            record.put(event.node)
            for text in [event.user, event.address, event.action] { record.put(text) }
            record.put(event.outcome.rawValue)
            record.put(event.count)
        }
    }
}

extension FieldReader {
    fileprivate mutating func s3Key() -> S3Key? {
        guard let id = self.text(), let secret = self.text(), id.utf8.count <= 128, secret.utf8.count <= 128 else {
            return nil
        }
        return S3Key(id: id, secret: secret)
    }

    fileprivate mutating func accountChange() -> AccountChange? {
        guard let stored = self.list({ $0.account() }), let removed = self.list({ $0.text() }),
            let keys = self.list({ $0.s3Key() })
        else { return nil }
        return AccountChange(stored: stored, removed: removed, masterKey: keys.first)
    }

    private mutating func account() -> Account? {
        guard var record = self.record(), let name = record.text(), let isEnabled = record.take(UInt8.self),
            let salt = record.bytes(), salt.count <= 64, let credentials = record.list({ $0.credential() }),
            let grants = record.list({ $0.grant() }), let commands = record.list({ $0.text() }),
            let keys = record.list({ $0.text() }), let channels = record.list({ $0.text() })
        else { return nil }
        var account = Account(name: name, salt: salt)
        account.isEnabled = isEnabled == 1
        account.credentials = credentials
        account.grants = grants
        account.redis = RedisRules(commands: commands, keys: keys, channels: channels)
        for at in credentials.indices where !record.isAtEnd {
            guard let storedKey = record.bytes(), let serverKey = record.bytes(), [0, 32].contains(storedKey.count),
                serverKey.count == storedKey.count
            else { return nil }
            if storedKey.isEmpty { continue }
            account.credentials[at].preparedScram = ScramVerifier(storedKey: storedKey, serverKey: serverKey)
        }
        return account
    }

    private mutating func credential() -> Credential? {
        guard let digest = self.bytes(), let storedKey = self.bytes(), let serverKey = self.bytes(),
            [digest, storedKey, serverKey].allSatisfy({ $0.count == 32 }), let s3 = self.s3Key()
        else { return nil }
        return Credential(digest: digest, scram: ScramVerifier(storedKey: storedKey, serverKey: serverKey), s3: s3)
    }

    private mutating func grant() -> Grant? {
        guard let space = self.text(), let right = self.take(UInt8.self).flatMap(Right.init(rawValue:)) else {
            return nil
        }
        return Grant(space: space, right: right)
    }

    fileprivate mutating func confirmation() -> AccountRecords.Confirmation? {
        guard let node = self.take(UInt32.self), let generation = self.take(UInt64.self),
            let keyVersion = self.take(UInt64.self)
        else { return nil }
        return AccountRecords.Confirmation(node: NodeID(node), generation: generation, keyVersion: keyVersion)
    }

    fileprivate mutating func authority() -> AccountRecords.Authority? {
        guard let version = self.take(UInt64.self), version > 0, let secret = self.bytes() else { return nil }
        return AccountRecords.Authority(version: version, secret: secret)
    }

    fileprivate mutating func auditEvent() -> AuditEvent? {
        guard var record = self.record(), let time = record.take(UInt64.self), let node = record.take(UInt32.self),
            let user = record.text(), let address = record.text(), let action = record.text(),
            let outcome = record.take(UInt8.self).flatMap(AuditEvent.Outcome.init(rawValue:)),
            let count = record.take(UInt32.self)
        else { return nil }
        return AuditEvent(
            time: time, node: node, user: user, address: address, action: action, outcome: outcome, count: count)
    }
}
