import Catalog
import Journal
import Logging
import NodeCore
import Platform
import Replication
import Telemetry

/// What the log has said about the ledger's latest incidents.
struct LedgerLog {
    /// Each look assesses all open incidents, so it waits this long for each of them.
    static let pause = Nanoseconds.milliseconds(10)

    /// Of the system group. Nil before the first look.
    var appliedIndex: LogIndex?
    var logged: [UInt64: (state: Incident.State, cause: Incident.Cause)] = [:]
    var due = Clock.now
}

extension Runtime {
    /// Logs each incident when it opens, changes or closes. While any is open, all other lines carry its id too.
    func logIncidents() {
        guard self.hasServed, Clock.now >= self.ledgerLog.due, let index = self.core.appliedIndex(of: .system),
            index != self.ledgerLog.appliedIndex
        else { return }
        let (before, faults) = (self.ledgerLog, self.core.incidents(latest: 64).filter { $0.id != 0 })
        self.ledgerLog = LedgerLog(appliedIndex: index)
        self.ledgerLog.due = Clock.now + LedgerLog.pause * UInt64(faults.count { $0.state != .closed })
        let open = faults.filter { $0.state != .closed }.suffix(8).map { "\($0.id)" }
        self.logger[metadataKey: "incident"] = nil
        for fault in faults {
            let current = (fault.state, fault.cause)
            self.ledgerLog.logged[fault.id] = current
            let isNews =
                before.logged[fault.id].map { $0 != current } ?? (before.appliedIndex != nil || fault.state != .closed)
            if isNews { self.log(fault) }
        }
        if !open.isEmpty { self.logger[metadataKey: "incident"] = "\(open.joined(separator: ","))" }
    }

    private func log(_ fault: Incident) {
        var metadata: Logger.Metadata = [
            "incident": "\(fault.id)", "kind": "\(fault.kind)", "cause": "\(fault.cause.text)",
            "peer": "\(fault.node)",
        ]
        let times = [
            "T_r_ms": fault.window, "T_c_ms": fault.repair, "D_ms": fault.delays.values.max(),
            "after_ms": fault.back ?? fault.repair,
        ]
        for case (let name, let time?) in times { metadata[name] = "\(time / 1_000_000).\(time / 100_000 % 10)" }
        self.logger.notice("incident \(fault.state)", metadata: metadata)
    }

    /// Once a second: measures the disk, and leaves a sign of life for the next run if this one has served.
    /// Writes, plans and `status` all go by this measurement, so that they agree.
    func checkDirectory() {
        guard !self.isCheckingDirectory else { return }
        self.isCheckingDirectory = true
        // A stuck disk stores no facts. If all nodes die with one, only their absence can account for that time.
        let isAlive = self.hasServed && self.core.disks.disk.fault != .stuck
        self.snapshots.perform { [directory, gauge, inbox, segmentBytes = self.configuration.segmentBytes] in
            if isAlive { directory.markAlive() }
            gauge.measureJournal(in: directory.journalPath, segmentBytes: segmentBytes)
            inbox.checkedDirectory(isFull: directory.isSpaceExhausted, room: gauge.room(around: directory.path))
        }
    }

    func checkedDirectory(isFull: Bool, room: DiskRoom) {
        self.isCheckingDirectory = false
        self.begin()
        if self.hasServed { self.core.disks.checkedFreeSpace(isExhausted: isFull) }
        self.core.disks.room = room
        self.bookContentsFault()
        self.scheduleTurn()
    }

    func probedChunkPort(of node: NodeID, isOpen: Bool) { self.core.health.probedChunkPort(of: node, isOpen: isOpen) }
}
