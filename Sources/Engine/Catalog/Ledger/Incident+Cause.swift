import Replication

extension Incident {
    /// What befell a node. The numbers are in the log for ever.
    package enum Cause: UInt8, CaseIterable, Sendable {
        /// Its connections ended and the re-dial was refused.
        case killed = 1
        /// Its heartbeats stayed away.
        case silent = 2
        /// A later run of it answered.
        case restarted = 3
        /// It said that it stops.
        case stopped = 4
        /// It was down, as it reports itself when it is back. An incident has this cause if no peer saw that.
        case allDown = 5
        // Of the observer's link to it, while its heartbeats arrive.
        case noAnswer = 6
        case slowLink = 7
        case chunkPort = 8
        /// No running node has the floating address. The subject had it last, if any did. From version 10 on.
        case noHolder = 9
        /// Bytes at rest are not what was written.
        case rot = 10
        /// A replica's state was not what the others' was at a checkpoint.
        case diverged = 12
        /// It came back with an empty disk, or an older copy of its own.
        case diskLost = 16
        /// Its disk and a majority's were older copies, and the cluster continued with them: acknowledged writes may be lost.
        case rolledBack = 17
        // Of its own disk, as it found by itself.
        case diskFull = 32
        case diskReadOnly = 33
        case diskError = 34
        case diskStuck = 35
        /// Its machine's clock is not what a majority's are.
        case clock = 36
        /// Its disk is much slower than its peers'. From version 9 on.
        case diskSlow = 37
        // Of its copy of a space of kind `postgres`.
        case postgresFailed = 40
        case corruptPage = 41
        // Of the continuous archive, from version 8 on.
        /// It lacks changes of a space, which cannot be restored to those moments.
        case archiveGap = 48
        /// An operator has restored a space from it.
        case restored = 49
        // Of our own bugs, from version 9 on.
        /// It left a crash note.
        case crashed = 56
        /// One of its replicas stopped before a command that crashes it.
        case halted = 57
        /// Its process stood still, as it found on waking.
        case stalled = 64
        /// It has not connected since the observer started.
        case absent = 65
        // Of incidents only.
        case isolated = 80
        case linkDown = 81
        case partition = 82
        /// Clients felt something, and no condition explains it.
        case unexplained = 83
    }
}

extension Incident.Cause {
    package var text: String {
        switch self {
        case .allDown: "all down"
        case .noAnswer: "no answer"
        case .slowLink: "slow link"
        case .chunkPort: "chunk port"
        case .noHolder: "no address holder"
        case .diskLost: "disk lost"
        case .rolledBack: "rolled back"
        case .diskFull: "disk full"
        case .diskReadOnly: "read-only"
        case .diskError: "i/o error"
        case .diskStuck: "stuck disk"
        case .diskSlow: "slow disk"
        case .clock: "wrong clock"
        case .postgresFailed: "postgres failed"
        case .corruptPage: "corrupt page"
        case .archiveGap: "archive gap"
        case .linkDown: "link down"
        default: "\(self)"
        }
    }

    package var kind: Incident.Kind {
        switch self {
        case .killed, .silent, .restarted, .stopped, .allDown, .crashed, .stalled, .absent, .unexplained: .node
        case .noAnswer, .slowLink, .chunkPort, .noHolder, .isolated, .linkDown, .partition: .network
        case .rot, .diverged, .diskLost, .rolledBack, .diskFull, .diskReadOnly, .diskError, .diskStuck, .clock,
            .diskSlow, .postgresFailed, .corruptPage, .archiveGap, .restored, .halted:
            .data
        }
    }

    package var isOfDisk: Bool { [.diskFull, .diskReadOnly, .diskError, .diskStuck, .diskSlow].contains(self) }
    var endsRun: Bool { [.killed, .restarted, .stopped, .allDown, .crashed].contains(self) }
    var isPlanned: Bool { self == .stopped || self == .restored }
    /// A leader with this fault serves nobody, also before it is detected.
    var stopsService: Bool {
        self.kind == .node || [.isolated, .partition, .noAnswer, .diskStuck, .postgresFailed].contains(self)
    }

    /// Which programs know it. Nil: all do.
    var feature: Feature? {
        switch self {
        case .killed, .silent, .restarted, .stopped, .rot, .diverged, .diskLost, .diskFull, .diskReadOnly, .diskError:
            nil
        case .clock: .clockIncidents
        case .noHolder: .clientService
        case .allDown, .noAnswer, .slowLink, .chunkPort, .rolledBack, .diskStuck, .postgresFailed, .corruptPage:
            .recovery
        case .archiveGap, .restored: .archives
        case .diskSlow, .crashed, .halted, .stalled, .absent, .isolated, .linkDown, .partition, .unexplained:
            .ledgerFacts
        }
    }
}
