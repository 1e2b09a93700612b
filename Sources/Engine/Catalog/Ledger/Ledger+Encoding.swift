import Replication

// The fields of the ledger, in the order in which logs and snapshots have them for ever.

extension WallTime: LedgerCoded {
    static var blank: Self { Self(nanoseconds: 0) }
    mutating func code(_ coder: inout LedgerCoder) { coder.code(&self.nanoseconds) }
}

extension NodeID: LedgerCoded {
    static var blank: Self { Self(0) }
    mutating func code(_ coder: inout LedgerCoder) {
        self = Self(UInt32(clamping: coder.number(UInt64(self.rawValue))))
    }
}

extension GroupID: LedgerCoded {
    static var blank: Self { .system }
    mutating func code(_ coder: inout LedgerCoder) { self = Self(rawValue: coder.number(self.rawValue)) }
}

extension Incident.Cause: LedgerCoded {
    static var blank: Self { .unexplained }
}

extension Incident.State: LedgerCoded {
    static var blank: Self { .open }
}

extension Incident.Sample: LedgerCoded {
    static var blank: Self { Self(serving: 0, all: 0) }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.serving)
        coder.code(&self.all)
    }
}

extension Incident.Rates: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) { for at in self.samples.indices { coder.code(&self.samples[at]) } }
}

extension WriteLoss: LedgerCoded {
    static var blank: Self { .unknown }
    mutating func code(_ coder: inout LedgerCoder) {
        let ownTag: UInt64 =
            switch self {
            case .exactly: 0
            case .atMost: 1
            case .unknown: 2
            }
        let tag = coder.number(ownTag)
        let bound = coder.number(self.bound)
        switch tag {
        case 0: self = .exactly(bound)
        case 1: self = .atMost(bound)
        default: self = .unknown
        }
    }
}

extension FactKey: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.time)
        coder.code(&self.observer)
        coder.code(&self.number)
    }
}

extension Filing: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.revision)
        coder.code(&self.incident)
        coder.code(&self.isClosed)
    }
}

extension NodeCondition: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.key)
        coder.code(&self.filing)
        coder.code(&self.observerRun)
        coder.code(&self.subject)
        coder.code(&self.run)
        coder.code(&self.cause)
        coder.code(&self.window)
        coder.code(&self.ceased)
        coder.code(&self.back)
        coder.code(&self.count)
        coder.code(&self.isResumed)
        coder.code(&self.rates)
        coder.code(&self.bytesRepaired)
        coder.code(&self.actions)
    }
}

extension ServiceInterruption: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.key)
        coder.code(&self.filing)
        coder.code(&self.group)
        coder.code(&self.blamed)
        coder.code(&self.termBefore)
        coder.code(&self.termAfter)
        coder.code(&self.isPlanned)
        coder.code(&self.length)
        coder.code(&self.outage)
        coder.code(&self.isServed)
        coder.code(&self.longestWait)
        coder.code(&self.refused)
        coder.code(&self.isOver)
        coder.code(&self.isCounted)
    }
}

extension Failover: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.key.group)
        coder.code(&self.key.term)
        coder.code(&self.filing)
        coder.code(&self.time)
        coder.code(&self.from)
        coder.code(&self.to)
        coder.code(&self.name)
        coder.code(&self.loss)
        coder.code(&self.isSupervised)
        coder.code(&self.maxWALBytes)
        coder.code(&self.walBytes)
        coder.code(&self.isAwaited)
    }
}

extension FactList: LedgerCoded where Element: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.all)
        coder.code(&self.horizon)
        // Facts are found by binary search, so a list that is out of order or has a key twice is malformed.
        coder.require(zip(self.all, self.all.dropFirst()).allSatisfy { $0.key < $1.key })
    }
}

extension FactSet: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.conditions)
        coder.code(&self.interruptions)
        coder.code(&self.failovers)
    }
}

extension Incident: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.id)
        coder.code(&self.state)
        coder.code(&self.cause)
        coder.code(&self.node)
        coder.code(&self.run)
        coder.code(&self.nodes)
        coder.code(&self.links)
        coder.code(&self.count)
        coder.code(&self.observer)
        coder.code(&self.detected)
        coder.code(&self.window)
        coder.code(&self.outage)
        coder.code(&self.blackout)
        coder.code(&self.back)
        coder.code(&self.refused)
        coder.code(&self.rates)
        coder.code(&self.failovers)
        coder.code(&self.bytesRepaired)
        coder.code(&self.actions)
        // A dictionary's order differs between processes, and all replicas have to encode the same bytes.
        var observers = self.delays.keys.sorted()
        coder.code(&observers)
        for node in observers { coder.code(&self.delays[node, default: 0]) }
    }
}

extension AvailabilityTable.Period: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.hour)
        coder.code(&self.totals.withoutService)
        coder.code(&self.totals.unmeasured)
        coder.code(&self.totals.refused)
        coder.code(&self.totals.longestWait)
    }
}

extension AvailabilityTable.Row: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.group)
        coder.code(&self.since)
        coder.code(&self.periods)
    }
}

extension Ledger.Report: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.node)
        coder.code(&self.revision)
        coder.code(&self.facts)
        coder.code(&self.time)
    }
}

extension Ledger.Closure.Outage: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.key)
        coder.code(&self.unnoticed)
    }
}

extension Ledger.Closure: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.incident)
        coder.code(&self.conditions)
        coder.code(&self.interruptions)
        coder.code(&self.outages)
    }
}

extension Ledger.FormerLag: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.group)
        coder.code(&self.term)
        coder.code(&self.writes)
    }
}

extension Ledger: LedgerCoded {
    static var blank: Self { Self() }
    mutating func code(_ coder: inout LedgerCoder) {
        coder.code(&self.facts)
        coder.code(&self.closed)
        coder.code(&self.availability.rows)
        coder.code(&self.since)
        coder.code(&self.revision)
        coder.code(&self.lastID)
        coder.code(&self.reports)
        coder.code(&self.reportedAt)
        coder.code(&self.trueTime)
        coder.code(&self.formerLags)
    }
}

extension FactSet {
    package var encoded: [UInt8] { LedgerCoder.encode(self) }

    package init?(encoded bytes: UnsafeRawBufferPointer) {
        var reader = FieldReader(bytes)
        guard let facts: FactSet = LedgerCoder.decode(&reader) else { return nil }
        self = facts
    }
}
