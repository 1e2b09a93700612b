package import Replication

/// All copies of a space that counted are gone for good, and a person has it go on with what one node has.
package struct Recovery: Sendable, Equatable {
    package var group: GroupID
    /// Of the group's record.
    package var version: UInt64
    package var primary: GroupRecord.Primary
    package var end: GroupRecord.LogEnd
    /// Disks that are away, and may have more. Should one come back nobody would know what of it still holds: it is put aside, as a
    /// lost one's remains are, and its node begins anew.
    package var lost: [MemberID]
    /// Other spaces wait for those disks: they stay in use, and delete their copies of this one, which is placed.
    package var keepsDisks = false
    /// No copy is left, and the primary begins an empty one. From `Feature.emptyRecovery` on.
    package var startsEmpty = false

    package init(
        group: GroupID, madeOf version: UInt64, primary: GroupRecord.Primary, end: GroupRecord.LogEnd, lost: [MemberID]
    ) {
        self.group = group
        self.version = version
        self.primary = primary
        self.end = end
        self.lost = lost
    }

    /// u64 group, u64 version, member, u64 run, u64 index, u64 term, members; then u8 1 where it keeps the disks.
    /// Where it starts empty, that byte is always there, and u8 1 follows.
    func encode(into out: inout FieldWriter) {
        out.put(self.group.rawValue)
        out.put(self.version)
        out.put(self.primary.member)
        out.put(self.primary.run)
        out.put(self.end.index)
        out.put(self.end.term)
        out.put(self.lost)
        if self.keepsDisks || self.startsEmpty { out.put(UInt8(self.keepsDisks ? 1 : 0)) }
        if self.startsEmpty { out.put(UInt8(1)) }
    }

    /// - Parameter agreed: the version of entries that all nodes know.
    init?(_ reader: inout FieldReader, agreed: UInt16) {
        guard let group = reader.take(UInt64.self), let version = reader.take(UInt64.self),
            let member = reader.member(), let run = reader.take(UInt64.self), let index = reader.take(UInt64.self),
            let term = reader.take(UInt64.self), let lost = reader.members()
        else { return nil }
        self.init(
            group: GroupID(rawValue: group), madeOf: version, primary: .init(member: member, run: run),
            end: .init(index: index, term: term), lost: lost)
        self.keepsDisks = reader.take(UInt8.self) == 1
        if agreed >= Feature.emptyRecovery.version { self.startsEmpty = reader.take(UInt8.self) == 1 }
        guard reader.isAtEnd else { return nil }
    }
}
