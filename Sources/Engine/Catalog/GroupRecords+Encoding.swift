import Replication

/// As bytes, in logs and snapshots, for ever.
extension GroupRecords {
    /// u16 count; each a record: u64 group, u64 version, u8 kind: 1 vacate; 2 appoint: member, u64 run, the lost; 3 admit:
    /// member; 4 dismiss: members; 5 replace: old member, new member;
    /// 6 succeed: member, u64 run, u64 index and u64 term of its log's end, the lost, u8 whether blindly.
    package static func encode(_ changes: [Change]) -> [UInt8] {
        var out = FieldWriter()
        out.put(UInt16(changes.count))
        for change in changes {
            out.record { out in
                out.put(change.group.rawValue)
                out.put(change.version)
                switch change.change {
                case .vacate: out.put(UInt8(1))
                case .appoint(let primary, let lost):
                    out.put(UInt8(2))
                    out.put(primary.member)
                    out.put(primary.run)
                    out.put(lost)
                case .succeed(let primary, let end, let lost, let isBlind):
                    out.put(UInt8(6))
                    out.put(primary.member)
                    out.put(primary.run)
                    out.put(end.index)
                    out.put(end.term)
                    out.put(lost)
                    out.put(UInt8(isBlind ? 1 : 0))
                case .unseal: out.put(UInt8(14))
                case .convert(let strategy, let primary, let end, let members):
                    out.put(UInt8(13))
                    out.put(strategy.rawValue)
                    out.put(primary.member)
                    out.put(primary.run)
                    out.put(end.index)
                    out.put(end.term)
                    out.put(members.voters)
                    out.put(members.learners)
                case .admit(let member):
                    out.put(UInt8(3))
                    out.put(member)
                case .dismiss(let members):
                    out.put(UInt8(4))
                    out.put(members)
                case .replace(let old, let new):
                    out.put(UInt8(5))
                    out.put(old)
                    out.put(new)
                case .include(let member):
                    out.put(UInt8(10))
                    out.put(member)
                case .release(let member):
                    out.put(UInt8(11))
                    out.put(member)
                case .exclude(let member):
                    out.put(UInt8(12))
                    out.put(member)
                }
            }
        }
        return out.bytes
    }

    /// 10 include, 11 release, 12 exclude: member; 13 convert: u8 strategy, member, u64 run, u64 index and u64 term of its log's end,
    /// voters, learners; 14 unseal.
    ///
    /// Nil where the bytes are not such changes.
    package static func decode(_ bytes: UnsafeRawBufferPointer) -> [Change]? {
        var reader = FieldReader(bytes)
        guard let count = reader.take(UInt16.self) else { return nil }
        var changes: [Change] = []
        for _ in 0..<count {
            guard var record = reader.record(), let group = record.take(UInt64.self),
                let version = record.take(UInt64.self), let change = Self.change(&record)
            else { return nil }
            changes.append(Change(GroupID(rawValue: group), madeOf: version, change))
        }
        return reader.isAtEnd ? changes : nil
    }

    private static func change(_ record: inout FieldReader) -> GroupRecord.Change? {
        switch record.take(UInt8.self) {
        case 1: return .vacate
        case 2:
            guard let member = record.member(), let run = record.take(UInt64.self), let lost = record.members() else {
                return nil
            }
            return .appoint(GroupRecord.Primary(member: member, run: run), lost: lost)
        case 3: return record.member().map { .admit($0) }
        case 4: return record.members().map { .dismiss($0) }
        case 5:
            guard let old = record.member(), let new = record.member() else { return nil }
            return .replace(old, by: new)
        case 6:
            guard let member = record.member(), let run = record.take(UInt64.self),
                let index = record.take(UInt64.self), let term = record.take(UInt64.self),
                let lost = record.members(), let isBlind = record.take(UInt8.self)
            else { return nil }
            return .succeed(
                GroupRecord.Primary(member: member, run: run), GroupRecord.LogEnd(index: index, term: term), lost: lost,
                isBlind: isBlind != 0)
        case 10: return record.member().map { .include($0) }
        case 11: return record.member().map { .release($0) }
        case 12: return record.member().map { .exclude($0) }
        case 13:
            guard let strategy = record.take(UInt8.self).flatMap(Strategy.init), let member = record.member(),
                let run = record.take(UInt64.self), let index = record.take(UInt64.self),
                let term = record.take(UInt64.self), let voters = record.members(), let learners = record.members()
            else { return nil }
            return .convert(
                strategy, GroupRecord.Primary(member: member, run: run), GroupRecord.LogEnd(index: index, term: term),
                Membership(voters: voters, learners: learners))
        case 14: return .unseal
        default: return nil
        }
    }

    /// u16 count; each a record: u64 group, u8 strategy, u64 version, u64 term, u64 run of the primary (0: there is none),
    /// the primary, those that count, those that keep a copy, u8 least number that counts; then, where terms' beginnings are kept,
    /// u8 count, each u64 term, u64 index of the entry before it, whose highest bit says that it is of a whole era; then who led
    /// last, where nobody does, and u8 count of those that led before a term and were not heard, each u64 term and member.
    /// From version 10 on, a u32 follows if the group was recovered, and says how often.
    func encode(into out: inout FieldWriter) {
        out.put(UInt16(self.all.count))
        for (group, record) in self.all {
            out.record { out in
                out.put(group.rawValue)
                out.put(record.strategy.rawValue)
                out.put(record.version)
                out.put(record.term)
                out.put(record.primary?.run ?? 0)
                out.put(record.primary?.member ?? Self.nobody)
                out.put(record.counting)
                out.put(record.copies)
                out.put(UInt8(record.minCopies))
                guard
                    record.strategy.fateOfTail == .quarantined || !record.history.beginnings.isEmpty
                        || record.former != nil || !record.silent.isEmpty
                else { return }
                out.put(UInt8(record.history.beginnings.count))
                for beginning in record.history.beginnings {
                    out.put(beginning.term)
                    out.put(beginning.after | (beginning.isOfEra ? Self.eraBit : 0))
                }
                out.put(record.former.map { [$0] } ?? [])
                out.put(UInt8(record.silent.count))
                for silent in record.silent {
                    out.put(silent.term)
                    out.put(silent.member)
                }
                if record.recoveries > 0 { out.put(record.recoveries) }
            }
        }
    }

    private static let eraBit: UInt64 = 1 << 63
    private static let nobody = MemberID(node: NodeID(0), incarnation: Incarnation(high: 0, low: 0))

    /// Nil where the bytes are none.
    init?(_ reader: inout FieldReader) {
        self.init()
        guard let count = reader.take(UInt16.self) else { return nil }
        for _ in 0..<count {
            guard var record = reader.record(), let group = record.take(UInt64.self),
                let strategy = record.take(UInt8.self).flatMap(Strategy.init), let version = record.take(UInt64.self),
                let term = record.take(UInt64.self), let run = record.take(UInt64.self), let primary = record.member(),
                let counting = record.members(), let copies = record.members(),
                !copies.isEmpty || !strategy.isAppointed, let minCopies = record.take(UInt8.self)
            else { return nil }
            var beginnings: [TermHistory.Beginning] = []
            for _ in 0..<(record.take(UInt8.self) ?? 0) {
                guard let term = record.take(UInt64.self), let after = record.take(UInt64.self) else { return nil }
                beginnings.append(
                    TermHistory.Beginning(
                        term: term, after: after & ~Self.eraBit, isOfEra: after & Self.eraBit != 0))
            }
            let former = record.members()?.first
            var silent: [GroupRecord.Silent] = []
            for _ in 0..<(record.take(UInt8.self) ?? 0) {
                guard let term = record.take(UInt64.self), let member = record.member() else { return nil }
                silent.append(GroupRecord.Silent(term: term, member: member))
            }
            self[GroupID(rawValue: group)] = GroupRecord(
                version: version, strategy: strategy, term: term,
                primary: run == 0 ? nil : GroupRecord.Primary(member: primary, run: run), counting: counting,
                copies: copies, minCopies: Int(minCopies), history: TermHistory(beginnings), former: former,
                silent: silent, recoveries: record.take(UInt32.self) ?? 0)
        }
    }
}
