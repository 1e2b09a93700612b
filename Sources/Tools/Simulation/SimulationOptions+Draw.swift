import Replication

/// The default campaign: each run has a workload, a strategy and a set of faults that follow from its seed.
extension SimulationOptions {
    /// An option that a campaign draws for each run, by its name in a run's token.
    package enum Drawn: String, CaseIterable, Sendable {
        case nodes, strategy, workload, faults, ticks, reads, archive

        /// The options that the token does not set, and so leaves to be drawn.
        package static func left(by token: String) -> [Drawn] {
            Self.allCases.filter { !token.contains("+\($0.rawValue)=") }
        }
    }

    /// Sets of faults, with the ticks that each needs to take effect. With those that the workload `files` adds they
    /// have every kind but the traps, which are drawn apart, and `torn-sector`, which is outside the fault model.
    package static let campaignFaults: [(model: FaultModel, ticks: UInt64)] = [
        (FaultModel(), 150), (FaultModel(), 150), (.elections, 150), (.disks, 150), (.states, 150), (.rot, 150),
        (.fullLogs, 150), (.anyFile, 150), (.networks, 1000), (.nodes, 400), (.strategies, 150), (.tails, 150),
        (.twins, 150), (.clocks, 150), (.ambushes, 150), (.outages, 500), (.links, 750), (.rollbacks, 200),
        (.deletions, 150), (.lateDeaths, 150), (.fullDisks, 300),
    ]

    /// Each part of a run has a generator of its own, so that one more draw in one part changes no other's numbers.
    func generator(of part: String) -> Random {
        let start = self.seed ^ self.noise &* 0x9e37_79b9_7f4a_7c15
        return part.utf8.reduce(into: Random(seed: start)) { $0 = Random(seed: $0.next() ^ UInt64($1)) }
    }

    /// These options with the given ones drawn from the seed. Each kind of space has a third of the runs,
    /// and a quarter of the runs have an archive.
    package func drawing(_ drawn: [Drawn] = Drawn.allCases) -> SimulationOptions {
        var random = Random(seed: self.seed ^ 0x6361_6d70_6169_676e)
        func pick<Element>(_ choices: [Element]) -> Element { choices[Int(random.below(UInt64(choices.count)))] }
        let others = Workload.allCases.filter {
            ![.database, .files, .zoned, .sharded, .moving, .access, .filling, .tracking, .transactions].contains($0)
                && !$0.drawsSizes && !$0.hasProxy
        }
        var workload = pick(pick([others, [.database], [.files]]))
        let strategy = pick(Array(Strategy.allCases))
        var faults = pick(Self.campaignFaults)
        var nodes = pick(workload == .placed ? [4, 5] : [3, 3, 3, 5])
        if workload == .placed { workload = pick([.placed, .zoned, .sharded]) }
        if workload == .database, pick([true, false, false, false]) { (workload, nodes) = (.moving, pick([4, 5])) }

        let reads = pick([ReadMode.quorum, .quorum, .lease])
        if random.chance(1, in: 16) { faults = (.traps, 300) }
        if random.chance(1, in: 128), drawn.contains(.workload), drawn.contains(.faults) {
            (workload, faults) = (.scaled, (.lasting, 400))
        }
        if random.chance(1, in: 48), drawn.contains(.workload), drawn.contains(.faults),
            workload == .database || workload == .files
        {
            (workload, faults) = (workload == .files ? .scaledFiles : .scaledDatabase, (.lasting, 400))
        }
        let archive = random.chance(1, in: 4) ? pick(ArchiveScenario.allCases) : nil

        var options = self
        if drawn.contains(.archive) { options.archive = archive }
        if drawn.contains(.reads) { options.reads = reads }
        if drawn.contains(.nodes) { options.nodes = nodes }
        if drawn.contains(.strategy) { options.strategy = strategy }
        if drawn.contains(.strategy), !drawn.contains(.reads), self.reads == .lease, !strategy.allowsLeases {
            options.strategy = pick(Strategy.allCases.filter(\.allowsLeases))
        }
        if drawn.contains(.workload) { options.workload = workload }
        if drawn.contains(.faults) { options.faults = faults.model }
        if drawn.contains(.faults), drawn.contains(.ticks) { options.ticks = faults.ticks }
        return options
    }
}
