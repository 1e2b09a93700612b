package import Replication

/// Commands of the system group. A command is u8 kind, body.
package enum CatalogCommand: Sendable {
    /// A fault as one observer knows it so far: an incident with one account.
    case report(LegacyRecord)
    /// Answered with the space, as `drop` is.
    case create(SpaceTable.Wish)
    case drop(name: String)
    /// From version 10 on. It is refused if `SpaceTable.hasDroppedAny(from:)`, so a late copy cannot bring a space back.
    case createOnce(SpaceTable.Wish, firstGroup: UInt32)
    /// From version 10 on. A late copy cannot drop another space of the same name.
    case dropGroup(GroupID)
    case alter(SpaceTable.Change)
    /// For a database or a bucket, from version 7 on. 0 removes the quota.
    case setQuota(name: String, bytes: UInt64)
    /// A node's disk was replaced, and no group counts the old one any more: nothing that it says counts.
    case retire(MemberID)
    /// Who leads the groups whose terms the catalog gives out, and whose copies count.
    case changeGroups([GroupRecords.Change])
    /// Answered with u8 1, or u8 0 and why not.
    case changeNodes(NodeRegister.Change, madeOf: UInt64)
    /// Of what a change of primary cut off. Answered with u8 1, or u8 0 and why not.
    case tail(TailLedger.Word)
    /// A space goes on with one copy, as those that counted are gone for good. Answered with u8 1, or u8 0 and why not.
    case recover(Recovery)
    /// All nodes have programs that know this version: entries may be of it from now on, and no program that knows less may take
    /// part.
    case raise(to: UInt16)
    /// Which nodes keep spaces that are not on all.
    case place([PlacementChange])
    /// From version 7 on. Answered with u8 1, or u8 0 and why not.
    case accounts(AccountRecords.Command)
    /// From version 7 on. Answered with u8 1, or u8 0 and why not.
    case backups(BackupRecord)
    /// From version 7 on.
    case layout(Layout.Change)
    /// From version 8 on: staged spaces take the places that they were built for, all or none. Answered with the first.
    case swap(staged: [String])
    /// From version 10 on: as `swap`, but the live space is retired under another name. Answered with the new space.
    case convert(staged: String, keptAs: String)
    /// From version 8 on. Answered with the space.
    case protect(name: String, isOn: Bool)
    /// From version 8 on. 0 removes the limit. Answered with the space.
    case setDiskQuota(name: String, bytes: UInt64)
    /// From version 9 on, as are the rest. It becomes an incident, with these actions.
    case crashed(CrashLedger.Crash, summary: [String])
    case halt(CrashLedger.Command, CrashLedger.Change)
    case facts(Ledger.Report)
    case closeIncidents([Ledger.Closure])
    /// From version 10 on.
    case liftBans(on: [Fingerprint])

    /// A command's first byte. The numbers are in the log for ever.
    enum Opcode: UInt8 {
        case report = 1
        case create = 2
        case drop = 3
        case retire = 4
        case changeGroups = 5
        case changeNodes = 6
        case tail = 7
        case alter = 8
        case recover = 9
        case raise = 10
        case place = 11
        case setQuota = 12
        case accounts = 13
        case backups = 14
        case layout = 15
        /// A `create` whose wish replaces another space.
        case stage = 20
        case swap = 21
        case convert = 40
        case protect = 22
        case setDiskQuota = 23
        /// u8 read mode, and then as `alter`.
        case alterWithReads = 24
        case crashed = 25
        case halt = 26
        case facts = 27
        case closeIncidents = 28
        /// As `crashed`, of a crash for lack of memory.
        case ranOutOfMemory = 29
        case liftBans = 30
        case createOnce = 50
        case dropGroup = 51

        init?(of command: UnsafeRawBufferPointer) {
            guard let first = command.first else { return nil }
            self.init(rawValue: first)
        }

        /// Until the nodes have agreed on it, the command does nothing.
        var feature: Feature? {
            switch self {
            case .report, .create, .drop, .retire, .changeGroups, .changeNodes, .tail, .alter, .recover, .raise, .place:
                nil
            case .setQuota: .eviction
            case .accounts: .users
            case .backups: .backups
            case .layout: .balancing
            case .stage, .swap, .protect: .spaceSwaps
            case .convert: .conversions
            case .createOnce, .dropGroup: .proxyTickets
            case .setDiskQuota: .diskQuotas
            case .alterWithReads: .readLeases
            case .crashed, .halt: .crashContainment
            case .facts, .closeIncidents: .ledgerFacts
            case .ranOutOfMemory, .liftBans: .memoryCrashes
            }
        }
    }

    /// Whether it drops a space, or may be needed before a drop.
    static func drops(_ command: UnsafeRawBufferPointer) -> Bool {
        [.drop, .dropGroup, .swap, .protect].contains(Opcode(of: command))
    }

    private var opcode: Opcode {
        switch self {
        case .report: .report
        case .create(let wish): wish.replaces == nil ? .create : .stage
        case .drop: .drop
        case .createOnce: .createOnce
        case .dropGroup: .dropGroup
        case .alter(let change): change.reads == nil ? .alter : .alterWithReads
        case .setQuota: .setQuota
        case .retire: .retire
        case .changeGroups: .changeGroups
        case .changeNodes: .changeNodes
        case .tail: .tail
        case .recover: .recover
        case .raise: .raise
        case .place: .place
        case .accounts: .accounts
        case .backups: .backups
        case .layout: .layout
        case .swap: .swap
        case .convert: .convert
        case .protect: .protect
        case .setDiskQuota: .setDiskQuota
        case .crashed(let crash, _): crash.lackedMemory ? .ranOutOfMemory : .crashed
        case .liftBans: .liftBans
        case .halt: .halt
        case .facts: .facts
        case .closeIncidents: .closeIncidents
        }
    }

    package func encoded() -> [UInt8] {
        var out = FieldWriter()
        out.put(self.opcode.rawValue)
        switch self {
        case .report(let incident):
            return out.bytes + incident.encoded()
        case .facts(let report):
            return out.bytes + LedgerCoder.encode(report)
        case .closeIncidents(let closures):
            return out.bytes + LedgerCoder.encode(closures)
        case .create(let wish):
            out.put(wish)
            if let name = wish.replaces { out.put(name) }
        case .createOnce(let wish, let firstGroup):
            out.put(wish)
            out.put(firstGroup)
        case .dropGroup(let group):
            out.put(group.rawValue)
        case .swap(let staged):
            out.list(staged) { $0.put($1) }
        case .convert(let staged, let keptName):
            out.put(staged)
            out.put(keptName)
        case .protect(let name, let isOn):
            out.put(name)
            out.put(UInt8(isOn ? 1 : 0))
        case .drop(let name):
            out.put(name)
        case .alter(let change):
            if let reads = change.reads { out.put(reads.rawValue) }
            out.put(change.name)
            out.put(change.minCopies ?? 0)
            out.put(UInt8(change.maxLag == nil ? 0 : 1))
            out.put(change.maxLag ?? MaxLag())
            if change.strategy != nil || change.copies != nil { out.put(change.strategy?.rawValue ?? .max) }
            if let copies = change.copies { out.put(copies) }
            if change.copies != nil, !change.voters.isEmpty { out.put(change.voters) }
        case .setQuota(let name, let bytes), .setDiskQuota(let name, let bytes):
            out.put(name)
            out.put(bytes)
        case .retire(let member):
            out.put(member)
        case .changeGroups(let changes):
            return out.bytes + GroupRecords.encode(changes)
        case .changeNodes(let change, let version):
            out.put(version)
            change.encode(into: &out)
        case .tail(let word):
            word.encode(into: &out)
        case .recover(let recovery):
            recovery.encode(into: &out)
        case .place(let changes):
            for change in changes { change.encode(into: &out) }
        case .accounts(let command):
            command.encode(into: &out)
        case .backups(let record):
            record.encode(into: &out)
        case .layout(let change):
            change.encode(into: &out)
        case .crashed(let crash, let summary):
            crash.encode(into: &out)
            out.list(summary) { $0.put($1) }
        case .halt(let command, let change):
            command.encode(into: &out)
            change.encode(into: &out)
        case .liftBans(let requests):
            out.list(requests) { $1.encode(into: &$0) }
        case .raise(let version):
            out.put(version)
        }
        return out.bytes
    }

    /// Why a change of the nodes, or of what was cut off, was refused; nil: it was made.
    package static func refusal(in reply: [UInt8]) -> CatalogRefusal? {
        reply.withUnsafeBytes { bytes in
            var reader = FieldReader(bytes)
            guard reader.take(UInt8.self) != 1 else { return nil }
            return CatalogRefusal(reader.text() ?? "cannot parse the catalog's reply")
        }
    }

    /// What a command about spaces was answered with. A reply is u8 1 and the space, or u8 0 and why not.
    package static func space(in reply: [UInt8]) throws(CatalogRefusal) -> Space {
        let answer = reply.withUnsafeBytes { bytes -> Result<Space, CatalogRefusal> in
            var reader = FieldReader(bytes)
            switch reader.take(UInt8.self) {
            case 0: return .failure(CatalogRefusal(reader.text() ?? "no reason is given"))
            case 1:
                return reader.space().map { .success($0) }
                    ?? .failure(CatalogRefusal("cannot parse the catalog's reply"))
            default: return .failure(CatalogRefusal("cannot parse the catalog's reply"))
            }
        }
        return try answer.get()
    }
}
