import CKintsugi
package import Replication

/// Records a replica for the handler of fatal signals. Only on the core loop.
package final class SignalRecorder: ReplicaRecorder {
    private let group: GroupID
    private let slot: UnsafeMutablePointer<kintsugi_replica>?

    package init(of group: GroupID) {
        self.group = group
        self.slot = kintsugi_add_replica(group.rawValue)
    }

    deinit { self.slot?.pointee.group = 0 }

    package func begin(_ work: MachineWork) {
        var work = kintsugi_work(
            kind: work.command == nil ? KINTSUGI_READ : KINTSUGI_COMMAND, name: CrashLabel(literal: work.name).text,
            space: nil, user: nil, bytes: work.bytes.baseAddress, length: work.bytes.count, scope: self.group.rawValue,
            client: work.client, index: work.index, origin: UInt64(work.command?.origin.rawValue ?? 0),
            run: work.command?.run ?? 0, sequence: work.command?.sequence ?? 0)
        kintsugi_begin_work(&work)
    }

    package func end() { kintsugi_end_work() }

    package func record(_ reach: Reach) {
        guard let slot else { return }
        slot.pointee.term = reach.point.entry.term
        slot.pointee.index = reach.point.entry.index
        slot.pointee.offset = UInt64(reach.point.offset)
        slot.pointee.roster_version = reach.rosterVersion
        slot.pointee.has_reach = true
    }

    package func record(name: String) { self.slot?.pointee.space = CrashLabel(name).text }
}
