package import Replication

/// Commands of the system group. A command is u8 kind, body.
package enum CatalogCommand: Sendable {
    /// A fault as one observer knows it so far: an incident with one account.
    case report(Incident)
    /// Answered with the space, as `drop` is.
    case create(SpaceTable.Wish)
    case drop(name: String)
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
    /// From version 8 on. Answered with the space.
    case protect(name: String, isOn: Bool)

    /// The first bytes of the commands that need `SpaceTable.swapVersion`.
    enum Tag {
        /// A `create` whose wish replaces another space.
        static let stage: UInt8 = 20
        static let swap: UInt8 = 21
        static let protect: UInt8 = 22
    }

    /// Whether it drops a space, or may be needed before a drop. Told by the first byte.
    static func drops(_ command: UnsafeRawBufferPointer) -> Bool { [3, Tag.swap, Tag.protect].contains(command.first) }

    package func encoded() -> [UInt8] {
        switch self {
        case .report(let incident):
            return [1] + incident.encoded()
        case .create(let wish):
            var out = FieldWriter()
            out.put(wish.replaces == nil ? 2 : Tag.stage)
            out.put(wish)
            if let name = wish.replaces { out.put(name) }
            return out.bytes
        case .swap(let staged):
            var out = FieldWriter()
            out.put(Tag.swap)
            out.list(staged) { $0.put($1) }
            return out.bytes
        case .protect(let name, let isOn):
            var out = FieldWriter()
            out.put(Tag.protect)
            out.put(name)
            out.put(UInt8(isOn ? 1 : 0))
            return out.bytes
        case .drop(let name):
            var out = FieldWriter()
            out.put(UInt8(3))
            out.put(name)
            return out.bytes
        case .alter(let change):
            var out = FieldWriter()
            out.put(UInt8(8))
            out.put(change.name)
            out.put(change.minCopies ?? 0)
            out.put(UInt8(change.maxLag == nil ? 0 : 1))
            out.put(change.maxLag ?? MaxLag())
            if change.strategy != nil || change.copies != nil { out.put(change.strategy?.rawValue ?? .max) }
            if let copies = change.copies { out.put(copies) }
            if change.copies != nil, !change.voters.isEmpty { out.put(change.voters) }
            return out.bytes
        case .setQuota(let name, let bytes):
            var out = FieldWriter()
            out.put(UInt8(12))
            out.put(name)
            out.put(bytes)
            return out.bytes
        case .retire(let member):
            var out = FieldWriter()
            out.put(UInt8(4))
            out.put(member)
            return out.bytes
        case .changeGroups(let changes):
            return [5] + GroupRecords.encode(changes)
        case .changeNodes(let change, let version):
            var out = FieldWriter()
            out.put(UInt8(6))
            out.put(version)
            change.encode(into: &out)
            return out.bytes
        case .tail(let word):
            var out = FieldWriter()
            out.put(UInt8(7))
            word.encode(into: &out)
            return out.bytes
        case .recover(let recovery):
            var out = FieldWriter()
            out.put(UInt8(9))
            recovery.encode(into: &out)
            return out.bytes
        case .place(let changes):
            var out = FieldWriter()
            out.put(UInt8(11))
            for change in changes { change.encode(into: &out) }
            return out.bytes
        case .accounts(let command):
            var out = FieldWriter()
            out.put(UInt8(13))
            command.encode(into: &out)
            return out.bytes
        case .backups(let record):
            var out = FieldWriter()
            out.put(UInt8(14))
            record.encode(into: &out)
            return out.bytes
        case .layout(let change):
            var out = FieldWriter()
            out.put(UInt8(15))
            change.encode(into: &out)
            return out.bytes
        case .raise(let version):
            var out = FieldWriter()
            out.put(UInt8(10))
            out.put(version)
            return out.bytes
        }
    }

    /// Why a change of the nodes, or of what was cut off, was refused; nil: it was made.
    package static func refusal(in reply: [UInt8]) -> CatalogRefusal? {
        reply.withUnsafeBytes { bytes in
            var reader = FieldReader(bytes)
            guard reader.take(UInt8.self) != 1 else { return nil }
            return CatalogRefusal(reader.text() ?? "its answer does not read")
        }
    }

    /// What a command about spaces was answered with. A reply is u8 1 and the space, or u8 0 and why not.
    package static func space(in reply: [UInt8]) throws(CatalogRefusal) -> Space {
        let answer = reply.withUnsafeBytes { bytes -> Result<Space, CatalogRefusal> in
            var reader = FieldReader(bytes)
            switch reader.take(UInt8.self) {
            case 0: return .failure(CatalogRefusal(reader.text() ?? "no reason is given"))
            case 1: return reader.space().map { .success($0) } ?? .failure(CatalogRefusal("its answer does not read"))
            default: return .failure(CatalogRefusal("its answer does not read"))
            }
        }
        return try answer.get()
    }
}
