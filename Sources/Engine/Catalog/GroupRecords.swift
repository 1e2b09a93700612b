package import Replication

/// The records of all groups whose terms the catalog gives out.
package struct GroupRecords: Sendable {
    /// A change of one group's record, made of a version of it.
    package struct Change: Sendable, Hashable {
        package var group: GroupID
        package var version: UInt64
        package var change: GroupRecord.Change

        package init(_ group: GroupID, madeOf version: UInt64, _ change: GroupRecord.Change) {
            self.group = group
            self.version = version
            self.change = change
        }
    }

    /// By group.
    package private(set) var all: [(group: GroupID, record: GroupRecord)] = []
    /// Counts what has changed here, so that who follows the records looks at them only then. No part of the state.
    package private(set) var revision: UInt64 = 0

    package init() {}

    /// O(log groups).
    package subscript(group: GroupID) -> GroupRecord? {
        get {
            let at = self.position(of: group)
            return at < self.all.count && self.all[at].group == group ? self.all[at].record : nil
        }
        set {
            let at = self.position(of: group)
            let isKnown = at < self.all.count && self.all[at].group == group
            switch (isKnown, newValue) {
            case (true, let record?): self.all[at].record = record
            case (true, nil): self.all.remove(at: at)
            case (false, let record?): self.all.insert((group, record), at: at)
            case (false, nil): return
            }
            self.revision += 1
        }
    }

    /// Of a group whose terms the catalog gives out.
    package func ofAppointed(_ group: GroupID) -> GroupRecord? {
        self[group].flatMap { $0.strategy.isAppointed ? $0 : nil }
    }

    private func position(of group: GroupID) -> Int {
        self.all.place(of: group) { $0.group }
    }

    package mutating func apply(_ changes: [Change], agreed: UInt16 = 0) {
        for change in changes {
            guard var record = self[change.group], record.apply(change.change, madeOf: change.version, agreed: agreed)
            else { continue }
            self[change.group] = record
        }
    }
}
