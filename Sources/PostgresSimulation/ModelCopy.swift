import PostgresFailover

/// One record of the model's WAL. A record's LSN is its number in the log.
struct ModelRecord: Equatable {
    var timeline: Int
    /// Different for all records of a run.
    var id: Int
}

/// A node, with a model of PostgreSQL on it.
struct ModelCopy {
    /// A reply that the router holds.
    struct Reply {
        /// All that the statement has written or could read.
        var seen: [ModelRecord]
        /// How much had been acknowledged to anyone when it began.
        var acknowledgedBefore: Int
        var isConfirmed = false
    }

    // On disk.
    var wal: [ModelRecord]?
    /// The rewind's mark: the WAL may be the primary's, but the pages are of no history.
    var isHalfRewound = false
    /// It was a primary when it stopped.
    var wasPrimary = false

    // In memory.
    var isUp = true
    var state = CopyState.missing
    var upstream: (node: Int, term: Int)?
    var supervisor: Supervisor
    var needs = Supervisor.Needs()
    var primacy: Primacy?
    var replies: [Reply] = []
    /// The record, as far as the node has applied the group's log.
    var view: FailoverRecord
    /// For `FailoverBug.restartsAsPrimary`.
    var resumedAt: Int?

    var end: WALPosition { WALPosition(timeline: self.wal?.last?.timeline ?? 0, lsn: LSN(self.wal?.count ?? 0)) }

    /// What its history file says.
    var ancestors: [WALPosition] {
        let wal = self.wal ?? []
        return wal.indices.dropFirst().filter { wal[$0].timeline != wal[$0 - 1].timeline }.map {
            WALPosition(timeline: wal[$0 - 1].timeline, lsn: LSN($0))
        }
    }

    mutating func stopServer() {
        self.state = self.wal == nil || self.isHalfRewound ? .missing : .stopped
        (self.upstream, self.primacy, self.replies, self.resumedAt) = (nil, nil, [], nil)
    }
}
